// Finds the problems of a user's actor that no condition shows: a missing replica, an overdue timer and dead letters.
import { firstDeadLetter, isUnserved } from '../../client/failures.ts';
import type { Client } from '../../client/index.ts';
import type { ActorInspection } from '../../messaging/inspection.ts';
import { humanDuration } from '../../schemas/columns/age.ts';
import { failureOfDeadLetter, OVERDUE_MS, unservedFailure } from '../../schemas/custom/failures.ts';
import { stuckConditionOf } from '../../schemas/custom/stuck.ts';
import { inspectedTimerName } from '../../schemas/custom/work-names.ts';
import { conditionOf, type Problem } from '../../schemas/diagnosis/cause.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Kind } from '../../schemas/kind.ts';
import type { KubeObject } from '../../schemas/object.ts';

/** Undefined if the kind is served, or if the user may not get its objects. */
export async function unservedProblem(
  client: Client,
  kind: Kind,
  namespace = '',
): Promise<Problem | undefined> {
  const id = { plural: kind.plural, namespace: kind.namespaced ? namespace : '', name: '' };
  return (await isUnserved(client, id)) ? noHost(kind) : undefined;
}

/** Empty for an object of any other kind. */
export async function actorProblems(client: Client, kind: Kind, object: KubeObject): Promise<Problem[]> {
  if (!kind.isSelectableByState) return [];
  const { namespace = '', name } = object.metadata;
  const [inspection, letter] = await Promise.all([
    client.raw.ask('inspect', { plural: kind.plural, namespace, name }).catch(unlessRefused),
    firstDeadLetter(client, kind, { namespace, name }).catch(unlessRefused),
  ]);
  const { isUnserved, actor } = (inspection?.value ?? {}) as Partial<ActorInspection>;
  const mayWait = stuckConditionOf(object) || conditionOf(object, 'Paused');
  const nowMs = client.clock.now();
  const late = mayWait ? undefined : actor?.timers.find(({ dueMs }) => dueMs <= nowMs - OVERDUE_MS);
  const problems: Problem[] = [];
  if (letter) {
    const { cause, name: type = 'a message', message } = failureOfDeadLetter(letter);
    problems.push({ reason: 'DeadLetter', message: `${type} was not applied (cause ${cause}): ${message}` });
  }
  if (late) {
    const timer = inspectedTimerName(late.name);
    const message = `the timer "${timer}" was due ${humanDuration(nowMs - late.dueMs)} ago`;
    problems.push({ reason: 'Overdue', message });
  }
  return isUnserved ? [...problems, noHost(kind)] : problems;
}

function noHost({ kind }: Kind): Problem {
  const { reason, message } = unservedFailure(kind);
  return { reason, message };
}

function unlessRefused(error: unknown): undefined {
  if (!hasCode(error, 'FORBIDDEN', 'UNSUPPORTED')) throw error;
}
