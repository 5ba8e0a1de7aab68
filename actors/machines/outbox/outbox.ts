// Delivers the outbox of one activation. Each lane sends its oldest message until the outcome is definite, commits that
// outcome, and only then sends the next. The receiver gets an ack for the last one (runtime/ledger/deliveries.ts). All
// state that matters is in the record, so the next owner continues after a crash.
//
// Each commit writes the whole outbox, so a long lane of events commits several deliveries at once. It sends ahead only
// of events that were applied. So if an event is still in the outbox, and its receiver has a later one, it was applied.

import { asTroupeError, isReply, statusOf } from '../../../messaging/envelope.ts';
import { idOfKey } from '../../../messaging/identity.ts';
import { redeliveredError, staleStamp, staleStampRevision } from '../../../messaging/outcome.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { fromStatus, type Status, type TroupeError } from '../../../schemas/errors.ts';
import {
  ACK_DELAY_MS,
  type ActorHandle,
  type ActorRecord,
  actorMovedError,
  decodeRecord,
  type EventMessage,
  isPending,
  type OutboxMessage,
  type Publication,
  type Runtime,
  type StoredOutbox,
  senderOf,
} from '../../runtime/index.ts';
import type { Attempt, NewCall, Run } from '../definition/outbox-protocol.ts';
import { storeDeadLetter } from '../failures/dead-letters.ts';
import { whileStoring } from '../failures/letters-under-way.ts';
import { type Fate, type FateEvent, fateAfter, fateOf, marksOf } from '../record/fate.ts';
import { isDeferral } from '../record/stored-deferred.ts';
import { outboxOf } from '../record/stored-machine.ts';
import { callId, callOf, isPlainEvent, laneOf } from '../record/stored-outbox.ts';
import { STUCK_AFTER_MS } from '../record/stored-stuck.ts';
import { CallCycles, type Waiting } from './call-cycles.ts';
import { isOfFailedWork, withLateOutcomes } from './late-calls.ts';
import { ProgressWriter } from './progress-writer.ts';
import { ownRefusalMessage } from './refusals.ts';
import { isOverload, RetryLine } from './retry-line.ts';
import { invocationOfRun, isRunActive } from './runs.ts';
import { SendWindow } from './send-window.ts';
import { isThrownByHandler, type Receipt, Transport } from './transport.ts';

const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 5_000;
/** After each run of this many failures, a lane logs a warning and checks that its destination exists. */
const CHECK_AFTER_FAILURES = 6;
/** The lanes of a fan-out fail together, and share a warning. */
const WARNING_INTERVAL_MS = 5_000;
/** A larger outbox commits one delivery of a lane for each `share` of its messages. */
const SEND_AHEAD = { minMessages: 100, share: 16 };

/** What the outbox needs of its actor's machine. */
export interface OutboxHooks {
  logFields(): object;
  onBlocked(sequence: number, text: string): void;
  blockedKinds(): readonly string[];
  storeFailedCall(message: EventMessage, uid: string, event?: FateEvent): Promise<void>;
  /** Resolves to true if the caller of a failed call has got its error. */
  isConfirmed(failureId: string): Promise<boolean>;
  /** Such a call has become a dead letter instead. */
  onUnconfirmed(message: EventMessage): void;
  /**
   * True if the machine would take a transition on `outbox.failed`, and so may compensate for the message. Undefined if
   * only the step can tell.
   */
  handlesFailure(message: OutboxMessage, refusal: Status): boolean | undefined;
}

export interface LaneState {
  readonly name: string;
  /** The monotonic time of the first attempt for its oldest message. */
  startedAt: number;
  /** Of the last attempt, if that has failed. */
  error?: TroupeError;
}

interface Lane extends LaneState {
  failures: number;
  /** The monotonic time of the first of those failures. */
  failingSince?: number;
  /** A revision at which this message was confirmed to be in the outbox. */
  confirmed?: { readonly message: OutboxMessage; readonly revision: number };
  /** The receiver had no room for the last attempt. */
  isRefused?: boolean;
  /** Set during an attempt that has waited in it. */
  line?: RetryLine;
  /** Ends the delay of an ack. */
  idle?: AbortController;
}

export class Outbox {
  private readonly actor: ActorHandle;
  private readonly host: Runtime;
  private readonly hooks: OutboxHooks;
  private readonly transport: Transport;
  readonly writer: ProgressWriter;
  readonly lanes = new Map<string, Lane>();
  /** The latest start of each entry effect that is active. */
  private readonly runs = new Map<string, Run>();
  /** The oldest message of each lane. */
  private readonly heads = new Map<string, OutboxMessage>();
  private outbox: StoredOutbox | undefined;
  record: ActorRecord | undefined;
  attempt: Attempt | undefined;
  private cycles: CallCycles | undefined;
  /** By the kind of the receivers, so that a service that is down delays no other. */
  private windows: Map<string, SendWindow> | undefined;
  private warnedAt = Number.NEGATIVE_INFINITY;
  private uid = '';
  private revision = 0;

  constructor(actor: ActorHandle, host: Runtime, hooks: OutboxHooks) {
    this.hooks = hooks;
    this.actor = actor;
    this.host = host;
    this.transport = new Transport(host, actor);
    this.writer = new ProgressWriter(actor, host, this.transport, this);
  }

  observe(record: ActorRecord | undefined, revision: number): void {
    this.record = record;
    this.outbox = outboxOf(record);
    if (!this.outbox?.messages) this.cycles?.stop();
    this.uid = record?.object.metadata.uid ?? '';
    this.revision = revision;
    for (const run of this.runs.keys()) if (!record || !isRunActive(record, run)) this.runs.delete(run);
    for (const run of this.writer.held?.runs ?? [])
      if (!record || !isRunActive(record, run)) this.writer.release();
    if (this.attempt && !(record && isRunActive(record, this.attempt.run.run))) this.attempt = undefined;
    this.heads.clear();
    if (!this.outbox?.messages) this.windows = undefined;
    if (!isPending(this.outbox)) return;
    const { messages = [], unreleased = {}, isDeleted } = this.outbox!;
    for (const message of messages) {
      const name = laneOf(message);
      if (!this.heads.has(name)) this.heads.set(name, message);
    }
    for (const name of [...this.heads.keys(), ...Object.keys(unreleased)]) {
      if (!this.lanes.has(name)) void this.run({ name, startedAt: 0, failures: 0 });
      else if (isDeleted || this.heads.has(name)) this.lanes.get(name)!.idle?.abort();
    }
  }

  get laneStates(): LaneState[] {
    return [...this.lanes.values()];
  }

  /** After a reload, an effect can start again while it still runs. Both starts then count as resumed. */
  startRun(run: Run): Run {
    const earlier = this.runs.get(run.id);
    if (earlier) earlier.isResumed = true;
    else this.runs.set(run.id, run);
    return earlier ?? run;
  }

  call(uid: string, call: NewCall): Promise<unknown> {
    if (!call.made && this.hooks.blockedKinds().length > 0) this.openCycles().announcePermit();
    // The step that starts an `askActor` has normally stored its call.
    const head = uid === this.uid ? this.heads.get(call.message.to) : undefined;
    const queued = head && callOf(head);
    return this.writer.call(uid, call, queued !== undefined && callId(queued) === callId(call.message.call));
  }

  openCycles(): CallCycles {
    this.cycles ??= new CallCycles(this.actor, this.host, {
      waiting: () => this.waitingCalls(),
      blockedKinds: () => this.hooks.blockedKinds(),
      probe: (to, probe) => this.transport.probe(to, probe),
      refuseIfBusy: (call, reason) => {
        const lane = this.lanes.get(call.to);
        const head = lane && this.head(lane);
        // A receiver that is being deleted also holds up the events before the call.
        const isHeldUp = lane?.error?.code === 'UNAVAILABLE' && !isDeferral(lane.error);
        // The lane's own copy gets the same outcome. If this one fails, the next probe repeats it.
        if (head && callOf(call) && (head === call || isHeldUp))
          this.deliver(lane, head, reason).catch(() => {});
      },
    });
    return this.cycles;
  }

  /** The first call in each lane in which running work waits for one. It can be that of work which has ended. */
  private waitingCalls(): Waiting[] {
    // A deletion waits for every lane.
    if (this.outbox?.isDeleted)
      return [...this.heads.values()].filter((one): one is Waiting => 'to' in one && !one.failure);
    const calls = (this.outbox?.messages ?? []).filter((one): one is Waiting => callOf(one) !== undefined);
    const awaited = new Set(calls.filter(({ call }) => isRunActive(this.record!, call!.run)).map(laneOf));
    return calls.filter(({ to }) => awaited.delete(to));
  }

  private head({ name }: Lane): OutboxMessage | undefined {
    return this.heads.get(name);
  }

  private async run(lane: Lane): Promise<void> {
    const { clock, random } = this.host.world;
    const end = this.actor.begin();
    this.lanes.set(lane.name, lane);
    // Not retry(): it drains the whole lane, and each delivery resets the back-off.
    while (!this.actor.closed && (this.head(lane) || this.outbox?.unreleased?.[lane.name])) {
      const startedAt = clock.monotonic();
      if (lane.failures === 0) lane.startedAt = startedAt;
      try {
        const message = this.head(lane);
        if (!message) await this.forget(lane);
        else await (lane.isRefused ? this.deliverInLine(lane) : this.deliver(lane, message));
        lane.failures = 0;
        lane.error = undefined;
        lane.isRefused = false;
      } catch (error) {
        lane.isRefused = isOverload(error);
        this.onFailure(lane, error);
        const pauseMs = backOff(lane.failures - 1, FIRST_RETRY_MS, MAX_RETRY_MS);
        // The time for which a busy receiver has held the call counts as a pause, so that it does not miss its turn.
        const heldMs = isDeferral(error) ? clock.monotonic() - startedAt : 0;
        if (!this.actor.closed) await clock.sleep(Math.max(0, pauseMs * (1 - random.next() / 2) - heldMs));
      }
    }
    this.lanes.delete(lane.name);
    if (this.actor.closed) {
      this.writer.close();
      this.cycles?.stop();
    }
    end();
  }

  private onFailure(lane: Lane, error: unknown): void {
    const { clock, trace } = this.host.world;
    if (lane.failures++ === 0) lane.failingSince = clock.monotonic();
    lane.error = asTroupeError(error);
    const { message } = lane.error;
    if (lane.failures === CHECK_AFTER_FAILURES && clock.monotonic() - this.warnedAt >= WARNING_INTERVAL_MS) {
      this.warnedAt = clock.monotonic();
      trace.log('warn', 'cannot deliver from the outbox; retrying', {
        ...this.hooks.logFields(),
        to: lane.name,
        message,
      });
    }
    const head = this.head(lane);
    if (head && isCheckDue(lane) && clock.monotonic() - lane.failingSince! >= STUCK_AFTER_MS)
      this.hooks.onBlocked(
        head.sequence,
        `cannot deliver to ${'to' in head ? head.to : head.subject}: ${message}`,
      );
  }

  private deliverInLine(lane: Lane): Promise<void> {
    return RetryLine.run(this.host, lane.name, async (line) => {
      const message = this.head(lane);
      lane.line = line;
      try {
        if (message && !this.actor.closed) await this.deliver(lane, message);
      } finally {
        lane.line = undefined;
      }
    });
  }

  private async deliver(lane: Lane, message: OutboxMessage, refuseIfBusy?: string): Promise<void> {
    const { uid, revision: queuedAt } = this;
    const { acks, view } = this.host;
    const { epoch } = view;
    let { sequence } = message;
    const following = refuseIfBusy ? [] : this.eventsBehind(message);
    const applied: number[] = [];
    const attempt = () => this.sendOnce(lane, message, uid, refuseIfBusy);
    const attemptAll = async () => {
      let last = await attempt();
      for (const next of following) {
        if (last.refusal || this.actor.closed || uid !== this.uid || epoch !== view.epoch) break;
        // After any other outcome, the event is sent again as the head of its lane.
        const sent = await this.transport.send(next, uid, queuedAt, this.outbox?.isDeleted).catch(() => {});
        if (!sent || sent.refusal || (last.isHeld && !sent.isHeld)) break;
        applied.push(sequence);
        sequence = next.sequence;
        last = sent;
      }
      return last;
    };
    const send = following.length > 0 ? attemptAll : attempt;
    let receipt = await (this.windowOf(message)?.run(send) ?? send());
    const isAwaited = this.isAwaited(message);
    if (receipt.letter && isAwaited && !(await this.transport.confirm(lane.name, receipt.letter)))
      receipt = { ...receipt, refusal: statusOf(redeliveredError()) };
    if (applied.length > 0) this.host.checkEpoch(epoch);
    for (const delivered of applied) void this.writer.update(uid, { delivered, isHeld: false });
    const { refusal, response } = receipt;
    const isAsked = 'to' in message && message.wants === 'reply' && isReply(response);
    const result = refusal ? { refusal } : isAsked ? { value: response.value } : undefined;
    const isReported = refusal && !callOf(message) && this.hooks.handlesFailure(message, refusal);
    const fate = refusal && fateOfMessage(refusal, isAwaited, isReported);
    const isStored = fate && (await this.deadLetter(message, uid, refusal, fate));
    const isKept = Boolean(isStored || receipt.letter) && fate === 'kept';
    const mayLoseAck = receipt.isNamed && acks.isOpen;
    const update = {
      delivered: sequence,
      isHeld: receipt.isHeld && !mayLoseAck,
      result,
      isKept,
      endsRun: receipt.endsRun,
      isListed: Boolean(isStored || receipt.letter) && fate !== 'answered',
      isUnhandled: isKept && isReported === false,
    };
    await this.writer.update(uid, update, callOf(message), receipt);
    // The update also ends if the activation closes, so only a later record without the message proves its commit.
    if (mayLoseAck && this.revision > queuedAt && (this.head(lane)?.sequence ?? Infinity) > sequence)
      acks.add({ from: this.actor.key, to: lane.name, ack: [senderOf(uid), sequence, this.revision], epoch });
  }

  /** True for a call, unless its work has ended for good. An effect can outlive its state, but not its activation. */
  private isAwaited(message: OutboxMessage): boolean {
    const run = callOf(message)?.run;
    if (run === undefined) return false;
    const { record } = this;
    return (
      (invocationOfRun(run) === undefined && this.writer.hasCaller(callOf(message)!)) ||
      isOfFailedWork(this.outbox, callOf(message)!) ||
      (!!record && !outboxOf(record)?.isDeleted && isRunActive(record, run))
    );
  }

  /** The events of its lane whose delivery may share the commit of this message. */
  private eventsBehind(head: OutboxMessage): OutboxMessage[] {
    const events: OutboxMessage[] = [];
    const messages = this.outbox?.messages ?? [];
    if (messages.length - this.heads.size < SEND_AHEAD.minMessages || !isPlainEvent(head)) return events;
    const lane = laneOf(head);
    for (const message of messages) {
      if (message.sequence <= head.sequence || !('to' in message) || message.to !== lane) continue;
      if (!isPlainEvent(message) || events.length >= messages.length / SEND_AHEAD.share) break;
      events.push(message);
    }
    return events;
  }

  /** Calls have their own (call-window.ts), since a receiver can hold one for long. */
  private windowOf(message: OutboxMessage): SendWindow | undefined {
    if (!('to' in message) || message.call) return undefined;
    if (message.failure && fateOf(message.failure) === 'awaited') return undefined;
    const { plural } = idOfKey(message.to);
    this.windows ??= new Map();
    if (!this.windows.has(plural)) this.windows.set(plural, new SendWindow(this.host.world.clock));
    return this.windows.get(plural);
  }

  private async sendOnce(
    lane: Lane,
    message: OutboxMessage,
    uid: string,
    refuseIfBusy?: string,
  ): Promise<Receipt> {
    // The outbox can change while the message waits for its window.
    if (this.actor.closed || uid !== this.uid || !this.head(lane)) throw actorMovedError(this.actor.key);
    const missing = isCheckDue(lane) && (await this.transport.missingDestination(message));
    // A server can map a subject to another, so the configuration of a stream alone does not prove a failure.
    return this.send(lane, message, uid, refuseIfBusy).catch((error: unknown): Receipt => {
      if (!missing) throw error;
      return { isHeld: false, refusal: missing };
    });
  }

  private async send(
    lane: Lane,
    message: OutboxMessage,
    uid: string,
    refuseIfBusy?: string,
  ): Promise<Receipt> {
    if ('to' in message && message.failure) {
      const isAnswered = await this.storeFailure(message, uid);
      return {
        isHeld: false,
        endsRun: isAnswered && message.failure.from !== 'actor' && !message.failure.mayRerun,
      };
    }
    const send = (since: number) =>
      this.transport.send(message, uid, since, this.outbox?.isDeleted, refuseIfBusy);
    const { confirmed, line } = lane;
    const isCurrent = uid === this.uid && this.head(lane)?.sequence === message.sequence;
    let since = Math.max(
      isCurrent ? this.revision : 0,
      confirmed?.message === message ? confirmed.revision : 0,
    );
    if (line && since < line.horizon) since = await this.renew(lane, message, uid, line.horizon);
    try {
      return await send(since);
    } catch (error) {
      let horizon = staleStampRevision(error);
      if (horizon === undefined) throw error;
      // The receiver's horizon has overtaken a renewed stamp.
      if (confirmed?.message === message) horizon = Math.max(horizon, await this.host.bucket.lastRevision());
      if (line) line.horizon = Math.max(line.horizon, horizon);
      return send(await this.renew(lane, message, uid, horizon));
    }
  }

  /** Resolves to true if its caller has got the error in time. */
  private async storeFailure(message: EventMessage & OutboxMessage, uid: string): Promise<boolean> {
    const { hooks, outbox } = this;
    const { id } = message.failure!;
    const store = () => hooks.storeFailedCall(message, uid);
    if (fateOf(message.failure!) !== 'awaited') {
      await hooks.storeFailedCall(outbox?.isDeleted ? withLateOutcomes(message, outbox) : message, uid);
      return false;
    }
    if (await hooks.isConfirmed(id)) {
      await hooks.storeFailedCall(message, uid, 'confirmed');
      return true;
    }
    if (this.actor.closed) return false;
    await whileStoring(this.host, id, store, async () => {
      // The caller may have confirmed the error to a later owner.
      if (!(await this.isStillQueued(message, uid))) return;
      await store();
      hooks.onUnconfirmed(message);
    });
    return false;
  }

  /** A former owner must not renew the stamp of a message that its successor has delivered and acked. */
  private async renew(lane: Lane, message: OutboxMessage, uid: string, horizon: number): Promise<number> {
    const revision = Math.max(horizon, this.host.view.revision, this.host.acks.revision);
    if (!(await this.isStillQueued(message, uid))) {
      await this.writer.update(uid, { forgotten: 0, to: lane.name });
      throw staleStamp(lane.name, horizon);
    }
    lane.confirmed = { message, revision };
    return revision;
  }

  private async isStillQueued({ sequence }: OutboxMessage, uid: string): Promise<boolean> {
    const entry = await this.host.bucket.get(this.actor.key, { confirmed: true });
    const record = entry?.operation === 'put' ? decodeRecord(entry.value, entry.key) : undefined;
    const messages = record?.object.metadata.uid === uid ? outboxOf(record)?.messages : undefined;
    return messages?.some((message) => message.sequence === sequence) === true;
  }

  private async forget(lane: Lane): Promise<void> {
    const { uid, revision } = this;
    const { epoch } = this.host.view;
    const to = lane.name;
    const sequence = this.outbox!.unreleased![to]!;
    if (!this.outbox!.isDeleted) {
      lane.idle = new AbortController();
      await this.host.world.clock.sleep(ACK_DELAY_MS, lane.idle.signal);
      lane.idle = undefined;
      if (this.head(lane) || this.actor.closed) return;
    }
    if (!isCheckDue(lane) || !(await this.transport.missingDestination({ to }))) {
      await this.host.acks.send({
        from: this.actor.key,
        to,
        ack: [senderOf(uid), sequence, revision],
        epoch,
      });
    }
    await this.writer.update(uid, { forgotten: sequence, to });
  }

  /** Stored and published before the commit, so a crash can repeat it but not skip it. False if it needs none. */
  private async deadLetter(
    message: OutboxMessage,
    uid: string,
    refusal: Status,
    fate: Fate,
  ): Promise<boolean> {
    const error = fromStatus(refusal);
    // A refusal, or what a handler has thrown, is an ordinary answer to a caller that waits.
    if (callOf(message) && (error.code === 'CONFLICT' || isThrownByHandler(error))) return false;
    // A replay of its dead letter would apply it again.
    if (error.details.applied) return false;
    if (ownRefusalMessage(this.actor.key, message, error)) return false;
    const { actor } = this;
    const { sequence, ...publication } = message;
    const [to, event] =
      'to' in message
        ? [idOfKey(message.to), message.event]
        : [actor.id, { type: 'publish', ...publication }];
    const failed = { event, id: `${uid}-${sequence}`, from: actor.key };
    const content = 'to' in message ? { to, event } : { publication: publication as Publication };
    await storeDeadLetter(this.host, {
      ...marksOf(fate),
      ...content,
      id: failed.id,
      owner: actor.id,
      origin: 'actor',
      sender: actor.key,
      uid,
      error,
    });
    actor.deadLetter(to, failed, error);
    return true;
  }
}

/** The fate of a message that its receiver has not taken. */
function fateOfMessage(refusal: Status, isAwaited: boolean, isReported: boolean | undefined): Fate {
  const isRefused = fromStatus(refusal).details.refused === true;
  return fateAfter(
    'awaited',
    isAwaited ? 'confirmed' : 'callerLeft',
    isRefused && 'refused',
    isReported && 'senderTold',
  );
}

function isCheckDue({ failures }: Lane): boolean {
  return failures > 0 && failures % CHECK_AFTER_FAILURES === 0;
}
