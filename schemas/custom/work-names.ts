// Turns the names that xstate and Troupe generate for events and timers into the names that the user wrote. Pure.

/** `after 5000 in open.unpaid` for `xstate.after.5000.order.open.unpaid`. */
export function timerName(deadline: string): string {
  const [, delay, state] = /^xstate\.after\.([^.]+)\.[^.]+\.?(.*)$/.exec(deadline) ?? [];
  if (delay === undefined) return deadline;
  return state ? `after ${delay} in ${state}` : `after ${delay}`;
}
