// Updates DaemonSets and StatefulSets under seeded faults: their limits hold at every revision, and everything settles.
// Each planted bug is detected. `SEED=7 npx jest specs/sim/sets` runs one seed.
import { strategy as daemon } from '../../actors/workload/daemonset/plan.ts';
import { strategy as stateful } from '../../actors/workload/statefulset/plan.ts';
import { DaemonSetSimulation } from '../support/daemonset-simulation.ts';
import { StatefulSetSimulation } from '../support/statefulset-simulation.ts';

const only = process.env.SEED;
const SEEDS = Number(process.env.SEEDS ?? 2);
/** The search ends at the first seed that finds the bug. */
const PLANTED_SEEDS = 10;

test.each([
  ['DaemonSet', DaemonSetSimulation],
  ['StatefulSet', StatefulSetSimulation],
])('a %s stays within its limits at every revision and settles, in every seed', async (_kind, FaultRun) => {
  const seeds = only === undefined ? Array.from({ length: SEEDS }, (_, seed) => seed) : [Number(only)];
  for (const seed of seeds) expect([seed, await new FaultRun(seed).run()]).toEqual([seed, undefined]);
});

type Pods = readonly { readonly isTerminating: boolean }[];
const withoutTerminating = (pods: Pods) => pods.filter(({ isTerminating }) => !isTerminating);
const markedReady = (pods: Pods) => pods.map((pod) => ({ ...pod, phase: 'Running', readySince: 1 }));

test.each([
  [
    'DaemonSet: terminating pods are ignored',
    DaemonSetSimulation,
    withoutTerminating,
    /more than one pod on/,
  ],
  ['DaemonSet: pods count as ready before they are', DaemonSetSimulation, markedReady, /no pod is ready on/],
  ['StatefulSet: pods count as ready before they are', StatefulSetSimulation, markedReady, /are not ready/],
])('detects the planted bug: %s', async (_what, FaultRun, planted, expected) => {
  const owner: any = FaultRun === DaemonSetSimulation ? daemon : stateful;
  const { plan } = owner;
  owner.plan = (before: any, observed: any, at: number) =>
    plan(before, { ...observed, pods: planted(observed.pods) }, at);
  let found: string | undefined;
  try {
    for (let seed = 0; seed < PLANTED_SEEDS && found === undefined; seed += 1)
      found = await new FaultRun(seed).run();
  } finally {
    owner.plan = plan;
  }
  expect(found).toMatch(expected);
});
