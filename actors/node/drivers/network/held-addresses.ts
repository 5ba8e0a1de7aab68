// The port by which a machine answers for addresses beside its own, and its twin in memory. Real adapter:
// real-held-addresses.ts.
import { TroupeError } from '../../../../schemas/errors.ts';

/**
 * A machine lets go of what nobody keeps again within so long: an agent that is dead takes nothing back, and another
 * node answers when the cluster has not heard it for 40 s. An agent that is started anew is back before.
 */
export const HELD_SECONDS = 35;

export interface HeldAddresses {
  /**
   * For {@link HELD_SECONDS} the machine answers for these and no others of ours. Its neighbours are told of those
   * that are new, since they may know another machine by them. Only Services are reached there, no server of the
   * machine's own. What others have put there stays, and stays open. On `SETUP` it answers for none but these, and
   * perhaps not for all.
   */
  keep(addresses: readonly string[]): Promise<void>;
  /** Whether it could answer for any, as far as that can be told without doing so. Errors: `SETUP`. */
  check(): Promise<void>;
}

export class MemoryHeldAddresses implements HeldAddresses {
  held: readonly string[] = [];
  /** Why the machine takes no address that it does not have. */
  trouble: string | undefined;

  async keep(addresses: readonly string[]): Promise<void> {
    const isRefused = (ip: string) => this.trouble !== undefined && !this.held.includes(ip);
    const refused = addresses.filter(isRefused);
    this.held = addresses.filter((ip) => !isRefused(ip));
    if (refused.length > 0) await this.check();
  }

  async check(): Promise<void> {
    if (this.trouble !== undefined) throw new TroupeError('SETUP', this.trouble);
  }
}
