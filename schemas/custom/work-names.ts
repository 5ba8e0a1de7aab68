// Turns the names that xstate and Troupe generate for events and timers into the names that the user wrote. Pure.

const OWN_TIMERS: Readonly<Record<string, string>> = {
  'troupe.expire.idle': 'expiry when idle',
  'troupe.expire.final': 'expiry when final',
  'xstate.after.backOff.troupe.retry.waiting': 'next attempt',
  'xstate.after.timeout.troupe.retry.running': 'timeout of the attempt',
};

/** The ID of a deadline whose event is stored beside it. */
export const NUMBERED_TIMER = /^xstate\.timer\./;

/** `after 5 s in open.unpaid` for `xstate.after.5000.order.open.unpaid`. Any other name is kept. */
export function workName(name: string): string {
  const own = Object.keys(OWN_TIMERS).find((one) => name.includes(one));
  if (own) return OWN_TIMERS[own]!;
  if (NUMBERED_TIMER.test(name)) return 'timer';
  if (name.startsWith('troupe.schedule.')) return `schedule ${name.slice('troupe.schedule.'.length)}`;
  // xstate's ID for an `invoke` without one is `0.machine.state`.
  const [, result, id] = /^xstate\.(done|error)\.actor\.(?:\d+\.[^.]*\.)?(.*)$/.exec(name) ?? [];
  if (result) return `${id} ${result === 'done' ? 'done' : 'failed'}`;
  const [, delay, state] = /^xstate\.after\.([^.]+)\.[^.]+\.?(.*)$/.exec(name) ?? [];
  if (delay === undefined) return name;
  return `after ${/^\d+$/.test(delay) ? `${Number(delay) / 1_000} s` : delay}${state && ` in ${state}`}`;
}

/** The text of a failed step starts with the type of its event. */
export function readableError(message: string): string {
  return message.replace(/(?<=^(?:\w+: )?)(?:xstate|troupe)\.\S+(?=: )/, workName);
}

/** The same as {@link workName} for a timer of an inspection, which lacks the prefix `xstate.after.`. */
export function inspectedTimerName(name: string): string {
  const isAfter = !/^(troupe|kernel|xstate)\./.test(name) && name.split('.').length > 2;
  return workName(isAfter ? `xstate.after.${name}` : name);
}

/** The event of an operator's repair. */
export const OPERATION = /^actor\.(pause|resume|edit|retry|cancel|erase|forcedelete)$/;
/** Troupe's own events that an operator should see. */
const OWN_EVENTS = new Map([
  ['kernel.stuck', 'marked as stuck'],
  ['kernel.unstuck', 'no longer stuck'],
  ['kernel.upgrade', 'upgrade'],
  ['troupe.queued', 'attempt waits for its turn'],
  ['troupe.started', 'attempt started'],
]);

/** The name of a message in the user's terms. `work` is the user's name of the invocation that it is from. */
export function messageLabel(type: string, work?: string): string {
  if (work && /^xstate\.(done|error)\./.test(type))
    return `${work} ${type.includes('.done.') ? 'done' : 'failed'}`;
  if (work && NUMBERED_TIMER.test(type)) return work;
  const [, report, id] = /^xstate\.(snapshot|restart)\.(?:\d+\.[^.]*\.)?(.*)/.exec(type) ?? [];
  if (report) return `${report} of ${id}`;
  const own = OPERATION.exec(type)?.[1];
  return own ?? OWN_EVENTS.get(type) ?? workName(type.replace(/^xstate\.event\./, ''));
}
