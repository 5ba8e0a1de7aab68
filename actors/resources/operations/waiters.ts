// The callers that wait for a state of one activation. Each is held until a commit ends its wait, or for `HOLD_MS`.
// The reply to an ask with a request ID is remembered, so that a repeat gets it after its commit has left the history.

import { asTroupeError, HEADER, type Reply } from '../../../messaging/envelope.ts';
import type { Entry } from '../../../messaging/ports.ts';
import { HOLD_MS, PENDING, type WaitRequest } from '../../../messaging/state-wait.ts';
import { rememberedCallers } from '../../../migrations/records/outcomes.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import {
  callerOf,
  checkUntil,
  type DurableOwner,
  isOutdated,
  isSendPending,
  messageOf,
  reachableStates,
  reachedIn,
  replyToCallWait,
  replyToWait,
} from '../../machines/index.ts';
import {
  type ActorMessage,
  type ActorReply,
  actorMovedError,
  digestOfJson,
  HeldMessages,
  inNewestVersion,
  type LoadedRecord,
  recordIn,
  upgradable,
} from '../../runtime/index.ts';
import { presentRecord } from '../definition/stored-objects.ts';
import { RecentVisits } from './recent-visits.ts';

const LIMITS = { messages: 10_000 };

/** A message whose event is a checked {@link WaitRequest}. */
type Waiter = ActorMessage & { readonly event: { readonly wait: WaitRequest } };

export class Waiters {
  private readonly owner: DurableOwner;
  private readonly held: HeldMessages<Waiter>;
  private current: LoadedRecord | undefined;
  private recent: RecentVisits | undefined;
  /** These two belong to `current`, and all waiters share them. */
  private reachable: ReadonlySet<string> | undefined;
  private versions: Promise<LoadedRecord[]> | undefined;

  constructor(owner: DurableOwner) {
    this.owner = owner;
    const onTimeout = (waiter: Waiter) => this.answer(waiter, () => this.pending());
    this.held = new HeldMessages({ clock: owner.host.world.clock, limits: LIMITS, onTimeout });
    this.observe(owner.actor.current);
  }

  add(message: ActorMessage): void {
    const waiter = message as Waiter;
    if (!this.held.hasRoomFor(waiter)) {
      const text = `${this.held.size} callers wait for "${this.owner.actor.key}" already`;
      waiter.answer({ ok: false, error: new TroupeError('TOO_MANY_REQUESTS', text) });
      return;
    }
    this.held.hold(waiter, undefined, HOLD_MS);
    this.check(waiter);
  }

  /** Called with each record that is loaded or committed. */
  observe(current: LoadedRecord | undefined): void {
    const before = this.current?.record;
    const isSameActor = before?.object.metadata.uid === current?.record.object.metadata.uid;
    if (!isSameActor || !before?.actor.visits) this.recent = undefined;
    if (current?.record.actor.visits) {
      this.recent ??= new RecentVisits();
      this.recent.add(current, isSameActor ? before : undefined);
    }
    this.current = current;
    this.reachable = undefined;
    this.versions = undefined;
    this.held.visit((waiter) => this.check(waiter));
  }

  close(): void {
    const moved = (): ActorReply => ({ ok: false, error: actorMovedError(this.owner.actor.key) });
    this.held.visit((waiter) => this.answer(waiter, moved));
  }

  private check(waiter: Waiter): void {
    const { current } = this;
    const { wait } = waiter.event;
    const { sendId } = wait.ticket;
    if (sendId && isSendPending(current?.record, sendId)) return;
    const reached = current && reachedIn(current.record, wait.ticket);
    const revision = reached && this.recent?.revisionOf(wait.ticket, current.record);
    // The actor can be in the state again, or still, long after the visit that answered the first attempt.
    const isNow = reached === 'now' && !(wait.ticket.body && hasLaterVisit(current!, wait));
    const isGone = current?.record.object.metadata.uid !== wait.ticket.uid;
    if (this.owner.definition.handlers && (reached || isGone || sendId || wait.ticket.result)) {
      const rebuild = async () =>
        reached || !isGone
          ? this.replyAt((await this.visit(wait)) ?? current!, waiter)
          : this.afterDeletion(waiter);
      this.answer(waiter, () => replyToCallWait(this.owner.actor, wait, rebuild));
    } else if (revision && revision !== current.revision)
      this.answerLate(waiter, async () => this.replyAt((await this.versionAt(revision)) ?? current, waiter));
    else if (revision || isNow) this.answer(waiter, () => this.replyAt(current!, waiter));
    else if (reached)
      this.answerLate(waiter, async () => this.replyAt((await this.visit(wait)) ?? current, waiter));
    else if (isGone) this.answerLate(waiter, () => this.afterDeletion(waiter));
    else if (!this.mayReach(current, wait)) {
      const { value, machine } = current.record.actor;
      const until = Object.keys(wait.ticket.visits);
      const error = machine?.status === 'error' ? `has failed (${messageOf(machine.error)})` : 'is';
      this.answer(waiter, () => {
        // A deploy may have renamed the state, so the actor can still be on its way.
        checkUntil(this.owner.definition, { until }, false);
        return this.unreachable(wait, `it ${error} in ${JSON.stringify(value)}`, value);
      });
    }
  }

  /** For a wait that ended before the current commit, and so may have been answered before. */
  private answerLate(waiter: Waiter, rebuild: () => Promise<ActorReply>): void {
    const { wait } = waiter.event;
    const remembered = async () => {
      const { actor } = this.owner;
      for (const caller of rememberedCallers(callerOf(waiter))) {
        const reply = await actor.outcomeOf(...nameOf(wait, caller));
        if (reply) return reply.ok ? reply : rebuild();
      }
      return rebuild();
    };
    this.answer(waiter, wait.ticket.body ? remembered : rebuild);
  }

  private answer(waiter: Waiter, reply: () => ActorReply | Promise<ActorReply>): void {
    this.held.take(waiter);
    new Promise<ActorReply>((resolve) => resolve(reply())).then(waiter.answer, (error: unknown) =>
      waiter.answer({ ok: false, error: asTroupeError(error) }),
    );
  }

  /** Only the release that stored the record knows what can follow it. */
  private mayReach({ record }: LoadedRecord, { ticket }: WaitRequest): boolean {
    if (isOutdated(record, this.owner.definition)) return true;
    this.reachable ??= reachableStates(this.owner.definition, record);
    return Object.keys(ticket.visits).some((path) => this.reachable!.has(path));
  }

  private async versionAt(revision: number): Promise<LoadedRecord | undefined> {
    const entry = await this.owner.host.bucket.getRevision(this.owner.actor.key, revision);
    return entry && this.versionIn(entry);
  }

  private async versionIn(entry: Entry): Promise<LoadedRecord | undefined> {
    const { definition, actor, host } = this.owner;
    const record = await upgradable(host.bucket, actor.key, recordIn(entry), definition);
    return record && { record: inNewestVersion(record, definition, actor.key), revision: entry.revision };
  }

  /** The oldest retained version in which the wait had ended. */
  private async visit({ ticket }: WaitRequest): Promise<LoadedRecord | undefined> {
    const { key } = this.owner.actor;
    this.versions ??= this.owner.host.bucket
      .history(key)
      .then((entries) => Promise.all(entries.map((entry) => this.versionIn(entry))))
      .then((all) => all.flatMap((version) => version ?? []));
    const { versions } = this;
    try {
      const own = (await versions).filter(({ record }) => record.object.metadata.uid === ticket.uid);
      // The commit of the ask counts its states, so the versions before the first that does precede the ask.
      const first = own.findIndex(({ record }) =>
        Object.keys(ticket.visits).every((path) => record.actor.visits?.[path]),
      );
      return own.find(({ record }, at) => at >= first && reachedIn(record, ticket));
    } finally {
      if (this.versions === versions) this.versions = undefined;
    }
  }

  /** A former owner may have missed the creation of the actor, so a quorum must confirm that it is gone. */
  private async afterDeletion(waiter: Waiter): Promise<ActorReply> {
    const { wait } = waiter.event;
    const entry = await this.owner.host.bucket.get(this.owner.actor.key, { confirmed: true });
    if (entry && recordIn(entry)?.object.metadata.uid === wait.ticket.uid)
      throw actorMovedError(this.owner.actor.key);
    const visit = await this.visit(wait);
    return visit ? this.replyAt(visit, waiter) : this.unreachable(wait, 'it was deleted');
  }

  private replyAt({ record, revision }: LoadedRecord, waiter: Waiter): ActorReply {
    const { wait } = waiter.event;
    const declared = replyToWait(this.owner.definition, wait, record, callerOf(waiter));
    const value = declared ?? presentRecord(record, revision);
    if (wait.ticket.body)
      this.owner.actor.remember(...nameOf(wait, callerOf(waiter)), {
        value,
        revision: declared ? undefined : revision,
        term: wait.ticket.isIdGenerated ? 'brief' : 'lasting',
      });
    return { ok: true, value, headers: declared ? undefined : { [HEADER.revision]: `${revision}` } };
  }

  private pending(): ActorReply {
    const value: Reply = { kind: 'Reply', value: this.current?.record.actor.value };
    return { ok: true, value, headers: { [HEADER.result]: PENDING } };
  }

  private unreachable({ ticket, event }: WaitRequest, why: string, state?: unknown): ActorReply {
    const states = Object.keys(ticket.visits).map((path) => JSON.stringify(path));
    const name = `${this.owner.definition.kind.kind} "${this.owner.actor.id.name}"`;
    const taken = this.owner.definition.handlers ? 'accepted' : 'applied';
    const text = `"${event.type}" was ${taken}, but ${name} can no longer reach ${states.join(' or ')}: ${why}`;
    return { ok: false, error: new TroupeError('UNREACHABLE', text, { details: { applied: true, state } }) };
  }
}

/** It covers all that the reply is computed from, so a made-up ticket cannot replace the reply to another. */
function nameOf({ ticket, event }: WaitRequest, caller?: string): [name: string, type: string] {
  return [`\nwait ${digestOfJson(caller ? [ticket, caller] : ticket)}`, (ticket.event ?? event).type];
}

function hasLaterVisit({ record }: LoadedRecord, { ticket }: WaitRequest): boolean {
  return Object.entries(ticket.visits).some(
    ([path, visit]) => (record.actor.visits?.[path]?.count ?? 0) > visit,
  );
}
