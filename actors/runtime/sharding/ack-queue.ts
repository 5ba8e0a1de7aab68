// The acks that the actors of one host owe their receivers (ledger/deliveries.ts). An ack travels with the host's next
// message to the same receiver, and shares its commit. Without such a message, one request takes all that are due.
//
// Each ack stands for an entry in its receiver's table, which bounds their number. None is kept after a failed request.
import { HEADER } from '../../../messaging/envelope.ts';
import { idOfKey } from '../../../messaging/identity.ts';
import type { Clock, Timer } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { ACKED, type Ack, type CarriedAcks, MAX_ACKS, stampOf } from '../ledger/deliveries.ts';
import type { RuntimeLimits } from '../limits.ts';
import { FORGET } from '../message.ts';
import { type ActorResponse, MIN_ATTEMPT_MS, type Router } from './router.ts';

/** An ack makes the receiver reject older stamps, so the messages that are on their way get this long to arrive. */
export const ACK_DELAY_MS = 500;
/** How long an ack waits for a message to carry it. */
const MAX_WAIT_MS = 2_000;

export interface OwedAck {
  /** The keys of the sender and the receiver. */
  readonly from: string;
  readonly to: string;
  readonly ack: Ack;
  /** The store's epoch before the sender's commit. A later epoch may have lost that commit. */
  readonly epoch: number;
}

interface Queued extends OwedAck {
  /** Monotonic. */
  readonly addedAt: number;
  /** Set if the sender waits for the result. */
  readonly settle?: (result: Promise<unknown>) => void;
  isCarried?: boolean;
}

interface Receiver {
  /** By sender, oldest first. */
  readonly waiting: Map<string, Queued>;
  readonly due: Queued[];
  timer?: Timer;
  sending?: Promise<void>;
}

export interface AckQueueOptions {
  readonly clock: Clock;
  readonly router: Router;
  readonly limits: RuntimeLimits;
  readonly view: { readonly epoch: number };
}

export class AckQueue {
  /** False once the host is stopping. A sender must then store that it owes an ack. */
  isOpen = true;
  /** The newest revision of an ack. */
  revision = 0;
  private readonly options: AckQueueOptions;
  private readonly receivers = new Map<string, Receiver>();

  constructor(options: AckQueueOptions) {
    this.options = options;
  }

  /** For an ack that may be lost, since its receiver has named the sender. It replaces the sender's earlier one. */
  add(owed: OwedAck): void {
    const { clock } = this.options;
    const receiver = this.receiverOf(owed);
    receiver.waiting.delete(owed.ack[0]);
    receiver.waiting.set(owed.ack[0], { ...owed, addedAt: clock.monotonic() });
    if (!this.isOpen) this.sendWaiting(owed.to, receiver, 0);
    else receiver.timer ??= clock.after(MAX_WAIT_MS, () => this.onTimer(owed.to, receiver));
  }

  /** Sends an ack without delay, and resolves when the receiver has stored it. Errors: those of the request. */
  send(owed: OwedAck): Promise<unknown> {
    const receiver = this.receiverOf(owed);
    return new Promise((settle) => {
      receiver.due.push({ ...owed, addedAt: 0, settle });
      this.sendWaiting(owed.to, receiver, ACK_DELAY_MS);
    });
  }

  /** The option `acks` for a message to this receiver. Pass its response to {@link confirm}. */
  carry(to: string): CarriedAcks {
    const { clock, view } = this.options;
    const { epoch } = view;
    const list: Ack[] = [];
    const latest = clock.monotonic() - ACK_DELAY_MS;
    for (const queued of this.receivers.get(to)?.waiting.values() ?? []) {
      if (queued.addedAt > latest || list.length === MAX_ACKS) break;
      if (!queued.isCarried && queued.epoch === epoch) list.push(queued.ack);
      queued.isCarried = true;
    }
    return { list, epoch };
  }

  confirm(to: string, { list }: CarriedAcks, response: ActorResponse): void {
    if (list.length === 0 || !isAcked(response)) return;
    const waiting = this.receivers.get(to)?.waiting;
    for (const ack of list) if (waiting?.get(ack[0])?.ack === ack) waiting.delete(ack[0]);
  }

  /** Sends all acks now. Undefined if there are none. Never rejects. */
  drain(): Promise<void> | undefined {
    this.isOpen = false;
    if (this.receivers.size === 0) return undefined;
    for (const [to, receiver] of this.receivers) this.sendWaiting(to, receiver, 0);
    return Promise.all([...this.receivers.values()].map(({ sending }) => sending)).then(() => {});
  }

  close(): void {
    this.isOpen = false;
    for (const { timer } of this.receivers.values()) timer?.cancel();
    this.receivers.clear();
  }

  private receiverOf({ to, ack }: OwedAck): Receiver {
    this.revision = Math.max(this.revision, ack[2]);
    const receiver = this.receivers.get(to) ?? { waiting: new Map(), due: [] };
    this.receivers.set(to, receiver);
    return receiver;
  }

  private onTimer(to: string, receiver: Receiver): void {
    const { clock } = this.options;
    const leftMs = () => {
      const [oldest] = receiver.waiting.values();
      return oldest ? oldest.addedAt + MAX_WAIT_MS - clock.monotonic() : 0;
    };
    receiver.timer = undefined;
    if (leftMs() < 1) this.sendWaiting(to, receiver, ACK_DELAY_MS);
    if (receiver.waiting.size > 0) receiver.timer = clock.after(leftMs(), () => this.onTimer(to, receiver));
  }

  private sendWaiting(to: string, receiver: Receiver, minAgeMs: number): void {
    const latest = this.options.clock.monotonic() - minAgeMs;
    for (const [sender, queued] of receiver.waiting) {
      if (queued.addedAt > latest) break;
      receiver.waiting.delete(sender);
      receiver.due.push(queued);
    }
    receiver.sending ??= this.sendDue(to, receiver);
  }

  /** One request is in flight for each receiver, and the acks that become due meanwhile share the next. */
  private async sendDue(to: string, receiver: Receiver): Promise<void> {
    await undefined;
    while (receiver.due.length > 0) {
      const batch = receiver.due.splice(0, MAX_ACKS);
      const result = this.request(batch);
      for (const { settle } of batch) settle?.(result);
      await result.catch(() => {});
    }
    receiver.sending = undefined;
    if (receiver.waiting.size > 0) return;
    receiver.timer?.cancel();
    this.receivers.delete(to);
  }

  private async request(batch: readonly Queued[]): Promise<void> {
    const { router, limits, view } = this.options;
    const { epoch } = view;
    if (batch.some((queued) => queued.epoch !== epoch))
      throw new TroupeError('UNAVAILABLE', 'the store went back, and is being read again');
    const { from, to, ack } = batch[0]!;
    const sender = {
      from,
      identity: stampOf(ack),
      options: { acks: { list: batch.map((queued) => queued.ack), epoch } },
      hasShardGroup: true,
      callerRetries: true,
      withinMs: this.isOpen ? limits.attemptTimeoutMs : MIN_ATTEMPT_MS,
    };
    try {
      await router.ask(idOfKey(to), { type: FORGET }, sender);
    } catch (error) {
      // The receiver or its kind is gone, or may no longer be addressed, so a retry cannot help.
      if (!hasCode(error, 'FORBIDDEN', 'BAD_REQUEST', 'INVALID', 'NOT_FOUND', 'UNSUPPORTED')) throw error;
    }
  }
}

function isAcked({ headers }: ActorResponse): boolean {
  return headers[HEADER.delivery]?.includes(ACKED) === true;
}
