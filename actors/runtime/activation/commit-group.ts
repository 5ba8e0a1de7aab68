// Group commit for a user's actor: the events that wait in its mailbox are decided one after another, and share one
// write. No member is answered, and no effect starts, before that write is stored.
//
// Only the last state of a group gets a revision. So a group ends with an event whose own state must be visible: one
// that changes the state value, emits a fact, starts an entry effect, or is answered with the object.

import { asTroupeError } from '../../../messaging/envelope.ts';
import { isRefusal } from '../../../messaging/outcome.ts';
import type { Span } from '../../../messaging/telemetry/tracer.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { Decision } from '../../machines/decisions/decide.ts';
import { eventsDueBefore } from '../../machines/decisions/decide-durable.ts';
import { LOCAL } from '../../machines/xstate/protocol.ts';
import { decideOnCached } from '../../resources/as-resource.ts';
import type { CurrentRequest, GroupedRequest } from '../ledger/outcomes.ts';
import { streamStamp } from '../ledger/stream-marks.ts';
import { LostCommit } from '../messages/retry-errors.ts';
import type { ActivationHost, ActiveActor, ActorKind } from './activation-host.ts';
import type { CachedRecord } from './cached-record.ts';
import type { Fences } from './fences.ts';
import { type ActorMessage, isUserEvent, type Mailbox } from './mailbox.ts';
import { awaitsOutcome, type RequestDeduplicator } from './request-deduplicator.ts';

/** A group is decided without a pause, so this also limits how long it keeps other actors waiting. */
const MAX_MEMBERS = 128;
/** The outcomes of a group's members are stored with it, so that a retry gets its own reply. */
const MAX_OUTCOME_BYTES = 32 * 1024;

export interface Decided {
  readonly message: ActorMessage;
  readonly span: Span | undefined;
  readonly decision: Decision;
}

interface Refused extends Omit<Decided, 'decision'> {
  readonly refusal: TroupeError;
}

export type Member = Decided | Refused;

export interface CommitGroup {
  /** In the order of their decisions. */
  readonly members: readonly Member[];
  /** The last member that changed the record. Its record is the one to store. */
  readonly last: Decided;
  /** The outcomes of all members. */
  readonly request: CurrentRequest | undefined;
}

export interface GroupContext {
  readonly actor: ActiveActor & { startSpan(message: ActorMessage): Span | undefined };
  readonly kind: ActorKind;
  readonly host: ActivationHost;
  readonly mailbox: Mailbox;
  readonly cache: CachedRecord;
  readonly requests: RequestDeduplicator;
  readonly fences: Fences;
}

/** Returns the group that starts with `first`, which changes the record. Removes the other members from the mailbox. */
export function gatherGroup(first: Decided, context: GroupContext): CommitGroup {
  const { actor, mailbox, cache, requests } = context;
  const mayGrow = actor.definition.isHosted && (mailbox.depth > 0 || requests.hasParked);
  return mayGrow && isGroupable(first.message) && !endsGroup(first.decision)
    ? cache.speculate(() => extend(first, context))
    : groupOfOne(first, requests);
}

export function groupOfOne(only: Decided, requests: RequestDeduplicator): CommitGroup {
  return { members: [only], last: only, request: requests.entryFor(only.message, only.decision) };
}

/**
 * Handles a failed write, and returns the error for the first member. If the write was lost or too large, all members
 * are decided again. Otherwise they share its error, since it may have been stored.
 */
export function failGroup({ members }: CommitGroup, mailbox: Mailbox, error: unknown): unknown {
  const others = members.slice(1);
  if (others.length > 0 && (error instanceof LostCommit || hasCode(error, 'TOO_LARGE'))) {
    mailbox.putBack(others.map(({ message }) => message));
    return error instanceof LostCommit ? error : new LostCommit('the group is too large', { cause: error });
  }
  for (const { message, span } of others) {
    span?.fail(error);
    span?.end();
    message.answer({ ok: false, error: asTroupeError(error) });
  }
  return error;
}

function extend(first: Decided, context: GroupContext): CommitGroup {
  const { mailbox, cache, requests } = context;
  const members: Member[] = [];
  const outcomes: GroupedRequest[] = [];
  let last = first;
  let bytes = 0;
  for (let member: Member | undefined = first; member; member = decideNext(context)) {
    const change = 'decision' in member && member.decision.record ? member : undefined;
    const outcome =
      'decision' in member
        ? requests.groupedEntry(member.message, member.decision)
        : { id: member.message.id, ...requests.refusalEntry(member.message, member.refusal) };
    const isLast = 'decision' in member && endsGroup(member.decision);
    if (!isLast) bytes += JSON.stringify(outcome).length;
    const isFull = bytes > MAX_OUTCOME_BYTES || members.length + 1 >= MAX_MEMBERS;
    if (!change && (isLast || isFull)) break;
    if (member !== first) mailbox.shift();
    members.push(member);
    outcomes.push(outcome);
    last = change ?? last;
    if (isLast || isFull) break;
    cache.stage(change?.decision.record, outcome);
    requests.resumeParked();
  }
  const others = outcomes.filter((_, index) => members[index] !== last);
  const request = requests.entryFor(last.message, last.decision);
  return { members, last, request: others.length > 0 ? { ...request, others } : request };
}

/** Decides on the next message, and leaves it in the mailbox. Undefined if it needs a turn of its own. */
function decideNext({
  actor,
  kind,
  host,
  mailbox,
  cache,
  requests,
  fences,
}: GroupContext): Member | undefined {
  const { clock } = host.world;
  for (let message = mailbox.peek(); message; message = mailbox.peek()) {
    const isExpired = message.untilMs !== undefined && message.untilMs < clock.monotonic();
    if (isExpired || !isGroupable(message) || !requests.isNew(message)) return undefined;
    if (requests.park(message)) {
      mailbox.shift();
      continue;
    }
    for (const _ of eventsDueBefore(message, cache, actor.definition, clock)) return undefined;
    const span = actor.startSpan(message);
    try {
      fences.check(message, cache.current?.record);
      // An event to an actor that exists needs no admission, so its decision is synchronous.
      return { message, span, decision: decideOnCached(actor, kind, cache, host, message) as Decision };
    } catch (error) {
      // A step is pure, so any other error recurs in the message's own turn, which handles it.
      return error instanceof TroupeError && isRefusal(error) ? { message, span, refusal: error } : undefined;
    }
  }
  return undefined;
}

function isGroupable(message: ActorMessage): boolean {
  return (
    isUserEvent(message) && awaitsOutcome(message) && message.identity !== 'effect' && !streamStamp(message)
  );
}

function endsGroup({ record, object, fact, effects }: Decision): boolean {
  return (
    object !== undefined ||
    fact !== undefined ||
    record?.object.metadata.deletionTimestamp !== undefined ||
    effects.some(({ type }) => type !== LOCAL)
  );
}
