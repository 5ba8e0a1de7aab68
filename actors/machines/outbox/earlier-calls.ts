// Matches the sends of a run with the calls of its earlier runs, since a deploy can turn a `call` into a `send`. The
// reverse needs no match: a send leaves only with the result, after which there is no further run. Pure.
import type { ActorId } from '../../../messaging/identity.ts';
import { fromStatus, TroupeError } from '../../../schemas/errors.ts';
import type { EventMessage } from '../../runtime/index.ts';
import type { HandlerSend } from '../record/stored-call.ts';
import { type CallLogs, withoutPacks } from '../record/stored-calls.ts';
import { describeActor } from './call-cycles.ts';
import { callName } from './calls.ts';
import { stemOf } from './handler-calls.ts';
import { eventMessage } from './targets.ts';

export interface EarlierCalls {
  readonly logs: CallLogs;
  /** The names of the calls that this run has made itself. It gets those that a send replaces. */
  readonly made?: Set<string>;
  /** Gets the error for a send that may or may not repeat a call. Default: it is thrown. */
  readonly onAmbiguous?: (error: TroupeError) => void;
}

/** Each earlier call replaces at most one equal send without a delay. Errors: `CONFLICT`. */
export function withoutEarlierCalls(
  sends: readonly HandlerSend[],
  sender: ActorId,
  earlier: EarlierCalls,
): readonly HandlerSend[] {
  const names = unrepeatedNames(earlier);
  if (names.size === 0) return sends;
  const kept = new Map<HandlerSend, EventMessage>();
  for (const send of sends) {
    const message = eventMessage(send.to, send.event, sender);
    // The call of a handler has this field, and that of a machine does not.
    const stem = [message, { ...message, event: { ...message.event, call: 0 } }]
      .map((one) => stemOf(one, undefined))
      .find((one) => names.get(one)?.length);
    const replaced = stem && !send.delayMs && names.get(stem)!.pop();
    if (replaced) earlier.made?.add(replaced);
    else kept.set(send, message);
  }
  const left = [...names.keys()].filter((stem) => names.get(stem)!.length > 0);
  // The name of a call with a key does not show its receiver or its method.
  const hasKey = left.some((stem) => stem.endsWith('.'));
  const groups = new Set(left.map((stem) => stem.split('.')[0]));
  const ambiguous = [...kept.values()].find((message) => hasKey || groups.has(callName(message)));
  if (ambiguous) {
    if (!earlier.onAmbiguous) throw mayRepeat(ambiguous);
    earlier.onAmbiguous(mayRepeat(ambiguous));
  }
  return [...kept.keys()];
}

/** By stem, the calls that are applied or under way, and that this run has not made. */
function unrepeatedNames({ logs, made }: EarlierCalls): Map<string, string[]> {
  const names = new Map<string, string[]>();
  for (const [name, { count, results, skipped }] of Object.entries(withoutPacks(logs))) {
    const refusal = results?.[0]?.refusal;
    if (made?.has(name) || count === 0 || skipped || (refusal && !fromStatus(refusal).details.applied))
      continue;
    const stem = name.slice(0, name.lastIndexOf('.'));
    if (!names.has(stem)) names.set(stem, []);
    names.get(stem)!.push(name);
  }
  return names;
}

function mayRepeat({ to, event }: EventMessage): TroupeError {
  const text =
    `the send of "${event.type}" to ${describeActor(to)} may repeat a call of an earlier run, from which it differs ` +
    'in its input, key or delay; keep that call in a handler until its runs have ended';
  return new TroupeError('CONFLICT', text);
}
