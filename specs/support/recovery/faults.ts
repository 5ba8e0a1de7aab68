// The passing faults of the recovery spec. Each resolves when it has passed.
import { decodeRecord } from '../../../actors/runtime/index.ts';
import { AUDIT_LIMITS } from '../../../actors/runtime/store/index/index-audit.ts';
import { entryKey } from '../../../actors/runtime/store/index/index-entries.ts';
import { WAKE_TERM } from '../../../actors/runtime/store/index/index-terms.ts';
import { CHECKPOINT_LIMITS } from '../../../actors/runtime/store/index/indexer.ts';
import { injectLimits } from '../limits.ts';
import type { Reminders } from './reminders.ts';
import { OBJECTS, type Site } from './site.ts';
import { STORE_FAULTS } from './store-faults.ts';

export const STEP_MS = 31 * 60_000;
/** The timer whose entry is damaged. */
const SLEEPER_MS = 10_000;

type Fault = (site: Site, reminders: Reminders) => Promise<void>;

function checkpointOf({ network, clock }: Site): number {
  const entry = network.buckets.get(OBJECTS)!.newest('indexes._.checkpoint', clock.now());
  return entry ? (decodeRecord(entry.value, entry.key).object as any).status.revision : 0;
}

export const FAULTS = {
  freeze: (site) => site.replicas[site.victim]!.process.freeze(3_000),
  'freeze beyond the lease': (site) => site.replicas[site.victim]!.process.freeze(8_000),
  'freeze of the web tier': (site) => site.web.freeze(3_000),
  async kill(site) {
    site.replicas.splice(site.victim, 1)[0]!.process.kill();
    await site.clock.sleep(7_000);
    await site.startReplica();
  },
  'slow store': STORE_FAULTS['slow store'],
  async 'slow handler'(site) {
    const { workMs, clock } = site;
    site.workMs = 8_000;
    await clock.sleep(1_000);
    site.workMs = workMs;
    await clock.sleep(8_000);
  },
  election: STORE_FAULTS.election,
  async 'clock step forward'({ clock }) {
    clock.stepMs += STEP_MS;
  },
  async 'clock step back'({ clock }) {
    clock.stepMs -= STEP_MS;
  },
  /**
   * The server skips a damaged message without a tombstone. Only a process that starts later misses it. Unless the server
   * reports the loss, the periodic audit must find it.
   */
  async 'damaged index'(site, reminders) {
    const bucket = site.network.buckets.get(OBJECTS)!;
    injectLimits(CHECKPOINT_LIMITS, { writes: 1 });
    const sleeper = await reminders.arm(SLEEPER_MS);
    const { lastRevision } = bucket;
    // A replica also reads the commits after the checkpoint.
    while (checkpointOf(site) < lastRevision) await site.clock.sleep(1_000);
    await Promise.all(site.replicas.splice(0).map(({ replica }) => replica.stop()));
    const key = entryKey(WAKE_TERM, sleeper);
    expect(bucket.newest(key, site.clock.now())).toMatchObject({ operation: 'put' });
    const isReported = site.random.next() < 0.5;
    if (!isReported) injectLimits(AUDIT_LIMITS, { periodMs: SLEEPER_MS });
    bucket.lose(key, isReported);
    await site.startReplica();
    await site.startReplica();
  },
} satisfies Record<string, Fault>;
