// Records each move of a load balancer IP from one node to another, for an Event and a condition. A move can take two
// commits, between which the address has no announcer. Pure.
import { ADDRESS_MOVED } from '../../../schemas/service/address-moves.ts';
import { timestamp } from '../../../schemas/time.ts';

const CAUSES = {
  NodeLate: 'its heartbeats were late',
  NodeUnavailable: 'it was not ready, excluded, deleted or unable to announce addresses',
  NoLocalEndpoint: 'it had no ready pod of the Service',
};

/** Why an address leaves its node. */
export type MoveReason = keyof typeof CAUSES;

interface Departure {
  readonly from: string;
  readonly reason: MoveReason;
}

export interface AddressMove extends Departure {
  readonly address: string;
  readonly to: string;
  /** In epoch milliseconds. */
  readonly at: number;
}

export interface AddressMoves {
  /** Set while the address has left a node and has no other. */
  readonly pending?: Departure;
  readonly last?: AddressMove;
}

interface Announcement {
  readonly address?: string;
  readonly node?: string;
}

interface AssignmentChange {
  readonly balanced: Announcement;
  readonly reason?: MoveReason;
  readonly at: number;
}

/** `last` is a new object only if this change completes a move. */
export function movesAfter(
  moves: AddressMoves | undefined,
  before: Announcement | undefined,
  { balanced: { address, node }, reason = 'NodeUnavailable', at }: AssignmentChange,
): AddressMoves | undefined {
  if (address === undefined || address !== before?.address) return undefined;
  if (node === before.node) return moves;
  const pending = before.node === undefined ? moves?.pending : { from: before.node, reason };
  if (node === undefined) return { ...moves, pending };
  if (pending && pending.from !== node) return { last: { ...pending, address, to: node, at } };
  return moves?.last && { last: moves.last };
}

export function moveEvent(move: AddressMove) {
  const type = move.reason === 'NodeLate' ? 'Warning' : 'Normal';
  return { type, reason: ADDRESS_MOVED, message: describeMove(move) } as const;
}

export function moveCondition(move: AddressMove) {
  const { reason, at } = move;
  const message = describeMove(move);
  return { type: ADDRESS_MOVED, status: 'True', lastTransitionTime: timestamp(at), reason, message };
}

function describeMove({ address, from, to, reason }: AddressMove): string {
  return `${address} moved to node ${to} from node ${from}, because ${CAUSES[reason]}`;
}
