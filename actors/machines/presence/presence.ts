// Tells the actors of one kind on this replica who has joined and who has left (docs/decisions/0095-presence.md).
//
// A follower has an open stream. A member is a caller of whom the machine knows that it follows: the commit of `joined`
// adds it to the record, and that of `left` removes it. This compares the two, and sends the actor the differences. No
// change is queued, so after a crash, a restore or a failed step, the next comparison finds what is still to do.
import { backgroundOf } from '../../../messaging/background-clock.ts';
import { decode } from '../../../messaging/envelope.ts';
import { type ActorId, idOfKey } from '../../../messaging/identity.ts';
import type { Message } from '../../../messaging/ports.ts';
import { ALL_REPORTERS, PRESENCE_LIMITS, type PresenceReport } from '../../../messaging/presence.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { hasCode, orElse, type TroupeError } from '../../../schemas/errors.ts';
import { type ActorRecord, type ActorReply, WAKE } from '../../runtime/index.ts';
import type { DurableDefinition, MachineHost } from '../definition/definition.ts';
import { isDeferral } from '../record/stored-deferred.ts';
import { MEMBER_CHANGE, type MemberChange, membersOf } from '../record/stored-members.ts';
import { bytesOf } from '../record/stored-outbox.ts';
import { FollowerTable } from './follower-table.ts';

/** As many as can share a commit. They also take at most half of the mailbox. */
const BATCH_SIZE = 128;
/** Each commit stores and shows all members, so the pause between two rounds grows with their number. */
const PAUSE = { msPerMember: 1, minMs: 20, maxMs: 2_000 };
const FIRST_RETRY_MS = 1_000;
const MAX_RETRY_MS = 60_000;

interface Attempt extends MemberChange {
  failures: number;
  /** On the monotonic clock. */
  dueAt: number;
  /** A deferred message keeps its place if it is repeated with its ID. */
  messageId?: string | undefined;
}

/** Runs until the host stops. */
export function startPresence(host: MachineHost, definition: DurableDefinition): void {
  new Presence(host, definition).start();
}

class Presence {
  readonly #host: MachineHost;
  readonly #definition: DurableDefinition;
  readonly #table: FollowerTable;
  /** The actors that are being compared, each with the end of its wait for a retry. */
  readonly #running = new Map<string, AbortController | undefined>();

  constructor(host: MachineHost, definition: DurableDefinition) {
    const { clock, trace } = host.world;
    const fields = { kind: definition.kind.kind, maxBytes: PRESENCE_LIMITS.tableBytes };
    this.#host = host;
    this.#definition = definition;
    this.#table = new FollowerTable({
      clock,
      listeningSince: () => host.listeningSince,
      onChange: (key) => this.#compare(key),
      requestList: (reporter) => this.#requestList(reporter),
      onFull: () =>
        trace.log('warn', 'the kind has too many followers, so further ones wait to join', fields),
    });
  }

  start(): void {
    const { world, subjects, stopped } = this.#host;
    const subject = subjects.presence(this.#definition.kind.plural, '*');
    const subscription = world.bus.subscribe(subject, (message) => this.#receive(message));
    const schedule = () =>
      backgroundOf(world.clock).after(PRESENCE_LIMITS.heartbeatMs, () => {
        timer = schedule();
        this.#tick();
      });
    let timer = schedule();
    stopped.addEventListener('abort', () => {
      subscription.unsubscribe();
      timer.cancel();
      this.#table.close();
      for (const wait of this.#running.values()) wait?.abort();
    });
    this.#requestList(ALL_REPORTERS);
  }

  #receive({ subject, data }: Message): void {
    const report = orElse(undefined, () => decode(data));
    if (isReport(report, this.#definition.kind.plural))
      this.#table.receive(subject.split('.').at(-1)!, report);
    else this.#host.world.trace.log('warn', 'ignoring a malformed report of followers', { subject });
  }

  #requestList(reporter: string): void {
    const { world, subjects } = this.#host;
    const subject = subjects.presenceRequest(this.#definition.kind.plural, reporter);
    // If this fails, a later heartbeat repeats it.
    orElse(undefined, () => world.bus.publish(subject, new Uint8Array()));
  }

  /** Also finds the actors that have moved here. One with members is always in memory. */
  #tick(): void {
    this.#table.tick();
    for (const key of this.#table.keys) this.#compare(key);
    for (const { key, current, settled } of this.#host.catalog.all)
      if (current ? membersOf(current.record) : !settled) this.#compare(key);
  }

  #compare(key: string): void {
    if (this.#running.has(key)) return void this.#running.get(key)?.abort();
    this.#running.set(key, undefined);
    // The rest of a report is read first.
    Promise.resolve()
      .then(() => this.#converge(key))
      .catch((error: unknown) => {
        this.#running.delete(key);
        this.#host.world.trace.log('error', 'cannot compare the members', { key, message: String(error) });
      });
  }

  async #converge(key: string): Promise<void> {
    const host = this.#host;
    const { clock, trace } = host.world;
    const id = idOfKey(key);
    let attempts: Attempt[] = [];
    let wasFull = false;
    // Not retry(): each member has its own back-off.
    while (!host.stopped.aborted && host.accepts(id)) {
      if (!host.catalog.find(key)?.cache.isLoaded)
        await new Promise((answer) => host.deliver(id, { type: WAKE }, answer));
      const activation = host.catalog.find(key);
      if (!activation?.cache.isLoaded) break;
      const record = activation.current?.record;
      attempts = this.#differences(key, record, attempts);
      if (attempts.length === 0) break;
      const nowMs = clock.monotonic();
      const members = membersOf(record) ?? [];
      const due = attempts.filter(({ dueAt }) => dueAt <= nowMs);
      const fitting = withinLimit(due, members);
      if (fitting.length < due.length && !wasFull) {
        wasFull = true;
        const fields = {
          kind: this.#definition.kind.kind,
          name: id.name,
          maxBytes: PRESENCE_LIMITS.memberBytes,
        };
        trace.log('warn', 'the actor has too many members, so further followers wait to join', fields);
      }
      if (fitting.length > 0) {
        const isBusy = await this.#send(id, fitting, Math.ceil(activation.kind.limits.mailbox / 2));
        const pauseMs = PAUSE.minMs + PAUSE.msPerMember * members.length;
        await clock.sleep(isBusy ? FIRST_RETRY_MS : Math.min(pauseMs, PAUSE.maxMs), host.stopped);
      } else {
        const wait = new AbortController();
        const waitMs = attempts.reduce(
          (least, { dueAt }) => (dueAt > nowMs ? Math.min(least, dueAt - nowMs) : least),
          MAX_RETRY_MS,
        );
        this.#running.set(key, wait);
        await clock.sleep(Math.ceil(waitMs), wait.signal);
      }
    }
    this.#running.delete(key);
  }

  /** Those who have left come first, since they may make room for others. */
  #differences(key: string, record: ActorRecord | undefined, earlier: readonly Attempt[]): Attempt[] {
    if (!record && !this.#definition.initialSpec) return [];
    const uid = record?.object.metadata.uid;
    const known = new Map(earlier.map((one) => [one.caller, one]));
    const attempt = (type: MemberChange['type'], caller: string): Attempt => {
      const last = known.get(caller);
      return last?.type === type ? { ...last, uid } : { type, caller, uid, failures: 0, dueAt: -Infinity };
    };
    const joining = this.#table.callersOf(key, uid);
    const leaving = (membersOf(record) ?? []).filter(
      (one) => !joining.delete(one) && this.#table.hasLeft(key, one),
    );
    return [
      ...leaving.map((one) => attempt('left', one)),
      ...[...joining].map((one) => attempt('joined', one)),
    ];
  }

  /** Resolves to true if the actor is busy. A state can defer one of the two events while it waits for the other. */
  async #send(id: ActorId, attempts: readonly Attempt[], maxSize: number): Promise<boolean> {
    const { clock, trace } = this.#host.world;
    const size = Math.min(BATCH_SIZE, maxSize);
    const waiting = new Set<Attempt['type']>();
    let fault: TroupeError | undefined;
    const sendOne = async (attempt: Attempt) => {
      const reply = await this.#deliver(id, attempt);
      if (reply.ok || !isDeferral(reply.error)) attempt.messageId = undefined;
      if (reply.ok) return;
      const { error } = reply;
      const isRefused = error.details.refused;
      if (hasCode(error, 'TOO_MANY_REQUESTS', 'UNAVAILABLE', 'TIMEOUT')) waiting.add(attempt.type);
      else {
        attempt.dueAt = clock.monotonic() + backOff(attempt.failures++, FIRST_RETRY_MS, MAX_RETRY_MS);
        // A refused `left` keeps a member who has gone.
        if (!isRefused || attempt.type === 'left') fault = error;
      }
    };
    // Not retry(): each is sent once.
    for (let at = 0; at < attempts.length; at += size) {
      const batch = attempts.slice(at, at + size).filter(({ type }) => !waiting.has(type));
      await Promise.all(batch.map(sendOne));
    }
    if (fault) {
      const fields = { kind: this.#definition.kind.kind, name: id.name, message: fault.message };
      trace.log('warn', 'a member cannot join or leave, so that is retried', fields);
    }
    return waiting.size > 0;
  }

  /** It is an ask, so that a state that defers it does not store it. */
  #deliver(id: ActorId, attempt: Attempt): Promise<ActorReply> {
    const { type, caller } = attempt;
    attempt.messageId ??= this.#host.nextId();
    const fields = {
      id: attempt.messageId,
      origin: { type: 'request', identity: undefined },
      options: { mustHandle: true, wants: 'reply', caller, [MEMBER_CHANGE]: attempt },
    } as const;
    const event = { type: this.#definition.presence![type], caller };
    return new Promise((answer) => this.#host.deliverResult(id, event, { ...fields, answer }));
  }
}

/** Omits the joins for which the record has no room. Those that have failed less often get the room first. */
function withinLimit(due: readonly Attempt[], members: readonly string[]): Attempt[] {
  let freeBytes = PRESENCE_LIMITS.memberBytes - bytesOf(members);
  return due
    .toSorted((one, other) => one.failures - other.failures)
    .filter(({ type, caller }) => {
      if (type === 'left') return true;
      freeBytes -= bytesOf(caller) + ','.length;
      return freeBytes >= 0;
    });
}

/** A credential may use only the subjects of its kinds, so the subject decides the kind. */
function isReport(value: unknown, plural: string): value is PresenceReport {
  const { sequence, added = [], removed = [] } = (value ?? {}) as Record<string, unknown>;
  const isFollower = (one: unknown) => typeof one === 'string' && one.startsWith(`${plural}.`);
  return (
    Number.isInteger(sequence) && [added, removed].every((all) => Array.isArray(all) && all.every(isFollower))
  );
}
