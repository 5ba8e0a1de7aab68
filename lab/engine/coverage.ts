// Finds what a run of a scenario has not tested, apart from its single steps.
import { flattenSteps, type Scenario } from '../scenarios/scenario.ts';
import type { RunProblem, RunResult } from './result.ts';
import { endsWithExec } from './unchecked.ts';
import type { Invariant } from './user-invariants.ts';

const PASSIVE_STEPS = ['serial', 'parallel', 'random', 'wait', 'settle'];

const gap = (type: string, message: string, name: string = type): RunProblem => ({ type, name, message });

export function coverageGaps(
  { scenario, invariants = [] }: { readonly scenario: Scenario; readonly invariants?: readonly Invariant[] },
  { steps, timeline }: Pick<RunResult, 'steps' | 'timeline'>,
): RunProblem[] {
  const gaps: RunProblem[] = [];
  const disturbs =
    flattenSteps(scenario.steps).some(({ type }) => !PASSIVE_STEPS.includes(type)) ||
    scenario.images.some(({ usage, crashAfterMs }) => usage || crashAfterMs !== undefined);
  if (!disturbs)
    gaps.push(
      gap('no-fault', 'the scenario has no fault and no action. Add one to spec.faults or spec.steps'),
    );
  if (scenario.invariants.length + invariants.length === 0 && !endsWithExec(steps))
    gaps.push(
      gap('no-check', 'nothing was checked after the last fault. Remove "invariants: []", or add one'),
    );
  for (const { service, spans } of timeline.services) {
    const message = `Service ${service} was never available. Check its selector, its ports and its pods`;
    if (!spans.some(({ available }) => available))
      gaps.push(gap('never-available', message, `never-available:${service}`));
  }
  return gaps;
}
