// Explains the faults and steps that had no effect. A run has not tested what such a step was written for.
import type { StreamDelivery } from '../../messaging/simulated-invocation.ts';
import { shortDuration } from '../../schemas/time.ts';
import { type FaultStep, flattenSteps, type Scenario, type Step } from '../scenarios/scenario.ts';
import { durationOf, isFault } from './plan.ts';
import type { RunProblem, RunResult, StepResult } from './result.ts';

/** Steps take a moment to start, so a fault that is meant to end with the fault phase ends a little later. */
const LATE_END_MS = 1_000;

/** What a step reports while it runs. */
export interface StepOutcome {
  readonly hit: (what: string, count?: number) => void;
  /** Why it has had no effect so far. A function is called at the end of the run. */
  noEffect?: string | (() => string | undefined);
}

type Position = Pick<StreamDelivery, 'stream' | 'sequence'>;

/** The outcomes of the stream messages of one run. A message has an effect if any subscription's actor handles it. */
export class StreamDeliveries {
  readonly #published = new Set<string>();
  readonly #handled = new Set<string>();
  readonly #reasons = new Map<string, string>();

  add({ stream, sequence, isSkipped, refusal }: StreamDelivery): void {
    const id = `${stream} ${sequence}`;
    if (refusal !== undefined) this.#reasons.set(id, `the message became a dead letter: ${refusal}`);
    else if (isSkipped) this.#reasons.set(id, 'the subscription skipped the message');
    else this.#handled.add(id);
  }

  /** Call it once for each acknowledged publication. */
  follow({ stream, sequence }: Position): StepOutcome['noEffect'] {
    const id = `${stream} ${sequence}`;
    if (this.#published.has(id)) return 'the stream dropped the message as a duplicate';
    this.#published.add(id);
    return () =>
      this.#handled.has(id) ? undefined : (this.#reasons.get(id) ?? 'no subscription delivered the message');
  }
}

/** A gap of one step. Its name is the type of the gap, and the name or path of the step. */
export function stepGap(type: string, step: Pick<Step, 'id' | 'type' | 'name'>, text: string): RunProblem {
  const label = step.name ?? step.id;
  return { type, name: `${type}:${label}`, message: `${step.type} (${label}) ${text}` };
}

/**
 * Runs with a violation do not count, since it ends a run before the remaining steps. A step that no run drew, or that
 * a replay leaves out, is no gap. Nor is one of the default mix, as long as another has hit.
 */
export function stepGaps(
  scenario: Scenario,
  runs: readonly Pick<RunResult, 'steps' | 'violation'>[],
): RunProblem[] {
  if (scenario.isDefault && runs.some(({ steps }) => steps.some(({ hits }) => hits > 0))) return [];
  return flattenSteps(scenario.steps).flatMap((step) => {
    const drawsOf = ({ steps }: (typeof runs)[number]): StepResult[] =>
      steps.filter(({ stepId }) => stepId === step.id);
    const byRun = runs
      .filter(({ violation }) => !violation)
      .map(drawsOf)
      .filter(({ length }) => length > 0);
    if (byRun.length === 0) return [];
    if (!isFault(step)) return noEffectGap(step, byRun) ?? [];
    if (runs.flatMap(drawsOf).every(({ hits }) => hits === 0)) return noHitGap(step, byRun.flat());
    return [shortfallGap(step, byRun.flat()) ?? [], cutShortGap(step, byRun.flat(), scenario) ?? []].flat();
  });
}

function noEffectGap(step: Step, byRun: readonly StepResult[][]): RunProblem | undefined {
  const missed = byRun.filter((draws) => draws.every(({ noEffect }) => noEffect));
  const first = missed[0]?.[0];
  const isAlways = missed.length === byRun.length;
  // A `random` group is meant to draw steps in orders that do not fit.
  if (!first || (!isAlways && first.id !== step.id)) return undefined;
  const seeds = isAlways ? '' : ` in ${missed.length} of ${byRun.length} seeds`;
  return stepGap('no-effect', step, `had no effect${seeds}: ${first.noEffect}. Change the step or its time`);
}

function noHitGap(fault: FaultStep, draws: readonly StepResult[]): RunProblem {
  const hasStarted = draws.some(({ spans }) => spans.length > 0);
  const target =
    'target' in fault && `its count and the target ${JSON.stringify(fault.target)} selected nothing`;
  const reason = hasStarted
    ? (unmatchedField(fault) ??
      'nothing that it affects happened while it lasted. Check its fields, or let it last longer')
    : (draws.find(({ noEffect }) => noEffect)?.noEffect ??
      `${target || 'it did not start'} within spec.duration. Check its target and its time`);
  return stepGap('no-hit', fault, `never hit anything: ${reason}`);
}

/** Why a fault that has started hit nothing, if one of its fields narrows what it affects. */
export function unmatchedField(fault: Step): string | undefined {
  if (fault.type === 'pull-failure') {
    const image = fault.image ? `no image that matches "${fault.image}"` : 'no image';
    return `its nodes pulled ${image}. Check its image, and add a step that starts a pod with a new image meanwhile`;
  }
  if ('container' in fault && fault.container) {
    const verb = fault.type === 'probe-failure' ? 'probed' : 'ran';
    return `its targets ${verb} no container named "${fault.container}". Set container to a name from the pod's spec`;
  }
  if ('subject' in fault && fault.subject)
    return `it met no message on "${fault.subject}". Check its subject, or let it last longer`;
  return undefined;
}

/** One draw that has found all its targets is enough. */
function shortfallGap(fault: FaultStep, draws: readonly StepResult[]): RunProblem | undefined {
  if (!('target' in fault) || typeof fault.count !== 'number') return undefined;
  const found = draws.reduce((most, { spans }) => Math.max(most, spans.length), 0);
  const text = `found only ${found} of its ${fault.count} targets. Lower its count, or check its target`;
  return found > 0 && found < fault.count ? stepGap('few-targets', fault, text) : undefined;
}

/** One target on which the fault has lasted for its whole duration is enough. */
function cutShortGap(
  fault: FaultStep,
  draws: readonly StepResult[],
  { durationMs }: Scenario,
): RunProblem | undefined {
  const wantedMs = durationOf(fault);
  const firstMs = draws
    .flatMap(({ spans }) => spans)
    .reduce((ms, span) => Math.min(ms, span.startMs), Infinity);
  const endMs = firstMs + wantedMs;
  if (wantedMs === 0 || !Number.isFinite(endMs) || endMs <= durationMs + LATE_END_MS) return undefined;
  const lasted = `lasted only ${shortDuration(Math.max(0, durationMs - firstMs))} of its ${shortDuration(wantedMs)}`;
  const advice = `Raise spec.duration to at least ${shortDuration(endMs)}, or shorten the fault`;
  return stepGap('incomplete', fault, `${lasted}, because the fault phase ended. ${advice}`);
}
