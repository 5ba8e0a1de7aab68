// What the proxy knows of one pod, across its connections and credentials. Each character of a name is one byte.
import type { PodTraffic, TrafficRefusal } from '../../../schemas/protocols/nats-traffic.ts';
import { Requests } from './requests.ts';
import { deliveryCounts, type Moment, moment, requestCounts, Tally } from './tally.ts';

const MAX_SUBSCRIPTIONS = 256;
const MAX_CONSUMERS = 64;
const MAX_REFUSALS = 16;
/** Longer subjects, names and reasons are cut. */
const MAX_NAME_BYTES = 256;

/** The subscriptions that have one subject and queue. */
export interface Interest {
  readonly subject: string;
  readonly queue: string | undefined;
  readonly tally: Tally;
  open: number;
}

interface Consumer {
  readonly stream: string;
  readonly consumer: string;
  readonly tally: Tally;
  /** The connections that use it. */
  readonly links: Set<Link>;
  usedMs: number;
}

interface Refused extends Omit<TrafficRefusal, 'isCurrent'> {
  readonly link: Link;
  /** How often the pod had connected. */
  readonly connects: number;
}

/** Stands for one connection. */
export type Link = symbol;
export type Loss = Omit<NonNullable<PodTraffic['lost']>, 'at'>;

/** Also copies it, since a part of a string keeps the whole in memory. */
const textOf = (bytes: string) => Buffer.from(bytes, 'latin1').toString('utf8', 0, MAX_NAME_BYTES);

export class PodRecord {
  readonly total = new Tally();
  readonly requests = new Requests();
  /** The bytes that the pod's connections keep of unfinished operations, unread refusals and subscriptions. */
  heldBytes = 0;
  subscriptionBytes = 0;
  private readonly since = Date.now();
  private readonly links = new Set<Link>();
  private connects = 0;
  private lost: PodTraffic['lost'];
  private readonly interests = new Map<string, Interest>();
  private readonly consumers = new Map<string, Consumer>();
  private readonly refusals = new Map<string, Refused>();
  private readonly onChange: () => void;

  /** `onChange` is called when a subscription or a consumer opens or closes. */
  constructor(onChange: () => void) {
    this.onChange = onChange;
  }

  /** The server has accepted the connection. */
  connect(link: Link): void {
    this.links.add(link);
    this.connects += 1;
    this.lost = undefined;
  }

  /** Also for a connection that the server has not accepted. */
  disconnect(link: Link, loss: Loss): void {
    this.links.delete(link);
    for (const { links } of this.consumers.values())
      if (links.delete(link) && links.size === 0) this.onChange();
    if (this.links.size === 0)
      this.lost = { at: this.lost?.at ?? Date.now(), by: loss.by, reason: textOf(loss.reason) };
  }

  /** Undefined if the list is full of open subscriptions. */
  interestIn(subject: string, queue: string | undefined): Interest | undefined {
    const names = { subject: textOf(subject), queue: queue && textOf(queue) };
    const key = `${names.subject} ${names.queue ?? ''}`;
    const known = this.interests.get(key);
    if (known) return known;
    if (this.interests.size >= MAX_SUBSCRIPTIONS) {
      const closed = [...this.interests].find(([, { open }]) => open === 0);
      if (!closed) return undefined;
      this.interests.delete(closed[0]);
    }
    // Discovery and statistics are not the pod's work.
    const tally = new Tally(subject.startsWith('$SRV.') ? undefined : this.total);
    const interest = { ...names, tally, open: 0 };
    this.interests.set(key, interest);
    return interest;
  }

  open(interest: Interest): void {
    interest.open += 1;
    if (interest.open === 1) this.onChange();
  }

  close(interest: Interest): void {
    interest.open -= 1;
    if (interest.open === 0) this.onChange();
  }

  /** The counters of a consumer. With `link`, that connection uses it from now on. */
  consumerOf(stream: string, name: string, now: Moment, link?: Link): Tally {
    const key = `${stream.slice(0, MAX_NAME_BYTES)}.${name.slice(0, MAX_NAME_BYTES)}`;
    const consumer = this.consumers.get(key) ?? this.addConsumer(key, stream, name);
    consumer.usedMs = now.monotonicMs;
    if (link && !consumer.links.has(link) && consumer.links.add(link).size === 1) this.onChange();
    return consumer.tally;
  }

  refuse(link: Link, operation: TrafficRefusal['operation'], bytes: string, now: Moment): void {
    const subject = textOf(bytes);
    const key = `${operation} ${subject}`;
    const count = (this.refusals.get(key)?.count ?? 0) + 1;
    this.refusals.delete(key);
    this.refusals.set(key, { operation, subject, count, at: now.epochMs, link, connects: this.connects });
    if (this.refusals.size > MAX_REFUSALS) this.refusals.delete(this.refusals.keys().next().value!);
  }

  read(): PodTraffic {
    const now = moment();
    this.requests.expire(now);
    return {
      ...this.total.read((counts) => ({ ...requestCounts(counts), ...deliveryCounts(counts) }), now),
      since: this.since,
      connections: this.links.size,
      lost: this.lost,
      subscriptions: [...this.interests.values()].map(({ subject, queue, open, tally }) => ({
        subject,
        queue,
        isOpen: open > 0,
        unansweredInRow: tally.unansweredInRow,
        ...tally.read(requestCounts, now),
      })),
      consumers: [...this.consumers.values()].map(({ stream, consumer, links, tally }) => ({
        stream,
        consumer,
        isOpen: links.size > 0,
        ackMs: tally.ackTimer.usualMs,
        ...tally.read(deliveryCounts, now),
      })),
      refusals: [...this.refusals.values()].map(({ link, connects, ...refusal }) => ({
        ...refusal,
        // A subscription ends with its connection, such as that of a command in a pod that stays connected.
        isCurrent:
          this.links.has(link) ||
          (connects === this.connects && (refusal.operation !== 'subscribe' || this.links.size === 0)),
      })),
    };
  }

  /** Each watch of a bucket has a new consumer, so the one that was used longest ago makes room. */
  private addConsumer(key: string, stream: string, name: string): Consumer {
    if (this.consumers.size >= MAX_CONSUMERS) {
      const [idlest] = [...this.consumers].reduce((one, other) =>
        other[1].usedMs < one[1].usedMs ? other : one,
      );
      this.consumers.delete(idlest);
    }
    const tally = new Tally(this.total);
    const consumer = {
      stream: textOf(stream),
      consumer: textOf(name),
      tally,
      links: new Set<Link>(),
      usedMs: 0,
    };
    this.consumers.set(Buffer.from(key, 'latin1').toString('latin1'), consumer);
    return consumer;
  }
}
