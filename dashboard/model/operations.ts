// What a bulk operation has achieved. A `retry` has succeeded once it has started each actor's work again, so only the
// failures that are found after it tell whether that helped.
import { counted } from '../../schemas/custom/failure-text.ts';
import type { FailureReport, Health, OperationRow } from './protocol.ts';

export interface OperationOutcome {
  readonly tone: Health | 'action';
  readonly title: string;
  readonly detail?: string;
}

const TONES = {
  Selecting: 'action',
  Running: 'action',
  Succeeded: 'good',
  Failed: 'bad',
  Cancelled: 'idle',
} as const;
/** The times of an operation have whole seconds. */
const ROUNDING_MS = 1_000;

export function operationOutcome(operation: OperationRow, report: FailureReport): OperationOutcome {
  const { verb, phase, kind, cause, startMs, endMs = Number.POSITIVE_INFINITY } = operation;
  if (verb !== 'retry' || phase !== 'Succeeded') return { tone: TONES[phase], title: phase };
  if (report.atMs < endMs + ROUNDING_MS) return { tone: 'action', title: 'Retried' };
  const ofKind = report.failures.filter((one) => one.kind === kind);
  const actorsOf = (all: typeof ofKind) => all.reduce((sum, { actors }) => sum + actors, 0);
  const recent = ofKind.filter((one) => Date.parse(one.lastSeen ?? '') >= startMs);
  const have = (count: number) => `${counted(count, 'actor')} ${count === 1 ? 'has' : 'have'}`;
  if (cause === undefined && recent.length > 0)
    return {
      tone: 'bad',
      title: 'Failed again',
      detail: `${have(actorsOf(recent))} work that has failed since.`,
    };
  const same = actorsOf(ofKind.filter((one) => one.cause === cause));
  const other = actorsOf(recent.filter((one) => one.cause !== cause));
  const detail = [
    same > 0 && `${have(same)} this cause now.`,
    other > 0 && `Since the retry, work has failed with another cause, which ${have(other)}.`,
  ]
    .filter(Boolean)
    .join(' ');
  if (same > 0) return { tone: 'bad', title: 'Failed again', detail };
  if (other > 0) return { tone: 'warn', title: 'Retried', detail };
  return { tone: 'good', title: 'Retried', detail: 'No work has failed again so far.' };
}
