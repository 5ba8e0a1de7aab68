// Keeps the routes to other nodes' pods on disk, because a reboot removes them from the kernel, and other nodes can be
// reachable while the cluster is not.
import * as t from 'io-ts';
import { decode, encode } from '../../../../messaging/envelope.ts';
import type { Trace } from '../../../../messaging/ports.ts';
import { sameJson } from '../../../../schemas/json.ts';
import { decodeOrThrow } from '../../../../schemas/or-throw.ts';
import type { Files } from '../../ports/computer.ts';
import type { PodRoute, PodRoutes } from '../../ports/routes.ts';

const FILE = 'routes.json';
const Routes = t.array(t.type({ podCIDR: t.string, via: t.string, how: t.keyof({ direct: 0, vxlan: 0 }) }));

export class SavedRoutes {
  private readonly files: Files;
  private readonly trace: Trace;
  private saved: readonly PodRoute[] | undefined;
  private needsRestore = true;
  private lastError = '';

  constructor(files: Files, trace: Trace) {
    this.files = files;
    this.trace = trace;
  }

  async save(routes: readonly PodRoute[]): Promise<void> {
    this.needsRestore = false;
    if (sameJson(routes, this.saved)) return;
    try {
      await this.files.write(FILE, encode(routes));
      this.saved = routes;
    } catch (error) {
      this.warn('failed to save the routes to other nodes', error);
    }
  }

  /** Installs the previous agent's routes, unless that has succeeded before or newer ones are known. */
  async restore(kernel: PodRoutes, ownCIDR: string): Promise<void> {
    if (!this.needsRestore) return;
    try {
      const content = await this.files.read(FILE);
      if (content) await kernel.reconcile(ownCIDR, decodeOrThrow(Routes, decode(content), FILE));
      this.needsRestore = false;
    } catch (error) {
      this.warn('failed to restore the routes to other nodes', error);
    }
  }

  private warn(message: string, error: unknown): void {
    if (String(error) !== this.lastError) this.trace.log('warn', message, { error: String(error) });
    this.lastError = String(error);
  }
}
