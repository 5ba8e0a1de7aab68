// Explains the scripted steps that had no effect. A run that passes has not tested what such a step was written for.
import type { StreamDelivery } from '../../messaging/simulated-invocation.ts';
import { flattenSteps, type Scenario } from '../scenarios/scenario.ts';
import { isFault } from './plan.ts';
import type { RunResult, StepResult } from './result.ts';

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

/** Only runs that passed count, since a violation ends a run before its remaining steps. */
export function noEffectWarnings(
  scenario: Scenario,
  runs: readonly Pick<RunResult, 'steps' | 'violation'>[],
): string[] {
  const passed = runs.filter(({ violation }) => !violation);
  const scripted = flattenSteps(scenario.steps).filter(
    (step) => !('steps' in step || isFault(step) || step.type === 'wait'),
  );
  return scripted.flatMap(({ id, type, name }) => {
    const title = `${type} (${name ?? id}) had no effect`;
    const byRun = passed
      .map(({ steps }) => steps.filter(({ stepId }) => stepId === id))
      .filter(({ length }) => length > 0);
    // A single run can be a replay, which leaves steps out.
    if (byRun.length === 0)
      return runs.length > 1 && passed.length === runs.length ? `${title}: no seed drew it` : [];
    const missed = byRun.filter((draws) => draws.every(({ noEffect }) => noEffect));
    const first = missed[0]?.[0];
    if (!first) return [];
    if (missed.length === byRun.length) return `${title}: ${first.noEffect}`;
    // A `random` group is meant to draw steps in orders that do not fit.
    return first.id === id ? `${title} in ${missed.length} of ${byRun.length} seeds: ${first.noEffect}` : [];
  });
}

/** One warning for each fault that has hit, but has found fewer targets than its `count`. */
export function shortfallWarnings({ steps }: Scenario, results: readonly StepResult[]): string[] {
  return flattenSteps(steps).flatMap((step) => {
    if (!isFault(step) || !('target' in step) || typeof step.count !== 'number') return [];
    const { type, id, count } = step;
    const short = results.find(
      ({ stepId, hits, spans }) => stepId === id && hits > 0 && spans.length < count,
    );
    return short ? `${type} (${id}) found only ${short.spans.length} of its ${count} targets` : [];
  });
}
