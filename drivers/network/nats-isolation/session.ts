// Checks and counts the operations of one connection, after the pod has logged in. It does no I/O.
import { ackAddressOf } from '../../../messaging/nats/frames.ts';
import { type Operation, ProtocolError, wrongArguments } from '../../../messaging/nats/scanner.ts';
import type { Interest, Link, Loss, PodRecord } from './pod-record.ts';
import type { Outcome } from './requests.ts';
import { deliverSubjectsIn, type Grant, isWiderThanGrant, readsBody, refusalOf } from './rules.ts';
import { type Moment, moment, SLOT } from './tally.ts';

/** For all connections of a pod. The messages of further subscriptions count only for the pod. */
const MAX_SUBSCRIPTION_BYTES = 2 ** 20;
const SUBSCRIPTION_BYTES = 128;
/** Enough to tell the sorts of acknowledgement apart. */
const ACK_BYTES = 5;
const PULL = /^\$JS\.(?:[^.]+\.)?(API\.CONSUMER\.MSG\.NEXT\.([^.]+)\.([^.]+))$/;
const CREATE = /\.CONSUMER\.(?:DURABLE\.)?CREATE\.([^.]+)(?:\.([^.]+))?/;
const SERVICE_ERROR = /\r\nNats-Service-Error(-Code)?:/i;
const CALLER_ERROR = /\r\nNats-Service-Error-Code:[ \t]*4\d\d\b/i;
const QUOTED = String.raw`"((?:[^"\\]|\\.)*)"`;
/** The server's errors that leave the connection open (server/client.go). */
const VIOLATION = new RegExp(
  `^Permissions Violation for (Publish to|Publish with Reply of|Subscription to) ${QUOTED}(?: using queue ${QUOTED})?`,
);
const REFUSED = {
  'Publish to': 'publish',
  'Publish with Reply of': 'reply',
  'Subscription to': 'subscribe',
} as const;

interface Subscription {
  readonly interest: Interest;
  received: number;
  /** The server ends the subscription after this many messages. */
  max: number;
}

export class Session {
  /** The server's last error that can end a connection. */
  serverError: string | undefined;
  private readonly link: Link = Symbol();
  private readonly record: PodRecord;
  private readonly grant: Grant;
  /** By their IDs, without those in the pod's inbox. */
  private readonly subscriptions = new Map<string, Subscription>();
  private isAccepted = false;
  private now: Moment = moment();
  /** Of the message that `needs` has seen last. */
  private subject = '';

  constructor(record: PodRecord, grant: Grant) {
    this.record = record;
    this.grant = grant;
  }

  /** Call it before each chunk. */
  tick(): void {
    this.now = moment();
    this.record.requests.expire(this.now);
  }

  /** How much of the pod's message `fromPod` reads. Call it before that. */
  needs(message: Operation): number {
    const subject = message.field(1);
    this.subject = subject;
    if (!subject.startsWith('$JS.')) return message.headerBytes;
    return readsBody(subject) ? Infinity : message.headerBytes + ACK_BYTES;
  }

  /** Returns the error for the pod, if the operation is refused. Errors: a `ProtocolError`. */
  fromPod(operation: Operation): string | undefined {
    switch (operation.name) {
      case 'PUB':
      case 'HPUB':
        return this.publish(operation);
      case 'SUB':
        return this.subscribe(operation);
      case 'UNSUB':
        return void this.unsubscribe(operation);
      case 'PING':
      case 'PONG':
        return undefined;
      default:
        throw new ProtocolError('Unknown Protocol Operation');
    }
  }

  fromServer(operation: Operation): void {
    if (operation.name === '-ERR') this.readError(operation.line().toString('latin1'));
    // A server can send an INFO or a PING before it has checked the credential.
    else if (!this.isAccepted && operation.name !== 'INFO' && operation.name !== 'PING') this.accept();
    if (operation.hasPayload) this.receive(operation);
  }

  end(loss: Loss): void {
    for (const id of this.subscriptions.keys()) this.remove(id);
    this.record.disconnect(this.link, loss);
  }

  /** Forgets the queue subscriptions, and returns their IDs. */
  leaveQueues(): string[] {
    // Troupe's own client hands its actors over first.
    if (this.grant.isInboxOnly) return [];
    const ids = [...this.subscriptions].flatMap(([id, { interest }]) => (interest.queue ? [id] : []));
    for (const id of ids) this.remove(id);
    return ids;
  }

  private accept(): void {
    this.isAccepted = true;
    this.record.connect(this.link);
  }

  private publish(message: Operation): string | undefined {
    const { subject, grant, now } = this;
    const { requests } = this.record;
    const reply = message.reply();
    const refusal = refusalOf(message, subject, reply, grant, requests);
    if (refusal) {
      this.record.refuse(this.link, refusal.operation, refusal.subject, now);
      // With the server's own words, a client fails the request and keeps its connection.
      return `Permissions Violation for Publish to "${subject}"${refusal.reason ? `: ${refusal.reason}` : ''}`;
    }
    if (subject.startsWith('$JS.')) this.countJetStream(message);
    else if (requests.expects(subject)) requests.answer(subject, outcomeOf(message), now);
    // A router has done its part once it has passed the request on.
    if (reply !== undefined && requests.isWaiting(reply) && !this.isOwn(reply) && grant.publish.test(subject))
      requests.answer(reply, 'success', now);
    return undefined;
  }

  private countJetStream(message: Operation): void {
    const { subject, grant, now } = this;
    const pull = PULL.exec(subject);
    if (pull && grant.publish.test(`$JS.${pull[1]}`))
      this.record.consumerOf(pull[2]!, pull[3]!, now, this.link);
    const address = ackAddressOf(subject);
    if (!address && !pull && readsBody(subject)) this.countCreation(message);
    if (!address || !grant.publish.test(subject)) return;
    const tally = this.record.consumerOf(address.stream, address.consumer, now);
    const word = message.body(ACK_BYTES).toString('latin1');
    if (word !== '+WPI') tally.ackTimer.acknowledge(subject, now);
    if (word.startsWith('-NAK')) tally.addFailure(SLOT.naks, now);
    else if (word === '+WPI') tally.succeed(now);
    else if (word === '+TERM') tally.addFailure(SLOT.terms, now);
    else if (/^(\+ACK$|\+OK$|\+NXT|$)/.test(word)) {
      tally.add(SLOT.acks, now);
      tally.succeed(now);
    }
  }

  /** A push consumer that delivers to the inbox shows nothing else while its stream is empty. */
  private countCreation(request: Operation): void {
    const [, stream, name = '-'] = CREATE.exec(this.subject) ?? [];
    if (stream && deliverSubjectsIn(request.body().toString()).some((one) => this.isOwn(one)))
      this.record.consumerOf(stream, name, this.now, this.link);
  }

  private receive(message: Operation): void {
    const { record, now } = this;
    const id = message.field(2);
    const subscription = this.subscriptions.get(id);
    if (subscription && ++subscription.received >= subscription.max) this.remove(id);
    const reply = message.reply();
    if (reply?.startsWith('$JS.')) return void this.countDelivery(reply);
    const isOutside = reply !== undefined && !this.grant.isInboxOnly && !this.grant.publish.test(reply);
    if (isOutside) record.requests.lend(reply, now);
    const tally = subscription?.interest.tally ?? (this.isOwn(message.field(1)) ? undefined : record.total);
    if (!tally) return;
    tally.add(SLOT.messages, now);
    if (reply !== undefined) record.requests.receive(reply, tally, now);
  }

  /** Flow control also has a reply subject in `$JS`. */
  private countDelivery(reply: string): void {
    const address = ackAddressOf(reply);
    if (!address) return;
    const tally = this.record.consumerOf(address.stream, address.consumer, this.now, this.link);
    tally.add(SLOT.deliveries, this.now);
    tally.ackTimer.deliver(reply, this.now);
    if (address.deliveries > 1) tally.addFailure(SLOT.redeliveries, this.now);
  }

  private subscribe(operation: Operation): string | undefined {
    const { fields } = operation;
    if (fields !== 3 && fields !== 4) throw wrongArguments('SUB');
    const subject = operation.field(1);
    const queue = fields === 4 ? operation.field(2) : undefined;
    if (!isWiderThanGrant(subject, this.grant))
      return void this.add(operation.field(fields - 1), subject, queue);
    this.record.refuse(this.link, 'subscribe', subject, this.now);
    return `Permissions Violation for Subscription to "${subject}"${queue ? ` using queue "${queue}"` : ''}`;
  }

  private add(id: string, subject: string, queue: string | undefined): void {
    const { record } = this;
    // The server ignores an ID that is in use.
    if (this.isOwn(subject) || this.subscriptions.has(id)) return;
    if (record.subscriptionBytes + id.length + SUBSCRIPTION_BYTES > MAX_SUBSCRIPTION_BYTES) return;
    const interest = record.interestIn(subject, queue);
    // It must not look open until the server's refusal arrives.
    if (!interest || !this.grant.subscribe.test(subject)) return;
    record.subscriptionBytes += id.length + SUBSCRIPTION_BYTES;
    this.subscriptions.set(id, { interest, received: 0, max: Infinity });
    record.open(interest);
  }

  private unsubscribe(operation: Operation): void {
    if (operation.fields !== 2 && operation.fields !== 3) throw wrongArguments('UNSUB');
    const id = operation.field(1);
    const subscription = this.subscriptions.get(id);
    if (!subscription) return;
    const max = operation.fields === 3 ? Number(/^\d{1,9}$/.exec(operation.field(2))?.[0]) : 0;
    if (max > subscription.received) subscription.max = max;
    else this.remove(id);
  }

  private remove(id: string): void {
    this.record.close(this.subscriptions.get(id)!.interest);
    this.record.subscriptionBytes -= id.length + SUBSCRIPTION_BYTES;
    this.subscriptions.delete(id);
  }

  private readError(line: string): void {
    const text = line.replace(/^\S+\s+'?|'?\r\n$/g, '');
    const [, what, quoted, queue] = VIOLATION.exec(text) ?? [];
    if (what === undefined) {
      this.serverError = text;
      return;
    }
    if (!this.isAccepted) this.accept();
    const subject = unquoted(quoted!);
    const operation = REFUSED[what as keyof typeof REFUSED];
    this.record.refuse(this.link, operation, subject, this.now);
    if (operation !== 'subscribe' || !this.grant.subscribe.test(subject)) return;
    const refused = this.record.interestIn(subject, queue && unquoted(queue));
    for (const [id, { interest }] of this.subscriptions) if (interest === refused) this.remove(id);
  }

  private isOwn(subject: string): boolean {
    return subject.startsWith(this.grant.inbox);
  }
}

function outcomeOf(reply: Operation): Outcome {
  const headers = reply.headerBytes > 0 ? reply.headers() : '';
  if (!SERVICE_ERROR.test(headers)) return 'success';
  return CALLER_ERROR.test(headers) ? 'callerError' : 'failure';
}

const unquoted = (text: string) => text.replace(/\\(["\\])/g, '$1');
