// The API of `troupe/lab`: verdicts over many seeds, users' kinds, replay, shrinking, recordings and bad input.
import { Database } from '../../examples/kinds/database.ts';
import { Order } from '../../examples/kinds/order.ts';
import {
  always,
  assertPassed,
  eventually,
  replay,
  runSeed,
  type SimulateOptions,
  simulate,
} from '../../lab/index.ts';
import { app, object } from './support/apps.ts';
import { run, simulationOf } from './support/scenarios.ts';

test('a failure shrinks to the faults that it needs, is explained and grouped, and replays', async () => {
  const simulation = await simulationOf({
    manifests: app('web', 2),
    seeds: 2,
    scenario: {
      cluster: { nodes: 2, hosts: 1, profile: 'troupe' },
      duration: '70s',
      faults: [
        { type: 'message-duplication', percent: 5 },
        { type: 'node-kill', target: 'n1', at: '5s' },
        { type: 'store-outage', duration: '2s', at: '1s' },
        { type: 'node-pause', target: 'n2', at: '9s' },
        { type: 'pod-kill', target: { selector: 'app=absent' } },
      ],
      invariants: [{ type: 'service-available', maxGap: '50s' }],
    },
  });
  expect(simulation.failures.map(({ seeds }) => seeds)).toEqual([[1, 2]]);
  const { example } = simulation.failures[0]!;
  expect(example.steps.map(({ type }) => type)).toEqual(['node-kill', 'node-pause']);
  expect(example.explanation.length).toBeLessThan(14);
  expect(() => assertPassed(simulation)).toThrow(
    /fault node-kill hit n1.*from h1 → Node n1: silent.*0 ready endpoints.*violated service-available/s,
  );
  expect(await replay(JSON.parse(JSON.stringify(example.replay)))).toEqual(example);
  expect(simulation.results[0]!.traceHash).not.toBe(simulation.results[1]!.traceHash);
});

describe("a user's kind", () => {
  /** The example Order with another implementation of its effect. */
  const shipping = (ship: (uid: string) => string) => ({
    ...Order,
    effects: {
      ...Order.effects,
      ship: async (_: unknown, { uid }: { uid: string }) => ({ type: 'shipped', parcel: ship(uid) }),
    },
  });
  const options: SimulateOptions = {
    manifests: object('example.dev/v1', 'Order', 'first', { cents: 1, payWithinSeconds: 600 }),
    seeds: 3,
    scenario: {
      cluster: { nodes: 1 },
      duration: '15s',
      steps: [{ type: 'send', object: 'order/first', event: { type: 'pay', payment: 'card' }, at: '1s' }],
      faults: [{ type: 'host-crash', target: { kind: 'Order', state: 'shipping' } }],
    },
  };
  const carrier = (isIdempotent: boolean) => () => {
    const parcels = new Set<unknown>();
    return {
      definitions: [shipping((uid) => `parcel-${parcels.add(isIdempotent ? uid : {}).size}`)],
      invariants: [always('ships once', () => parcels.size <= 1)],
    };
  };

  test('an effect that is not idempotent is found', async () => {
    const { summary, failures, divergence } = await simulationOf({ ...options, setup: carrier(false) });
    expect(summary).toMatch(/ran effect ship of Order default\/first.*ran effect ship.*violated ships once/s);
    expect(divergence).toBeUndefined();
    await expect(replay(failures[0]!.example.replay!)).rejects.toThrow(
      'kinds that were not given again: Order',
    );
    assertPassed(await simulate({ ...options, seeds: [failures[0]!.example.seed], setup: carrier(true) }));
  });

  test('shrinking keeps user steps, and an effect that waits for real I/O is a gap', async () => {
    const stuck = { ...Order, effects: { ...Order.effects, ship: () => new Promise<undefined>(() => {}) } };
    const shipped = eventually('shipped', (cluster) => cluster.actorState(Order, 'first') === 'shipped', {
      within: 1,
    });
    const { summary, failures } = await simulationOf({
      ...options,
      seeds: 1,
      definitions: [stuck],
      invariants: [shipped],
    });
    expect(failures[0]!.example.steps.map(({ type }) => type)).toEqual(['send']);
    expect(summary).toContain('Not tested: effect ship of Order waits outside the simulation');
  });

  test('an operator converges while faults are injected into its pods', async () => {
    const database = object('example.dev/v1', 'Database', 'main', { image: 'redis', replicas: 1 });
    const faults = [{ type: 'pod-kill', target: { kind: 'Database' } }];
    const { steps, explanation, warnings } = await run([database], { faults }, { definitions: [Database] });
    expect([steps[0]!.hitCounts, explanation, warnings]).toEqual([{ 'default/main-0': 1 }, [], []]);
  });

  test('nondeterminism is reported at the first differing step', async () => {
    let calls = 0;
    const { passed, divergence } = await simulationOf({
      ...options,
      seeds: 1,
      definitions: [shipping(() => `parcel-${calls++}`)],
    });
    expect(passed).toBe(false);
    expect(divergence?.message).toMatch(
      /at step \d+, at [\d.]+s: h\d ran effect ship of Order default\/first/,
    );
  });
});

test('the default mix fails a single replica, and passes three', async () => {
  const { failures } = await simulationOf({ manifests: app('web', 1), seeds: 5, shrink: false });
  expect(failures.map(({ violation }) => violation.invariant)).toEqual(['service-available']);
  assertPassed(await simulate({ manifests: app('web', 3), seeds: [failures[0]!.example.seed] }));
});

test('a result contains no Secret value, and still replays', async () => {
  const secret = (values: object) => ({
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: 'db', annotations: { 'deploy.example/original': JSON.stringify(values) } },
    ...values,
  });
  const objects = [
    secret({ stringData: { password: 'canary' } }),
    ...app('web', 1, { envFrom: [{ secretRef: { name: 'db' } }] }),
  ];
  const result = await run(objects, {
    steps: [{ type: 'apply', objects: [secret({ data: { password: btoa('canary') } })] }],
  });
  expect(JSON.stringify(result.recording)).toContain('Secret default/db');
  expect(JSON.stringify(result)).not.toMatch(new RegExp(`canary|${btoa('canary')}`));
  expect((await replay(result.replay!)).traceHash).toBe(result.traceHash);
});

test.each([
  [
    { invariants: [{ type: 'service-available', service: 'shop' }] },
    'spec.invariants[0].service: the manifests create no Service default/shop',
  ],
  [
    { faults: [{ type: 'pod-kill', target: { state: 'asleep' } }] },
    'spec.faults[0].target.state: Pod has no state "asleep"; its states are',
  ],
  [{ faults: [{ type: 'node-kill', target: { kind: 'Host' } }] }, 'node-kill cannot hit a Host'],
  [
    { steps: [{ type: 'delete', object: 'widget/web' }] },
    'spec.steps[0].object: the cluster has no kind "widget"',
  ],
  [
    { steps: [{ type: 'rollout', object: 'deploy/web', container: 'x' }] },
    'spec.steps[0]: Deployment default/web has no container "x"',
  ],
])('a mistake in the scenario names its path: %j', async (spec, message) => {
  await expect(run(app('web', 0), spec)).rejects.toThrow(message);
});

test('invalid manifests and options are rejected', async () => {
  await expect(run(app('web', -1), {})).rejects.toMatchObject({
    code: 'INVALID',
    details: { objectIndex: 1 },
  });
  await expect(simulate({ seeds: 0 })).rejects.toThrow('options.seeds: must be');
  await expect(simulate({ seed: 1 } as SimulateOptions)).rejects.toThrow('options.seed: unknown option');
  await expect(runSeed({ objects: [] } as never)).rejects.toThrow('options.scenario: must be');
  await expect(replay({} as never)).rejects.toThrow('kind Replay');
});
