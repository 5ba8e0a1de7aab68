// A client that can open the dashboard and import images. The code of each loads on first use.

import { Client } from '../client/index.ts';
import { isStream, startReading } from '../client/started-stream.ts';
import type { ImportImageOptions } from '../client/types.ts';
import type { DashboardOptions } from '../dashboard/server/cluster-source.ts';
import type { Dashboard } from '../dashboard/server/server.ts';
import { TroupeError } from '../schemas/errors.ts';
import { checkArgument, fields, must, ofType, text } from '../schemas/options.ts';

export type { Dashboard, DashboardOptions };

export const DASHBOARD_OPTIONS = fields<DashboardOptions>({
  port: must(
    'an integer from 0 to 65535',
    (port) => Number.isInteger(port) && Number(port) >= 0 && Number(port) < 65_536,
  ),
  namespace: text,
  allowSend: ofType('boolean'),
  allowRepair: ofType('boolean'),
});

export class DashboardClient extends Client {
  readonly #dashboards = new Set<Dashboard>();

  /**
   * Serves the dashboard on 127.0.0.1, with this client's permissions, until it or the client is closed.
   * Errors: `BAD_REQUEST` for an option; `SETUP` if the port is in use; `UNAVAILABLE`.
   *
   * @example
   * const { url } = await cluster.dashboard();
   */
  async dashboard(options: DashboardOptions = {}): Promise<Dashboard> {
    checkArgument(DASHBOARD_OPTIONS, options, 'options');
    const { signal } = this.raw.requester;
    const { openDashboard } = await import('../dashboard/server/cluster-source.ts');
    const dashboard = signal.aborted ? undefined : await openDashboard(await this.dashboardReader(), options);
    if (dashboard && !signal.aborted) {
      this.#dashboards.add(dashboard);
      return dashboard;
    }
    await dashboard?.close();
    throw new TroupeError('UNAVAILABLE', 'the client is closed');
  }

  /**
   * Imports an OCI or Docker archive, given as a path or as its content, on every node. Resolves to the full names of
   * its images. Errors: `BAD_REQUEST` for a damaged archive; that of a node, which does not stop the others.
   *
   * @example
   * await cluster.importImage('app.tar'); // ['docker.io/library/app:v1']
   */
  async importImage(
    archive: string | Uint8Array | AsyncIterable<Uint8Array>,
    options: ImportImageOptions = {},
  ): Promise<string[]> {
    const stream = isStream(archive) ? startReading(archive as AsyncIterable<Uint8Array>) : undefined;
    try {
      const { importImage } = await import('../client/images/import.ts');
      // Only the hosts of `troupe up` keep images for later nodes, and a Cluster has hosts of its own.
      return await importImage(this, stream ?? archive, options, !('hosts' in this));
    } finally {
      stream?.close();
    }
  }

  /** The client that dashboards read with. */
  protected async dashboardReader(): Promise<Client> {
    return this;
  }

  override async close(): Promise<void> {
    await super.close();
    await Promise.all([...this.#dashboards].map((dashboard) => dashboard.close()));
  }
}
