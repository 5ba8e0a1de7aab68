// Commits the progress of an outbox through its actor's mailbox, in batches, and answers the effects that wait for the
// outcome of a call.

import { appliedWithoutResult, withoutRun } from '../../../messaging/outcome.ts';
import type { Timer } from '../../../messaging/ports.ts';
import { exponential, onCodes, retry } from '../../../messaging/retry.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { fromStatus, hasCode, type Status, TroupeError } from '../../../schemas/errors.ts';
import {
  type ActorHandle,
  type ActorRecord,
  type ActorReply,
  actorMovedError,
  type Call,
  hostMessage,
  PROGRESS,
  type Runtime,
} from '../../runtime/index.ts';
import type { HeldCalls, NewCall } from '../definition/outbox-protocol.ts';
import { callLogOf, resultOfCall, sizeOfCalls } from '../record/stored-calls.ts';
import { outboxOf } from '../record/stored-machine.ts';
import { bytesOf, callId } from '../record/stored-outbox.ts';
import { maxCallBytes } from './call-draft.ts';
import { CallWindow, WINDOW_LIMITS, WINDOW_MS } from './call-window.ts';
import { type Progress, queuedCalls, recordLimitsOn, type Update, type Verdict } from './progress.ts';
import { isRunActive } from './runs.ts';
import type { Receipt, Transport } from './transport.ts';

/** The response to a call with the verdict `unrepeated`. */
export const UNREPEATED = Symbol('unrepeated');
/** The response to a call with the verdict `edited`. */
export const STATE_EDITED = Symbol('edited');

/** Each commit writes the whole outbox, so one takes the outcomes of a full one. */
const MAX_BATCH = 2_000;
/** Replies grow the record. */
const MAX_RESULT_BYTES = 64 * 1024;
/** With fewer lanes, a commit is small enough for a single outcome. */
const MIN_GATHERED_LANES = 16;
const FIRST_RETRY_MS = 20;
const MAX_RETRY_MS = 2_000;

interface PendingUpdate {
  readonly uid: string;
  readonly update: Update;
  readonly isCall: boolean;
  readonly done: () => void;
}

interface Caller {
  readonly uid: string;
  readonly id: string;
  readonly call: NewCall;
  readonly resolve: (response: unknown) => void;
  hasVerdict?: boolean;
  /** Set if this activation has delivered the message. */
  receipt?: Receipt;
}

/** The last record that was committed or loaded, and the lanes that deliver its outbox. */
interface Delivery {
  readonly record: ActorRecord | undefined;
  readonly lanes: { readonly size: number };
}

export class ProgressWriter {
  private readonly actor: ActorHandle;
  private readonly host: Runtime;
  private readonly transport: Transport;
  private readonly delivery: Delivery;
  private readonly updates: PendingUpdate[] = [];
  /** By the ID of their call, all callers that have no response. Each is held, unstored or waiting. */
  private readonly callers = new Map<string, Caller[]>();
  private window: CallWindow<Caller> | undefined;
  /** The calls for the next commits, in order. */
  private unstored: Caller[] = [];
  private readonly waiting = new Set<Caller>();
  private isWriting = false;
  /** The last commit had no room for all of its calls. */
  private isFull = false;
  /** Set while outcomes wait for others. */
  private gathering: Timer | 'over' | undefined;

  constructor(actor: ActorHandle, host: Runtime, transport: Transport, delivery: Delivery) {
    this.actor = actor;
    this.host = host;
    this.transport = transport;
    this.delivery = delivery;
  }

  /** Resolves when the update is committed, or the activation is closed. */
  update(uid: string, update: Update, call?: Call, receipt?: Receipt): Promise<void> {
    for (const caller of (call && this.callers.get(callId(call))) ?? []) {
      if (caller.uid !== uid) continue;
      caller.receipt = receipt;
      // A step can have stored the call.
      this.onVerdict(caller, 'stored');
    }
    if (call) this.window?.onOutcome();
    return new Promise((done) => {
      this.updates.push({ uid, update, isCall: call !== undefined, done });
      void this.write();
    });
  }

  /**
   * Adds a message to the outbox unless the call was made before, and resolves to the receiver's response. It waits
   * while the outbox is full. Errors: the receiver's refusal; `UNAVAILABLE` if the actor moves to another host.
   */
  call(uid: string, call: NewCall, isQueued: boolean): Promise<unknown> {
    return new Promise((resolve) => {
      const id = callId(call.message.call);
      const isLarge = this.callers.size >= WINDOW_LIMITS.width || this.window?.isEmpty === false;
      const held = isLarge ? this.asHeld(uid, call) : undefined;
      const caller = { uid, id, call: held ?? call, resolve };
      this.callers.set(id, [...(this.callers.get(id) ?? []), caller]);
      if (isQueued && !this.isWriting && !this.actor.closed) return this.onVerdict(caller, 'stored');
      if (held) {
        this.window ??= new CallWindow(this.host.world.clock, () => void this.write());
        this.window.hold(caller);
      } else this.unstored.push(caller);
      void this.write();
    });
  }

  hasCaller(call: Call): boolean {
    return this.callers.has(callId(call));
  }

  /** Undefined if the call cannot wait in memory, or was stored by an earlier run. */
  private asHeld(uid: string, call: NewCall): NewCall | undefined {
    const { record } = this.delivery;
    const { run, name, index } = call.message.call;
    const limits = recordLimitsOn(this.host);
    // It must not overtake those that are held.
    if (record?.object.metadata.uid !== uid || !isRunActive(record, run)) return void this.release();
    const calls = outboxOf(record)?.calls;
    if (index < (callLogOf(calls?.[run], name)?.count ?? 0)) return undefined;
    return { ...call, wasWithinLimit: sizeOfCalls(calls).weight <= maxCallBytes(record, limits) };
  }

  /** Undefined if no call is held. */
  get held(): HeldCalls | undefined {
    const { window } = this;
    if (!window || window.isEmpty) return undefined;
    const of = (uid: string) =>
      [...this.unstored, ...window.held].flatMap((one) =>
        one.uid === uid && !one.hasVerdict ? one.call : [],
      );
    return { runs: window.runs, of };
  }

  /** Stores the held calls as fast as the outbox has room. */
  release(): void {
    if (!this.window || this.window.isEmpty) return;
    this.unstored = this.unstored.concat(this.window.takeAll());
    void this.write();
  }

  close(): void {
    this.endGathering();
    this.window?.takeAll();
    for (const { done } of this.updates.splice(0)) done();
    for (const caller of [...this.callers.values()].flat())
      this.answer(caller, Promise.reject(actorMovedError(this.actor.key)));
    this.unstored = [];
  }

  private async write(): Promise<void> {
    if (this.isWriting) return;
    this.isWriting = true;
    // Calls of the same turn share a commit.
    await Promise.resolve();
    for (let isFirst = true; !this.actor.closed && !this.isGathering(); isFirst = false) {
      if (this.window && this.unstored.length === 0) this.unstored = this.nextHeld(this.window);
      if (this.updates.length === 0 && (this.unstored.length === 0 || (this.isFull && !isFirst))) break;
      const { uid } = this.updates[0] ?? this.unstored[0]!;
      const updates = this.nextUpdates(uid);
      const most = this.isFull ? 2 * updates.length + 1 : MAX_BATCH;
      const next = leading(this.unstored, (one, at) => one.uid === uid && at < most);
      const callers = next.filter(({ hasVerdict }) => !hasVerdict);
      const verdicts = await this.commit({
        uid,
        updates: updates.map(({ update }) => update),
        calls: callers.map(({ call }) => call),
        ...recordLimitsOn(this.host),
      });
      if (!verdicts || this.actor.closed) break;
      this.isFull = verdicts.length < callers.length;
      this.unstored.splice(0, next.length, ...callers.slice(verdicts.length));
      for (const [index, verdict] of verdicts.entries()) this.onVerdict(callers[index]!, verdict);
      this.answerCallers();
      for (const { done } of this.updates.splice(0, updates.length)) done();
    }
    this.isWriting = false;
    if (this.actor.closed) this.close();
  }

  /** In a large fan-out, half of the lanes share a commit, so that its size does not raise the cost of an outcome. */
  private isGathering(): boolean {
    const { updates, unstored, delivery, window } = this;
    const lanes = delivery.lanes.size;
    const hasMore = this.isFull || window?.isEmpty === false;
    const isLarge = hasMore
      ? lanes >= MIN_GATHERED_LANES
      : Math.min(lanes, this.waiting.size) > WINDOW_LIMITS.width;
    const isEarly = isLarge && updates.length > 0 && 2 * updates.length < lanes && this.gathering !== 'over';
    // A sequence of calls beside many slow ones must not wait at each of its steps.
    const isNewest = ({ update }: PendingUpdate) =>
      'delivered' in update && update.delivered === outboxOf(delivery.record)?.sequence;
    if (!isEarly || (unstored.length > 0 && !this.isFull) || (!hasMore && isNewest(updates.at(-1)!))) {
      if (this.gathering) this.endGathering();
      return false;
    }
    this.gathering ??= this.host.world.clock.after(WINDOW_MS, () => {
      this.gathering = 'over';
      void this.write();
    });
    return true;
  }

  private endGathering(): void {
    if (this.gathering !== 'over') this.gathering?.cancel();
    this.gathering = undefined;
  }

  /** They take the places of the calls whose outcomes share their commit. */
  private nextHeld(window: CallWindow<Caller>): Caller[] {
    const delivered = new Set<number>();
    for (const { update } of this.updates) if ('delivered' in update) delivered.add(update.delivered);
    return window.take(outboxOf(this.delivery.record)?.messages ?? [], delivered);
  }

  private nextUpdates(uid: string): PendingUpdate[] {
    let bytes = 0;
    return leading(this.updates, (one, at) => {
      if (at === 0) return true;
      const { update, isCall } = this.updates[at - 1]!;
      const result = 'delivered' in update ? update.result : undefined;
      if (result) bytes += bytesOf(result);
      return one.uid === uid && bytes < MAX_RESULT_BYTES && (isCall || !result?.refusal);
    });
  }

  /** Retries until the batch is committed. Undefined if the activation is closed first. */
  private async commit(progress: Progress): Promise<readonly Verdict[] | undefined> {
    const { actor, host } = this;
    // Not retry(): it ends when the activation closes, and a batch that is too large is replaced.
    for (let failures = 0; !actor.closed; failures += 1) {
      const reply = await new Promise<ActorReply>((answer) =>
        actor.deliver(hostMessage(host.nextId(), { type: PROGRESS, progress }, answer)),
      );
      if (reply.ok) return reply.value as Verdict[];
      if (hasCode(reply.error, 'TOO_LARGE') && !progress.isMinimal) {
        const isCommitted = await this.commit(minimal(progress));
        return isCommitted && progress.calls.map(() => 'tooLarge');
      }
      if (!actor.closed) await host.world.clock.sleep(backOff(failures, FIRST_RETRY_MS, MAX_RETRY_MS));
    }
    return undefined;
  }

  private onVerdict(caller: Caller, verdict: Verdict): void {
    if (caller.hasVerdict) return;
    caller.hasVerdict = true;
    const { call } = caller;
    if (verdict === 'stored') {
      this.waiting.add(caller);
      call.onStored?.();
    } else if (verdict === 'unrepeated') this.answer(caller, UNREPEATED);
    else if (verdict === 'edited') this.answer(caller, STATE_EDITED);
    else if (verdict === 'gone') this.answer(caller, this.transport.sendDirectly(call.message));
    else {
      const maxBytes = maxCallBytes(this.delivery.record, recordLimitsOn(this.host));
      this.answer(caller, Promise.reject(verdictError(verdict, call, maxBytes)));
    }
  }

  private answer(caller: Caller, response: unknown): void {
    const others = this.callers.get(caller.id)!.filter((one) => one !== caller);
    if (others.length > 0) this.callers.set(caller.id, others);
    else this.callers.delete(caller.id);
    this.waiting.delete(caller);
    caller.resolve(response);
  }

  private answerCallers(): void {
    if (this.waiting.size === 0) return;
    const queued = queuedCalls(outboxOf(this.delivery.record)?.messages);
    for (const caller of this.waiting)
      if (!queued.has(caller.id)) this.answer(caller, this.responseTo(caller));
  }

  private async responseTo({ call: { message }, receipt }: Caller): Promise<unknown> {
    const logs = outboxOf(this.delivery.record)?.calls?.[message.call.run];
    const result = logs && resultOfCall(logs, message.call);
    const refusal = receipt?.refusal ?? result?.refusal;
    if (refusal) throw errorOfCall(refusal);
    if (receipt?.response !== undefined) return receipt.response;
    if (result) return { kind: 'Reply', ...result };
    const log = callLogOf(logs, message.call.name);
    if (!receipt && log?.wasOpen)
      throw new TroupeError(
        'TIMEOUT',
        'a failed run has made this call, and its outcome is no longer retained',
        { details: { lost: true } },
      );
    if (!receipt && !log) throw new TroupeError('TIMEOUT', 'another host has delivered the event');
    const lost = appliedWithoutResult('its result is no longer retained');
    if (message.wants !== 'object') throw asLost(lost);
    // The event was applied by an earlier run, so an outage of the receiver must not fail this one.
    const isOutage = onCodes('UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS');
    const policy = {
      clock: this.host.world.clock,
      delayMs: exponential(FIRST_RETRY_MS, MAX_RETRY_MS),
      retryIf: (error: unknown) => isOutage(error) && !this.actor.closed,
    };
    try {
      return await retry(policy, undefined, () =>
        this.actor.closed ? Promise.reject(lost) : this.transport.read(message.to),
      );
    } catch {
      throw lost;
    }
  }
}

function errorOfCall(refusal: Status): TroupeError {
  const error = fromStatus(refusal);
  const { applied, run } = error.details;
  return applied && run === undefined && error.code !== 'TOO_LARGE' ? asLost(error) : withoutRun(error);
}

/** Marks the error of a call that is not made again, and whose outcome no run can get. */
function asLost({ code, message, details }: TroupeError): TroupeError {
  return new TroupeError(code, message, { details: { ...details, lost: true } });
}

/** Only what shrinks the record, so that a record at the size limit cannot block its outbox. */
function minimal(progress: Progress): Progress {
  const withoutReply = (update: Update) =>
    'delivered' in update && !update.result?.refusal ? { ...update, result: undefined } : update;
  return { ...progress, updates: progress.updates.map(withoutReply), calls: [], isMinimal: true };
}

function leading<T>(items: readonly T[], belongs: (item: T, index: number) => boolean): T[] {
  const end = items.findIndex((item, index) => index >= MAX_BATCH || !belongs(item, index));
  return items.slice(0, end < 0 ? undefined : end);
}

function verdictError(verdict: Verdict, { made }: NewCall, bytes: number): TroupeError {
  if (verdict === 'tooLarge')
    return new TroupeError('TOO_LARGE', "the event does not fit in the sender's record");
  if (verdict === 'abandoned')
    return new TroupeError(
      'GONE',
      made ? 'the handler has ended' : 'the state that started this effect was left',
    );
  const text = made
    ? `the calls and results of one handler exceed ${bytes} bytes`
    : `the calls and replies of this state's effects exceed ${bytes} bytes; re-enter the state`;
  return new TroupeError('TOO_LARGE', text);
}
