// The in-memory adapter of AnnouncedAddresses.
import type { AnnouncedAddresses } from '../../actors/node/ports/announced-addresses.ts';
import { TroupeError } from '../../schemas/errors.ts';

export class MemoryAnnouncedAddresses implements AnnouncedAddresses {
  announced: readonly string[] = [];
  /** If set, adding a new address fails with this message. */
  failure: string | undefined;

  async reconcile(addresses: readonly string[]): Promise<void> {
    const isRefused = (ip: string) => this.failure !== undefined && !this.announced.includes(ip);
    const refused = addresses.filter(isRefused);
    this.announced = addresses.filter((ip) => !isRefused(ip));
    if (refused.length > 0) await this.check();
  }

  async check(): Promise<void> {
    if (this.failure !== undefined) throw new TroupeError('SETUP', this.failure);
  }
}
