// The passing faults of the store, for the recovery spec and the audit. Each resolves when it has passed.
import { chance, watchBreakRule } from '../../../messaging/memory/fault-rules.ts';
import type { NetworkFaults } from '../../../messaging/memory/faults.ts';
import type { Clock, Random } from '../../../messaging/ports.ts';

interface Site {
  readonly clock: Clock;
  readonly random: Random;
  storeFaults: NetworkFaults;
}

export async function withStore(site: Site, ms: number, faults: NetworkFaults): Promise<void> {
  site.storeFaults = faults;
  await site.clock.sleep(ms);
  site.storeFaults = {};
}

export const STORE_FAULTS = {
  'slow store'(site) {
    const slow = () => ({ delayMs: 200 + site.random.below(1_500) });
    return withStore(site, 5_000, { onWrite: slow, onRead: slow });
  },
  /** The old leader stores its last writes without an answer. Then there is none, and then watches start again. */
  async election(site) {
    await withStore(site, 300, { onWrite: () => 'loseReply', onRead: () => 'lose' });
    await withStore(site, 4_000, { onWrite: () => 'loseRequest', onRead: () => 'lose' });
    await withStore(site, 300, watchBreakRule(chance(site.random, 50)));
  },
} satisfies Record<string, (site: Site) => Promise<void>>;
