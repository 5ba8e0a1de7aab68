// Skipping idle time makes an idle hour ten times cheaper, and a run shows its user the same as without skipping.

import { Order } from '../../examples/kinds/order.ts';
import {
  always,
  replay,
  runSeed,
  type ScenarioSpec,
  type SeedOptions,
  type SimResult,
} from '../../lab/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { troupeScenario } from '../support/troupe-scenario.ts';
import { app, object, template } from './support/apps.ts';
import { runSeed as runKernelSeed } from './support/run.ts';
import { NO_FAULTS } from './support/swarm.ts';

const HOUR_MS = 3_600_000;
/** A request can go to another host than without skipping, which changes its latency. */
const TOLERANCE_MS = 10;

const probe = (periodSeconds: number, failureThreshold = 3) => ({
  httpGet: { port: 80 },
  periodSeconds,
  failureThreshold,
});
const WEB = app('web', 2, { readinessProbe: probe(10) });
const WITH_ORDERS = { definitions: [Order] };
const order = (payWithinSeconds: number) =>
  object('example.dev/v1', 'Order', 'first', { cents: 1, payWithinSeconds });
const ON_WEB = { kind: 'Deployment', name: 'web' };

function run(objects: KubeObject[], spec: object, more?: Partial<SeedOptions>): Promise<SimResult> {
  const scenario = troupeScenario({ invariants: [{ type: 'converges' }], ...spec } as ScenarioSpec);
  return runSeed({ objects, scenario, seed: 1, record: true, ...more });
}

/** The state of each object after each of its commits. */
function changesOf({ recording }: SimResult): Record<string, { state: unknown; atMs: number }[]> {
  const changes: ReturnType<typeof changesOf> = {};
  for (const event of recording!.events) {
    if (event.type !== 'change') continue;
    changes[event.key] ??= [];
    changes[event.key]!.push({ state: event.state, atMs: event.atMs });
  }
  return changes;
}

function expiryMs(result: SimResult): number | undefined {
  return Object.values(changesOf(result))
    .flat()
    .find(({ state }) => state === 'expired')?.atMs;
}

/** Runs the scenario with and without skipping, compares the runs, and returns the one that skipped. */
async function expectSameRun(
  objects: KubeObject[],
  spec: { cluster?: object; [field: string]: unknown },
  more?: Partial<SeedOptions>,
): Promise<SimResult> {
  const skipping = await run(objects, spec, more);
  const full = await run(objects, { ...spec, cluster: { ...spec.cluster, skipIdleTime: false } }, more);
  expect(full.stats.skippedMs).toBe(0);
  expect(skipping.stats.skippedMs).toBeGreaterThan(0);
  const expected = changesOf(full);
  const actual = changesOf(skipping);
  for (const [key, changes] of Object.entries(actual)) {
    for (const [index, change] of changes.entries()) {
      const atMs = expected[key]?.[index]?.atMs ?? Number.NaN;
      if (Math.abs(change.atMs - atMs) <= TOLERANCE_MS) change.atMs = atMs;
    }
  }
  expect(actual).toEqual(expected);
  expect(skipping.violation?.message).toBe(full.violation?.message);
  expect(Math.abs(skipping.endMs - full.endMs)).toBeLessThanOrEqual(TOLERANCE_MS);
  return skipping;
}

describe('an idle hour', () => {
  test('of probed pods sends a tenth of the heartbeats that are due in it', async () => {
    const { stats, violation } = await run(WEB, { duration: '1h' });
    // Each second, three nodes and two hosts send a heartbeat to both hosts.
    const heartbeats = (5 * 2 * HOUR_MS) / 1_000;
    expect(violation).toBeUndefined();
    expect(stats.virtualMs).toBeGreaterThan(HOUR_MS);
    expect(stats.messages).toBeLessThan(heartbeats / 10);
  });

  test('runs a tenth of the timers and messages', async () => {
    const swarm = {
      ...NO_FAULTS,
      clients: 0,
      duplicateNodeName: false,
      latencyMs: 0,
      realAgents: true,
      nodes: 3,
      hosts: 2,
      faultPhaseMs: HOUR_MS,
    };
    const skipping = await runKernelSeed({ seed: 1, swarm });
    const full = await runKernelSeed({ seed: 1, swarm: { ...swarm, skipIdleTime: false } });
    expect([skipping.broken, full.broken]).toEqual([undefined, undefined]);
    expect(skipping.steps).toBeLessThan(full.steps / 10);
    expect(skipping.messages).toBeLessThan(full.messages / 10);
    expect(skipping.commits).toBe(full.commits);
  });

  test('of 30 pods with volumes and references on 10 nodes is skipped too', async () => {
    const settings = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'settings' } };
    const volumes = [
      { name: 'settings', configMap: { name: 'settings' } },
      { name: 'scratch', emptyDir: { sizeLimit: '1Mi' } },
    ];
    const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }));
    const container = { readinessProbe: probe(5), livenessProbe: probe(15), volumeMounts };
    const objects = [settings, ...app('web', 30, container, { volumes })];
    const { stats } = await run(objects, { duration: '1h', cluster: { nodes: 10 } });
    expect(stats.skippedMs).toBeGreaterThan(0.9 * HOUR_MS);
  });
});

describe('a fault after idle time has the same effects at the same times', () => {
  const afterIdleTime = (fault: object, duration: string) => ({
    duration,
    faults: [{ at: '4m7300ms', ...fault }],
  });

  test.each(['troupe', 'kubernetes'])('a lost node in the %s profile', async (profile) => {
    const result = await expectSameRun(WEB, {
      ...afterIdleTime({ type: 'node-kill', target: ON_WEB, duration: '7m' }, '12m'),
      cluster: { profile },
    });
    expect(result.timeline.pods.some(({ spans }) => spans.at(-1)!.state === 'Terminating')).toBe(true);
  });

  test.each(['host-crash', 'host-pause'])('leases expire after a %s', async (type) => {
    // The order is due just after the fault, so it expires when another host has taken over.
    const fault = { type, target: { kind: 'Order', name: 'first' }, duration: '30s' };
    const result = await expectSameRun([order(250)], afterIdleTime(fault, '5m'), WITH_ORDERS);
    expect(expiryMs(result)).toBeGreaterThan(249_000);
    expect(expiryMs(result)).toBeLessThan(255_000);
  });

  test('probes fail up to their thresholds, whatever their periods', async () => {
    const objects = app('web', 1, { readinessProbe: probe(4), livenessProbe: probe(20, 8) });
    const result = await expectSameRun(
      objects,
      afterIdleTime({ type: 'probe-failure', duration: '3m' }, '8m'),
      {
        snapshot: true,
      },
    );
    expect(result.snapshot!.exits).toHaveLength(1);
  });

  test('disk pressure starts, and ends after its transition period', async () => {
    const result = await expectSameRun(
      [],
      afterIdleTime({ type: 'disk-full', target: 'n1', duration: '15s' }, '11m'),
    );
    const lastMs = changesOf(result)['nodes._.n1']!.at(-1)!.atMs;
    expect(lastMs).toBeGreaterThan(9 * 60_000);
  });
});

describe('during idle time', () => {
  test('CronJobs and actor timers fire on time', async () => {
    const jobTemplate = { spec: { template: template('task', {}, { restartPolicy: 'Never' }) } };
    const objects = [
      object('batch/v1', 'CronJob', 'tick', { schedule: '*/4 * * * *', jobTemplate }),
      order(401),
    ];
    const spec = { duration: '9m', images: [{ image: 'task', completeAfter: '1s' }] };
    const result = await expectSameRun(objects, spec, WITH_ORDERS);
    expect(Object.keys(changesOf(result)).filter((key) => key.startsWith('jobs.'))).toHaveLength(2);
    // The order was created during the setup.
    expect(expiryMs(result)).toBeGreaterThan(395_000);
    expect(expiryMs(result)).toBeLessThan(401_000);
  });

  test('an invariant is checked every second, and its violation replays', async () => {
    let checks = 0;
    const invariants = [
      always('the run is young', ({ timeMs }) => {
        checks += 1;
        return timeMs < 1_234_000;
      }),
    ];
    const result = await run([], { duration: '1h' }, { invariants });
    expect(result.violation?.atMs).toBe(1_234_000);
    expect(checks).toBeGreaterThan(1_234);
    expect(result.stats.skippedMs).toBeGreaterThan(1_100_000);
    expect((await replay(result.replay!, { invariants })).divergence).toBeUndefined();
  });

  test('a fault of the network still hits every heartbeat', async () => {
    const faults = [{ type: 'message-delay', subject: 'beat.n1', delay: '1ms', at: '0s' }];
    const { stats, steps } = await run([], { duration: '3m', faults });
    expect(stats.skippedMs).toBe(0);
    expect(steps[0]!.hits).toBe(2 * 180);
  });
});
