// Finds what a run of a scenario has not tested, apart from its single steps.
import { BUILT_IN } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { shortDuration } from '../../schemas/time.ts';
import {
  appliedObjects,
  flattenSteps,
  type InvariantSpec,
  isListed,
  type Scenario,
} from '../scenarios/scenario.ts';
import { OTHER_WORK_NAMESPACE } from './other-work.ts';
import type { RunProblem, RunResult } from './result.ts';
import { endsWithExec } from './unchecked.ts';
import type { Invariant } from './user-invariants.ts';
import type { LabWorld } from './world.ts';

interface Inputs {
  readonly objects: readonly KubeObject[];
  readonly scenario: Scenario;
  readonly invariants?: readonly Invariant[];
}

type Run = Pick<RunResult, 'steps' | 'timeline'>;

const PASSIVE_STEPS = ['serial', 'parallel', 'random', 'wait', 'settle'];

const gap = (type: string, message: string, name: string = type): RunProblem => ({ type, name, message });

export function coverageGaps(world: LabWorld, inputs: Inputs, run: Run): RunProblem[] {
  const { scenario, invariants = [] } = inputs;
  const manifests = [...inputs.objects, ...appliedObjects(scenario.steps)];
  const gaps: RunProblem[] = [];
  if (!hasWorkload(inputs, manifests, run))
    gaps.push(gap('no-workload', 'no pod and no actor of your kinds ran. Pass the manifests of a workload'));
  if (!hasDisturbance(scenario))
    gaps.push(
      gap('no-fault', 'the scenario has no fault and no action. Add one to spec.faults or spec.steps'),
    );
  if (scenario.invariants.length + invariants.length === 0 && !endsWithExec(run.steps))
    gaps.push(
      gap('no-check', 'nothing was checked after the last fault. Remove "invariants: []", or add one'),
    );
  for (const spec of scenario.invariants.filter(isListed)) {
    const label = spec.name ?? spec.id;
    const reason =
      whyItCannotFail(spec, world, manifests, run) ||
      ('maxGapMs' in spec && excessOf(spec.maxGapMs, scenario));
    if (reason)
      gaps.push(gap('no-check', `${spec.type} (${label}) could not fail: ${reason}`, `no-check:${label}`));
  }
  for (const { name, mode, limitMs } of invariants) {
    const reason = mode === 'always' && excessOf(limitMs, scenario);
    if (reason)
      gaps.push(gap('no-check', `invariant "${name}" could not fail: ${reason}`, `no-check:${name}`));
  }
  for (const { service, spans } of run.timeline.services) {
    const message = `Service ${service} was never available. Check its selector, its ports and its pods`;
    if (!spans.some(({ available }) => available))
      gaps.push(gap('unavailable', message, `unavailable:${service}`));
  }
  return gaps;
}

/** A lapse that outlasts the fault phase prolongs the run, so a limit can still fail during the recovery. */
function excessOf(maxGapMs: number, { durationMs, invariants }: Scenario): string | false {
  const limits = invariants.flatMap((spec) => (spec.type === 'converges' ? spec.withinMs : []));
  if (limits.length === 0) return false;
  const runMs = durationMs + Math.min(...limits);
  const run = `the ${shortDuration(runMs)} that spec.duration and converges allow the run`;
  return maxGapMs > runMs && `its maxGap of ${shortDuration(maxGapMs)} exceeds ${run}. Lower it`;
}

function hasDisturbance({ steps, images }: Scenario): boolean {
  return (
    flattenSteps(steps).some(({ type }) => !PASSIVE_STEPS.includes(type)) ||
    images.some(({ usage, crashAfterMs }) => usage || crashAfterMs !== undefined)
  );
}

function hasWorkload(
  { scenario, invariants = [] }: Inputs,
  manifests: readonly KubeObject[],
  run: Run,
): boolean {
  // Without the user's code, nothing reconciles an object whose kind only a manifest defines.
  const isDeclared = ({ kind }: KubeObject): boolean =>
    manifests.some((one) => one.kind === 'CustomResourceDefinition' && Object(one.spec?.names).kind === kind);
  return (
    run.timeline.pods.some(({ pod }) => !pod.startsWith(`${OTHER_WORK_NAMESPACE}/`)) ||
    run.steps.some(({ type }) => type === 'send' || type === 'publish') ||
    manifests.some((one) => !BUILT_IN.of(one) && (invariants.length > 0 || !isDeclared(one))) ||
    scenario.invariants.some(({ type }) => type === 'request-outcomes')
  );
}

function whyItCannotFail(
  spec: InvariantSpec,
  { objects, work }: LabWorld,
  manifests: readonly KubeObject[],
  { timeline }: Run,
): string | false {
  const lacks = (kind: string): string | false =>
    ![...manifests, ...objects.list(kind)].some((one) => one.kind === kind) &&
    `the run had no ${kind}. Add one, or remove the invariant`;
  switch (spec.type) {
    case 'error-rate':
    case 'service-available':
      if ('maxPercent' in spec && spec.maxPercent === 100) return 'its maxPercent is 100. Lower it';
      return (
        !spec.service &&
        timeline.services.length === 0 &&
        'no Service has a selector. Add one, or use min-ready'
      );
    case 'disruption-budgets':
      return lacks('PodDisruptionBudget');
    case 'single-writer':
      return lacks('PersistentVolumeClaim');
    case 'jobs-succeed':
      return (
        !manifests.some(({ kind }) => kind === 'Job') &&
        'the manifests and steps have no Job. Add one, or remove the invariant'
      );
    case 'work-once':
      return !work && 'only troupe sim run checks it. Remove the invariant';
    case 'effect-count': {
      if (spec.max === 0) return false;
      const names = [...new Set(work?.counts().map(({ name }) => name))];
      return (
        !names.includes(spec.effect) &&
        `${spec.effect} never ran. Name one that did: ${names.join(', ') || 'none'}`
      );
    }
    default:
      return false;
  }
}
