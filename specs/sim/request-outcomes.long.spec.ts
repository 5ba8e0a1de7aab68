// The `request-outcomes` invariant holds with 200 callers and stalled hosts, and detects each planted bug.
import { Workload } from '../../lab/history/workload.ts';
import { CLUSTER } from '../../lab/sim/trace.ts';
import { MemoryNetwork } from '../../messaging/memory/network.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { compactStore } from '../support/ageing.ts';
import { app } from './support/apps.ts';
import { PLANTED_OUTCOMES } from './support/planted-outcomes.ts';
import { replaceMethod } from './support/planting.ts';
import { eventsOf, run } from './support/scenarios.ts';

const SMALL = {
  cluster: { nodes: 1, hosts: 2 },
  duration: '10s',
  invariants: [{ type: 'request-outcomes', callers: 8, interval: '2s' }],
};

test('a run without a planted bug passes', async () => {
  expect((await run([], SMALL)).violation).toBeUndefined();
});

test.each(PLANTED_OUTCOMES)('planted bug: $name', async ({ plant, detectedBy }) => {
  const { remove } = plant();
  try {
    const { violation } = await run([], SMALL);
    expect(violation).toMatchObject({
      invariant: 'request-outcomes',
      message: expect.stringContaining(`${detectedBy}: `),
    });
  } finally {
    remove();
  }
});

test('200 callers get one outcome each while hosts stall and crash and messages are duplicated', async () => {
  const { explanation, steps } = await run([], {
    cluster: { nodes: 1, hosts: 2 },
    duration: '24s',
    faults: [
      { type: 'host-pause', target: 'h1', at: '2s', duration: '2200ms' },
      { type: 'host-pause', target: 'h2', at: '6s', duration: '8s' },
      { type: 'host-crash', target: 'h1', at: '17s', duration: '3s' },
      { type: 'message-duplication', percent: 10, duration: '20s' },
      { type: 'write-ack-loss', percent: 2, duration: '20s' },
    ],
    invariants: [{ type: 'request-outcomes', callers: 200, interval: '4s' }],
  });
  expect(explanation).toEqual([]);
  expect(steps.filter(({ hits }) => hits === 0)).toEqual([]);
});

test('200 callers get one outcome each while commits form atomic batches that are rejected or lose their reply', async () => {
  const { remove } = replaceMethod(
    MemoryNetwork,
    'store',
    (store) =>
      function batching(this: MemoryNetwork, name: string) {
        this.minBatchWrites = 2;
        return store.call(this, name);
      },
  );
  const { explanation, steps } = await run([], {
    cluster: { nodes: 1, hosts: 2 },
    duration: '16s',
    faults: [
      { type: 'host-pause', target: 'h2', at: '2s', duration: '8s' },
      { type: 'host-crash', target: 'h1', at: '12s', duration: '3s' },
      { type: 'write-ack-loss', percent: 2, duration: '14s' },
    ],
    invariants: [{ type: 'request-outcomes', callers: 200, interval: '4s' }],
  }).finally(remove);
  expect(explanation).toEqual([]);
  expect(steps.filter(({ hits }) => hits === 0)).toEqual([]);
});

test('callers get one outcome each on an aged store while hosts stall and crash', async () => {
  const stores = jest.spyOn(MemoryNetwork.prototype, 'store');
  let retired: unknown;
  const compact = async () => {
    const network = stores.mock.contexts[0] as MemoryNetwork;
    await compactStore({ clock: network.clock, store: network.store('(lab)') }, CLUSTER);
    retired = network.buckets.get(bucketsOf(CLUSTER).objects)!.since(1, 'configmaps.*.retired', 0);
  };
  const { remove } = replaceMethod(
    Workload,
    'start',
    (start) =>
      function aged(this: Workload) {
        return start.call(this, compact);
      },
  );
  const faults = [
    { type: 'host-pause', target: 'h2', at: '1s', duration: '8s' },
    { type: 'host-crash', target: 'h1', at: '11s', duration: '3s' },
  ];
  const { explanation } = await run([], { ...SMALL, duration: '16s', faults }).finally(remove);
  stores.mockRestore();
  expect(explanation).toEqual([]);
  expect(retired).toEqual([]);
});

test('a rollout and the callers complete on throttled hosts while each message takes a second', async () => {
  const result = await run(app('web', 20), {
    cluster: { nodes: 2, hosts: 2 },
    duration: '90s',
    steps: [{ type: 'rollout', object: 'deployment/web', image: 'web:2', at: '2s' }],
    faults: [
      { type: 'host-throttle', count: 'all' },
      { type: 'message-delay', delay: '1s' },
    ],
    invariants: [{ type: 'request-outcomes', callers: 4, interval: '10s' }, { type: 'converges' }],
  });
  expect(result.explanation).toEqual([]);
  const { pods } = result.timeline;
  const readyAt = pods.map(({ spans }) => spans.find(({ state }) => state === 'Ready')?.startMs);
  expect(readyAt.filter((ms) => ms !== undefined && ms < 90_000)).toHaveLength(40);
  expect(pods).toHaveLength(40);
  const nodeStates = eventsOf(result, 'change').flatMap(({ key, state }) =>
    key.startsWith('nodes.') ? [state] : [],
  );
  expect(nodeStates.filter((state) => state !== 'ready')).toEqual([]);
});

test('a write with a request ID is applied once when host clocks jump beyond the lifetime of the ID', async () => {
  const { explanation } = await run([], {
    ...SMALL,
    faults: [
      { type: 'message-loss', percent: 20, subject: '_INBOX.>', duration: '10s' },
      ...['2s', '4s', '6s'].map((at) => ({
        type: 'clock-skew',
        target: { kind: 'Host' },
        count: 'all',
        offset: '10m',
        at,
        duration: '4s',
      })),
    ],
  });
  expect(explanation).toEqual([]);
});

test('a scenario can have the invariant only once', () => {
  const invariants = [...SMALL.invariants, ...SMALL.invariants];
  expect(() => run([], { invariants })).toThrow(
    'spec.invariants[1].type: Duplicate value: "request-outcomes"',
  );
});
