// Very large workloads are rejected above the limits, and their pods are created in bounded batches below them.

import { POD_REQUEST_LIMITS } from '../../../actors/workload/back-off.ts';
import { inBatches } from '../../../actors/workload/batches.ts';
import { limitReplicas } from '../../../actors/workload/limits.ts';
import { startCluster, systemClock } from '../../../index.ts';
import { deploymentKind } from '../../../schemas/workload/deployment.ts';
import { podNamed } from '../../support/kernel-world.ts';
import { injectLimits } from '../../support/limits.ts';
import { cronJob, deployment, job, replicaSet, statefulSet } from '../../support/workloads.ts';

const MILLION = 1_000_000;
let cluster: Awaited<ReturnType<typeof startCluster>>;
afterEach(() => cluster?.close());

function untilPods(predicate: (count: number) => boolean) {
  const { view } = cluster.hosts[0]!.kernel;
  return new Promise<void>((resolve) => {
    const check = () => predicate(view.count('pods')) && resolve();
    view.onChange(check);
    check();
  });
}

test.each([
  ['spec.replicas', deployment(MILLION)],
  ['spec.replicas', replicaSet(MILLION)],
  ['spec.replicas', statefulSet(MILLION)],
  ['spec.parallelism', job({ parallelism: MILLION })],
  ['spec.jobTemplate.spec.parallelism', cronJob('* * * * *', {}, { parallelism: MILLION })],
])('%s of a million is refused, also in a dry run', async (path, object) => {
  cluster = await startCluster({ nodes: 0 });
  const text = `${path}: Invalid value: 1000000: must be less than or equal to 10000 (the --max-replicas limit)`;
  await expect(cluster.create(object)).rejects.toThrow(text);
  await expect(cluster.apply(object, { dryRun: true })).rejects.toThrow(text);
});

test('enforces maxReplicas on scale requests, and maxPods on pod creation', async () => {
  cluster = await startCluster({ limits: { maxReplicas: 3, maxPods: 3 } });
  await cluster.create(deployment(3));
  await expect(cluster.scale('deploy', 'web', 4)).rejects.toThrow('less than or equal to 3');
  await untilPods((count) => count === 3);
  await expect(cluster.create(podNamed('more'))).rejects.toThrow('reached its limit of 3 pods');
});

test('a stored workload above the limit can stay or shrink, but not grow', () => {
  const check = (replicas: number) => () =>
    limitReplicas().validate!(
      { kind: deploymentKind, oldObject: deployment(20), object: deployment(replicas) } as any,
      {
        limits: { maxReplicas: 5 },
      } as any,
    );
  expect(check(20)).not.toThrow();
  expect(check(10)).not.toThrow();
  expect(check(21)).toThrow('less than or equal to 5');
});

describe.each([
  ['5', { outstanding: 5 }, 5],
  ['500 [long]', {}, 500],
])('in batches of %s', (_size, limits, batch) => {
  test.each([
    ['deploy', deployment(MILLION), { replicas: 1 }],
    ['sts', statefulSet(MILLION, { podManagementPolicy: 'Parallel' }), { replicas: 1 }],
    ['job', job({ parallelism: MILLION }, 'web'), { parallelism: 1 }],
  ])(
    'with the limit raised, scaling a %s back down interrupts the creation of a million pods',
    async (kind, object, spec) => {
      injectLimits(POD_REQUEST_LIMITS, limits);
      cluster = await startCluster({ nodes: 0, limits: { maxReplicas: MILLION } });
      await cluster.create(object);
      await untilPods((count) => count >= Math.min(batch, 100));
      await cluster.patch(kind, 'web', { spec });
      let peak = 0;
      await untilPods((count) => {
        peak = Math.max(peak, count);
        return count === 1;
      });
      // One batch can complete during each message between the patch and the workload's next count.
      expect(peak).toBeLessThan(10 * batch);
    },
  );
});

test('all workloads on a host share one limit on requests in flight', async () => {
  const scope: any = { signal: new AbortController().signal, world: { clock: systemClock() } };
  const count = { now: 0, peak: 0, done: 0 };
  const work = async () => {
    count.peak = Math.max(count.peak, ++count.now);
    await null;
    count.now -= 1;
    count.done += 1;
  };
  await Promise.all(Array.from({ length: 40 }, () => inBatches(scope, Array(120).fill(0), work)));
  expect(count.done).toBe(4_800);
  expect(count.peak).toBeLessThan(550);
});
