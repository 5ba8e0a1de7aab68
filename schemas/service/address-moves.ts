// Reads the moves of a Service's load balancer IP from its Events and its condition. Pure.
import { lastSeen } from '../columns/events.ts';
import { findCondition } from '../conditions.ts';
import type { Event } from '../event.ts';
import type { Service } from './kind.ts';

/** The type of the condition that says whether the Service has an address from the built-in load balancer. */
export const ASSIGNED = 'LoadBalancerAssigned';
/** The reason of each move's Event, and the type of the condition that keeps the last move. */
export const ADDRESS_MOVED = 'AddressMoved';

export interface ShownMove {
  /** The time of the last of `count` equal moves. */
  readonly at: string;
  readonly count: number;
  readonly message: string;
}

/** Oldest first. Events expire and can be dropped, so the last move comes from the condition if they lack it. */
export function addressMovesOf({ metadata, status }: Service, events: readonly Event[]): ShownMove[] {
  const moves = events
    .filter(({ reason, involvedObject }) => reason === ADDRESS_MOVED && involvedObject?.uid === metadata.uid)
    .map((event) => ({ at: lastSeen(event) ?? '', count: event.count ?? 1, message: event.message ?? '' }))
    .sort((left, right) => Date.parse(left.at) - Date.parse(right.at));
  const { message, lastTransitionTime } = findCondition(status?.conditions, ADDRESS_MOVED) ?? {};
  if (!message || moves.some((move) => move.message === message)) return moves;
  return [...moves, { at: lastTransitionTime ?? '', count: 1, message }];
}
