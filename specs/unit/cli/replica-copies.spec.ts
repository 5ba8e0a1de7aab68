// The steps that must wait for a replica which is still being copied, although its leader reports a small lag.
import { handOver } from '../../../daemon/members/hand-over.ts';
import { waitForReplicas } from '../../../daemon/rotation/requests.ts';
import { encode } from '../../../messaging/envelope.ts';
import { ManualClock } from '../../../messaging/memory/manual-clock.ts';
import { completeReplicas } from '../../../messaging/nats/followers.ts';

const { signal } = new AbortController();
const groupWith = (lag: number) => ({
  leader: 's1',
  replicas: [
    { name: 's2', current: true, active: 1 },
    { name: 's3', current: lag === 0, active: 1, lag },
  ],
});

/** The whole seconds that the work takes. */
async function secondsOf(work: (clock: ManualClock, elapsedMs: () => number) => Promise<void>) {
  const clock = new ManualClock();
  const start = clock.monotonic();
  const elapsedMs = () => clock.monotonic() - start;
  const done = work(clock, elapsedMs).then(elapsedMs);
  await clock.advance(20_000);
  return Math.floor((await done) / 1_000);
}

test('a replica that lacks one entry is not complete', () => {
  expect([groupWith(0), groupWith(1), undefined].map(completeReplicas)).toEqual([3, 2, 0]);
});

test.each([
  ['waits for an empty replica that stays', 's1', 5],
  ['does not wait for the replica that leaves', 's3', 0],
])('under steady writes, a removal %s', async (_, server, seconds) => {
  const streamAt = (ms: number) => ({
    account: 'Application',
    name: 'ORDERS',
    config: { num_replicas: 3 },
    state: { bytes: 1, last_seq: 100 + ms },
    cluster: groupWith(1),
    holders: ['s1', 's2', 's3'],
    sequences: { s1: 100 + ms, s2: 100 + ms, s3: ms < 5_000 ? 0 : 99 + ms },
    consumers: [],
  });
  const taken = await secondsOf((clock, elapsedMs) => {
    const accounts: any = { inventory: async () => [streamAt(elapsedMs())], admin: async () => ({}) };
    return handOver({ clock, signal } as any, accounts, { name: 'm', server } as any, 3);
  });
  expect(taken).toBe(seconds);
});

test.each<[string, number, (ms: number) => number]>([
  ['is current', 0, () => 0],
  ['copies its last messages', 1, (ms) => (ms < 1_000 ? 200 : 0)],
  ['always lacks the writes in flight', 3, () => 2],
  ['falls behind again', 8, (ms) => (ms > 2_000 && ms < 5_000 ? 5_000 : 2)],
])('if a follower %s, a restart waits %d s', async (_, seconds, lagAt) => {
  const taken = await secondsOf((clock, elapsedMs) => {
    const bus = { request: async () => ({ data: encode({ cluster: groupWith(lagAt(elapsedMs())) }) }) };
    return waitForReplicas({ world: { clock, bus }, cluster: 'dev', signal } as any);
  });
  expect(taken).toBe(seconds);
});
