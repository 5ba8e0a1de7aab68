// The members of an actor whose kind has `presence`, and the messages that change them. Pure.
import type { ActorMessage, ActorRecord } from '../../runtime/index.ts';

/** The types of the events that tell an actor of its members. */
export interface PresenceEvents<Type extends string = string> {
  /** Sent when a caller starts to follow the actor. */
  readonly joined: Type;
  /** Sent when that caller's last stream has ended. */
  readonly left: Type;
}

export interface MemberChange {
  readonly type: keyof PresenceEvents;
  readonly caller: string;
  /** Undefined if the change may create the actor. */
  readonly uid: string | undefined;
}

/** The option with a {@link MemberChange}. It is a symbol, so no message from the bus has it. */
export const MEMBER_CHANGE = Symbol('memberChange');

export function memberChangeOf({ options }: ActorMessage): MemberChange | undefined {
  return (options as { [MEMBER_CHANGE]?: MemberChange } | undefined)?.[MEMBER_CHANGE];
}

export function isPresenceEvent(
  { presence }: { readonly presence?: PresenceEvents | undefined },
  type: unknown,
): boolean {
  return presence !== undefined && (type === presence.joined || type === presence.left);
}

/** Undefined if there are none. */
export function membersOf(record: ActorRecord | undefined): readonly string[] | undefined {
  return record?.actor.outgoing?.members;
}
