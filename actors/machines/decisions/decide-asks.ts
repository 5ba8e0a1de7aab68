// Lets the event and the reply of an `askActor` share the commits of its machine's steps. Pure.
//
// The event is stored by the step that starts the invocation, and the reply is the event of a step in the commit that
// records its delivery. The invocation still runs, and finds its call stored, as it does after a crash. So whatever is
// left out here, such as a refusal, a timeout or a full outbox, takes that longer way.

import { withValues } from '../../../schemas/custom/tagged-values.ts';
import { type ActorRecord, type Decision, type Ref, UPGRADE } from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import type { NewCall } from '../definition/outbox-protocol.ts';
import { callName } from '../outbox/calls.ts';
import { type Applied, applyProgress, recordLimitsOn } from '../outbox/progress.ts';
import { invocationOfRun, runOfInvocation } from '../outbox/runs.ts';
import { eventMessage } from '../outbox/targets.ts';
import { invocationsOf, outboxOf, withOutbox } from '../record/stored-machine.ts';
import { checkMessageFits } from '../record/stored-outbox.ts';
import { ASKING_LOGIC, ATTEMPT } from '../xstate/invoke-identity.ts';
import { fromJson } from '../xstate/json.ts';
import { REPORT, type ReportEvent } from '../xstate/protocol.ts';
import type { DurableTurn } from './turn.ts';

/** Adds the events of the `askActor` invocations that the decision starts to its outbox. */
export function withAsks(decision: Decision, turn: DurableTurn): Decision {
  const { record, remove, effects } = decision;
  const { message, before, definition, host } = turn;
  if (!record?.actor.machine?.actors || remove || outboxOf(record)?.isDeleted) return decision;
  if (definition.handlers || turn.memory.heldCalls) return decision;
  // An upgrade can give an invocation that has run before a new ref.
  if (message.event.type === UPGRADE) return decision;
  // An invocation with a limit waits for its permit, and the calls of an entry effect come first.
  const { total, actors } = definition.invocations;
  if (total !== undefined || actors.size > 0) return decision;
  if (effects.some(({ type }) => definition.stepper.charts.effects.has(type))) return decision;
  const calls: NewCall[] = [];
  for (const ref of invocationsOf(record.actor.machine)) {
    if (before?.actor.machine?.actors?.[ref]) continue;
    const call = callOfAsk(record, ref, turn);
    // Any other invocation may make calls too, which later ones must not overtake.
    if (!call) break;
    calls.push(call);
  }
  if (calls.length === 0) return decision;
  const { outbox } = applyProgress(record, { updates: [], calls, ...recordLimitsOn(host) });
  return outbox ? { ...decision, record: withOutbox(record, outbox) } : decision;
}

/** Undefined also if the input is invalid, which the invocation reports. */
function callOfAsk(record: ActorRecord, ref: Ref, { definition, actor }: DurableTurn): NewCall | undefined {
  const check = checkOf(record, ref, definition);
  if (!check) return undefined;
  try {
    const { input, cause } = record.actor.machine!.actors![ref]!;
    const { to, event } = check(fromJson(input, refuseActor));
    const given = eventMessage(to, event, actor.id);
    const call = { run: runOfInvocation(ref), name: callName(given), index: 0 };
    const message = {
      ...given,
      wants: 'reply',
      traceparent: record.actor.traces?.[ref],
      call,
      cause,
    } as const;
    checkMessageFits(message);
    return { message, isResumed: true };
  } catch {
    return undefined;
  }
}

function refuseActor(): never {
  throw new Error('only a running invocation can refer to an actor');
}

/** The result of an answered call, if that is a running `askActor`. `id` identifies its report. */
export function resultOfAsk(
  record: ActorRecord,
  { call, value }: NonNullable<Applied['answered']>,
  definition: DurableDefinition,
  id: string,
): ReportEvent | undefined {
  const from = invocationOfRun(call.run);
  if (from === undefined || !checkOf(record, from, definition)) return undefined;
  const type = `xstate.done.actor.${record.actor.machine!.actors![from]!.id}`;
  return {
    type,
    [REPORT]: { type: 'done', from, value: withValues(value), id },
  };
}

/** Undefined unless the ref is a running `askActor` with a run of its own, which an attempt of `withRetry` lacks. */
function checkOf({ actor: { machine } }: ActorRecord, ref: Ref, { stepper }: DurableDefinition) {
  const child = machine?.actors?.[ref];
  const logic = child?.isInvocation && child.id !== ATTEMPT && stepper.charts.logicOf(machine, ref);
  return logic ? ASKING_LOGIC.get(logic) : undefined;
}
