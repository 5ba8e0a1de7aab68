import { META_REPLAY } from '../../../daemon/members/rebuild.ts';
import { type Feature, supports } from '../../../messaging/nats/features.ts';
import { compareVersions, featuresOf } from '../../../messaging/nats/index.ts';

/** The release before each gate, the first one after it, and what the latter adds in nats-server's folder `server`. */
const GATES: Record<Feature, [without: string, first: string, evidence: string]> = {
  metadata: ['2.9.25', '2.10.0', 'the field metadata in stream.go'],
  syncAlways: ['2.9.25', '2.10.0', 'the field sync_always in jetstream.go'],
  leafNodes: ['2.9.25', '2.10.0', 'the first series that always has commit dbde8aba3'],
  severalFilters: ['2.10.4', '2.10.5', 'commit d59f0c72b'],
  routePings: ['2.10.9', '2.10.10', 'Cluster.PingInterval in opts.go'],
  earlyQuotaCheck: ['2.10.10', '2.10.11', 'wouldExceedLimits in stream.go'],
  safeReplicas: ['2.10.29', '2.11.0', 'a policy, and no single change'],
  ttl: ['2.10.29', '2.11.0', 'the field allow_msg_ttl in stream.go'],
  consumerPause: ['2.10.29', '2.11.0', 'CONSUMER.PAUSE in jetstream_api.go'],
  atomicBatch: ['2.11.17', '2.12.0', 'the field allow_atomic in stream.go'],
  emptyVotes: ['2.11.17', '2.12.0', 'emptyVotes in raft.go'],
  consumerReset: ['2.12.15', '2.14.0', 'CONSUMER.RESET in jetstream_api.go'],
  snapshotsV2: ['2.14.5', '2.15.0', 'the V2 snapshots in jetstream_api.go'],
  sharedSyncs: ['2.15.0', '2.15.1', 'measured, and not read in the source'],
};

describe('features by server version', () => {
  test.each(Object.entries(GATES))('%s starts at its gate: %j', (feature, [without, first]) => {
    expect([without, first].map((version) => supports(version, feature as Feature))).toEqual([false, true]);
  });

  test('the meta group is replayed safely from the release with commit 75586e85e', () => {
    expect(META_REPLAY.safeFrom).toBe('2.12.3');
  });

  test.each([
    ['2.9.10', [false, false, false]],
    ['2.10.27', [true, false, false]],
    ['2.11.0-RC.1', [true, true, false]],
    ['2.15.1', [true, true, true]],
  ])('%s', (version, [metadata, ttl, atomicBatch]) => {
    const expected = { version, directGet: true, metadata, ttl, routePings: metadata, atomicBatch };
    expect(featuresOf(version)).toMatchObject(expected);
  });

  test('refuses a server that is too old', () => {
    expect(() => featuresOf('2.8.4')).toThrow(expect.objectContaining({ code: 'SETUP' }));
  });

  test('compares versions numerically', () => {
    expect(compareVersions('2.10.0', '2.9.10')).toBeGreaterThan(0);
    expect(compareVersions('v2.9.10', '2.9.10')).toBe(0);
    expect(compareVersions('2.9.9', '2.9.10')).toBeLessThan(0);
  });
});
