// A behavior can let waiting messages share one commit. They are decided one after another, each on the record of the
// one before. No member of such a group is answered, and no effect starts, before the write is stored.

import { asTroupeError } from '../../../messaging/envelope.ts';
import type { Span } from '../../../messaging/telemetry/tracer.ts';
import { hasCode, type TroupeError } from '../../../schemas/errors.ts';
import type { Decision } from '../behavior.ts';
import type { CurrentRequest, GroupedRequest } from '../ledger/outcomes.ts';
import type { ActorMessage, ActorReply } from '../message.ts';
import type { ActiveActor } from './cached-record.ts';
import type { Mailbox } from './mailbox.ts';
import { storedRefusal } from './repeated-requests.ts';
import type { RequestDeduplicator } from './request-deduplicator.ts';

/** A group is decided without a pause, so this also limits how long it keeps other actors waiting. */
const MAX_MEMBERS = 128;
/** The outcomes of a group's members are stored with it, so that a retry gets its own reply. */
const MAX_OUTCOME_BYTES = 32 * 1024;

export interface Decided {
  readonly message: ActorMessage;
  readonly span: Span | undefined;
  readonly decision: Decision;
}

export type Member = Decided | (Omit<Decided, 'decision'> & { readonly refusal: TroupeError });

export interface CommitGroup {
  /** In the order of their decisions. */
  readonly members: readonly Member[];
  /** The last member that changed the record. Its record is the one to store. */
  readonly last: Decided;
  /** The outcomes of all members. */
  readonly request: CurrentRequest | undefined;
}

/** Another writer won the compare-and-set. It never leaves the activation, which loads the record and decides again. */
export class LostCommit extends Error {}

export interface GroupingActor extends ActiveActor {
  readonly mailbox: Mailbox;
  readonly requests: RequestDeduplicator;
  isExpired(message: ActorMessage): boolean;
  /** Undefined if the message needs a turn of its own. */
  decideMember(message: ActorMessage): Member | undefined;
}

/** The messages that share the commit of `first`. */
export function groupOf(actor: GroupingActor, first: Decided, mayGroup: boolean): CommitGroup {
  return mayGroup && startsGroup(actor, first)
    ? actor.cache.speculate(() => gatherGroup(actor, first))
    : { members: [first], last: first, request: actor.requests.entryFor(first.message, first.decision) };
}

function startsGroup(actor: GroupingActor, { message, decision }: Decided): boolean {
  const { groupCommit } = actor.kind.behavior;
  if (groupCommit && message.successors) return !groupCommit.endsWith(decision);
  if (!groupCommit || (actor.mailbox.depth === 0 && !actor.requests.hasParked)) return false;
  const mayStart = groupCommit.accepts(message) || groupCommit.startsWith?.(message) === true;
  return mayStart && !groupCommit.endsWith(decision);
}

/** Returns the group that starts with `first`, which changes the record. Its successors or the mailbox follow it. */
function gatherGroup(actor: GroupingActor, first: Decided): CommitGroup {
  const { mailbox, cache, requests } = actor;
  const members: Member[] = [];
  const outcomes: GroupedRequest[] = [];
  const copies: ActorMessage[] = [];
  let last = first;
  let bytes = 0;
  const successors = first.message.successors?.();
  for (
    let member: Member | undefined = first;
    member;
    member = successors ? decideSuccessor(actor, successors.next().value) : decideNext(actor, members, copies)
  ) {
    const change = 'decision' in member && member.decision.record ? member : undefined;
    const result = 'decision' in member ? member.decision : { refusal: storedRefusal(member.refusal) };
    const outcome = requests.groupedEntry(member.message, result);
    const isLast = 'decision' in member && actor.kind.behavior.groupCommit!.endsWith(member.decision);
    if (!isLast) bytes += JSON.stringify(outcome).length;
    const isFull = bytes > MAX_OUTCOME_BYTES || members.length + 1 >= MAX_MEMBERS;
    if (!change && (isLast || isFull)) break;
    if (member !== first && !successors) mailbox.shift();
    members.push(member);
    outcomes.push(outcome);
    last = change ?? last;
    if (isLast || isFull) break;
    cache.stage(change?.decision.record, outcome);
    requests.resumeParked();
  }
  if (copies.length > 0) mailbox.putBack(copies);
  const others: GroupedRequest[] = [];
  for (const [index, outcome] of outcomes.entries()) {
    if (outcome.others) others.push(...outcome.others);
    // The completion of a request replaces its entry.
    if (outcome.others?.[0]?.isCompletion && outcome.others[0].id === outcome.id) continue;
    if (members[index] !== last) others.push(outcome.others ? { ...outcome, others: undefined } : outcome);
  }
  const request = requests.entryFor(last.message, { ...last.decision, completes: undefined });
  return { members, last, request: others.length > 0 ? { ...request, others } : request };
}

/**
 * Decides on the next message, and leaves it in the mailbox. Undefined if it needs a turn of its own. A client repeats
 * a call that has waited, so the repeats of members are moved to `copies`, and do not end the group.
 */
function decideNext(
  actor: GroupingActor,
  members: readonly Member[],
  copies: ActorMessage[],
): Member | undefined {
  const { mailbox, requests } = actor;
  for (let message = mailbox.peek(); message; message = mailbox.peek()) {
    if (actor.isExpired(message) || !actor.kind.behavior.groupCommit!.accepts(message)) return undefined;
    if (!requests.isNew(message)) {
      const { id } = message;
      if (!members.some((one) => one.message.id === id && 'decision' in one && one.decision.outcome))
        return undefined;
      copies.push(mailbox.shift()!);
      continue;
    }
    if (requests.park(message)) {
      mailbox.shift();
      continue;
    }
    return actor.decideMember(message);
  }
  return undefined;
}

function decideSuccessor(actor: GroupingActor, message: ActorMessage | undefined): Decided | undefined {
  const member = message && actor.decideMember(message);
  if (!member || 'refusal' in member) return undefined;
  const { messageLog } = actor.host;
  if (!messageLog) return member;
  // It is logged only if it joins the group, since it is otherwise delivered later.
  const answer = (reply: ActorReply) => messageLog.received(actor.key, message, actor).answer(reply);
  return { ...member, message: { ...message, answer } };
}

/**
 * Handles a failed write, and returns the error for the first member. If the write was lost or too large, all members
 * are decided again. Otherwise they share its error, since it may have been stored.
 */
export function failGroup(actor: GroupingActor, { members }: CommitGroup, error: unknown): unknown {
  const others = members.slice(1);
  if (others.length > 0 && (error instanceof LostCommit || hasCode(error, 'TOO_LARGE'))) {
    if (!members[0]!.message.successors) actor.mailbox.putBack(others.map(({ message }) => message));
    return error instanceof LostCommit ? error : new LostCommit('the group is too large', { cause: error });
  }
  for (const { message, span } of others) {
    span?.fail(error);
    span?.end();
    message.answer({ ok: false, error: asTroupeError(error) });
  }
  return error;
}
