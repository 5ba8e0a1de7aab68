// What the inspection of a user's actor shows to be wrong. `why` and the dashboard both use it. Pure.
import type { ActorInspection } from '../messaging/inspection.ts';
import { humanDuration } from '../schemas/columns/age.ts';
import { EDITED, type FailureCause, OVERDUE_MS, unservedFailure } from '../schemas/custom/failures.ts';
import { inspectedTimerName } from '../schemas/custom/work-names.ts';

export interface ActorProblem {
  readonly reason: string;
  readonly message: string;
}

export interface ActorEvidence {
  readonly kind: string;
  readonly inspection: ActorInspection | undefined;
  /** From the object, for a user who may not inspect it. */
  readonly stuck?: ActorProblem;
  readonly isPaused?: boolean;
  /** The failure of one of its dead letters. */
  readonly letter?: FailureCause;
}

export function noHost(kind: string): ActorProblem {
  const { reason, message } = unservedFailure(kind);
  return { reason, message };
}

export function actorProblems(evidence: ActorEvidence, nowMs: number): ActorProblem[] {
  const { kind, inspection, letter } = evidence;
  const problems = ownProblems(evidence, nowMs);
  if (letter) {
    const { cause, name = 'a message', message } = letter;
    problems.push({ reason: 'DeadLetter', message: `${name} was not applied (cause ${cause}): ${message}` });
  }
  for (const { name, reason, message } of inspection?.refusedBy ?? [])
    problems.push({ reason, message: `the projection "${name}" has refused it: ${message}` });
  if (inspection?.isUnserved) problems.push(noHost(kind));
  return problems;
}

function ownProblems(
  { inspection, stuck = inspection?.actor?.stuck, isPaused }: ActorEvidence,
  nowMs: number,
): ActorProblem[] {
  const { quarantine, isCancelled, timers = [] } = inspection?.actor ?? {};
  if (quarantine) return [{ reason: 'Quarantined', message: `${quarantine.event}: ${quarantine.message}` }];
  if (stuck) return [{ reason: 'Stuck', message: `${stuck.reason}: ${stuck.message}` }];
  if (isCancelled) {
    const message =
      'an operator has cancelled its work, and it has stopped; "troupe actor edit" continues it';
    return [{ reason: 'Cancelled', message }];
  }
  const late = isPaused
    ? undefined
    : timers.find(({ name, dueMs }) => name !== EDITED && dueMs <= nowMs - OVERDUE_MS);
  if (!late) return [];
  // Only the wait has the event of a delayed message.
  const wait = inspection?.waits?.find(({ reason, dueMs }) => reason === 'Timer' && dueMs === late.dueMs);
  const timer = wait?.text ?? `the timer "${inspectedTimerName(late.name)}"`;
  return [{ reason: 'Overdue', message: `${timer} was due ${humanDuration(nowMs - late.dueMs)} ago` }];
}
