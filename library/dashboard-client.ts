// A client that can open the dashboard. The dashboard's code loads on first use.

import { Client } from '../client/index.ts';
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

  /** The client that dashboards read with. */
  protected async dashboardReader(): Promise<Client> {
    return this;
  }

  override async close(): Promise<void> {
    await super.close();
    await Promise.all([...this.#dashboards].map((dashboard) => dashboard.close()));
  }
}
