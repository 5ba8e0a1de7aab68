// The Bus port of a service with a limited credential. It subscribes, replies and sends heartbeats itself. A host
// checks and sends every other message (message-relay.ts), except those that a pod sends to applications.
import { checkHeaders, checkSize, checkSubject } from '../../../messaging/checks.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import type { Bus, Headers, Message, RequestOptions, Subscription } from '../../../messaging/ports.ts';
import { isApplicationSubject } from '../../../messaging/user-subjects.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { checkPublish, type ServiceGrant } from '../../access/service-grant.ts';
import type { ClusterLink } from './cluster-link.ts';
import { batchBytes, encodeParts, type Part, type RelayedMessage, STREAM_LOOKUP } from './protocol.ts';

/** Lets the host report its own timeout. */
const MARGIN_MS = 100;
const LOOKUP_MS = 5_000;
const MAX_QUEUED_BYTES = 16 * 1_048_576;

export function relayedBus(link: ClusterLink, grant: ServiceGrant): Bus {
  const { bus } = link.world;
  const { root } = link.subjects;
  const queue = new PublishQueue(link);
  const isDirect = (subject: string, family: string) =>
    subject.startsWith(`${root}.${family}.`) || (grant.serviceAccount && isApplicationSubject(subject));
  const check = (subject: string, data: Uint8Array, headers: Headers | undefined) => {
    checkSubject(subject);
    if (headers) checkHeaders(headers);
    checkSize(data, headers, bus.maxPayloadBytes, subject);
  };
  const relay = async (head: RelayedMessage & { timeoutMs: number }, data: Uint8Array) =>
    (await link.call('request', [{ head, data }], head.timeoutMs + MARGIN_MS))[0]!;
  const streamOf = async (subject: string) => {
    const { data } = await relay({ subject: STREAM_LOOKUP, timeoutMs: LOOKUP_MS }, encode({ subject }));
    return (decode(data) as { stream?: string }).stream;
  };
  return {
    isLimited: bus.isLimited,
    // A pod asks the JetStream of the application account itself.
    streamOf: grant.serviceAccount ? undefined : streamOf,
    get maxPayloadBytes() {
      return bus.maxPayloadBytes;
    },
    get status() {
      return bus.status;
    },
    publish(subject, data, headers) {
      if (isDirect(subject, 'beat')) return bus.publish(subject, data, headers);
      check(subject, data, headers);
      if (!subject.startsWith(`${root}.`)) checkPublish(grant, subject);
      queue.add({ head: { subject, headers }, data });
    },
    async request(
      subject: string,
      data: Uint8Array,
      { headers, timeoutMs, accepts }: RequestOptions,
    ): Promise<Message> {
      if (isDirect(subject, 'api')) return bus.request(subject, data, { headers, timeoutMs, accepts });
      check(subject, data, headers);
      const isForStream = accepts ?? headers?.['Nats-Expected-Stream'];
      if (!subject.startsWith(`${root}.`) && !subject.startsWith('$') && !isForStream) {
        // Only a stream's acknowledgement is awaited. Any other message is published, so that `flush` covers it.
        this.publish(subject, data, headers);
        throw new TroupeError('TIMEOUT', `${subject}: replies from subscribers are not relayed`);
      }
      const reply = await relay({ subject, headers, timeoutMs }, data);
      return { subject, data: reply.data, headers: reply.head as Headers, reply: undefined, respond() {} };
    },
    async flush() {
      await queue.flush();
      await bus.flush();
    },
    stream: (...args) => bus.stream(...args),
    channel: (...args) => bus.channel(...args),
    subscribe: (subject, ...rest) =>
      subject === link.subjects.inspections
        ? subscribeToInspections(link, grant, rest[0])
        : bus.subscribe(subject, ...rest),
    serve: (...args) => bus.serve(...args),
    onStatus: (listener) => bus.onStatus(listener),
    close: () => bus.close(),
  };
}

/** The service may see only the `inspect` requests for its own kinds. */
function subscribeToInspections(
  { world, subjects }: ClusterLink,
  { kinds }: ServiceGrant,
  onMessage: (message: Message) => void,
): Subscription {
  const all = kinds.map((name) =>
    world.bus.subscribe(subjects.hosted(storagePlural(name)).ownInspections, onMessage),
  );
  return {
    unsubscribe() {
      for (const one of all) one.unsubscribe();
    },
    drain: async () => void (await Promise.all(all.map((one) => one.drain()))),
  };
}

/** Sends one batch at a time, because consecutive batches may reach different hosts and must stay in order. */
class PublishQueue {
  private readonly link: ClusterLink;
  private readonly pending = new Set<Promise<unknown>>();
  private queuedBytes = 0;
  /** Resolves when the newest batch has succeeded or failed. */
  private last: Promise<void> = Promise.resolve();
  private open: { parts: Part[]; bytes: number } | undefined;

  constructor(link: ClusterLink) {
    this.link = link;
  }

  /** Errors: `TOO_LARGE`. A message that does not fit in the queue is dropped, which fails the next `flush`. */
  add(part: Required<Part<RelayedMessage>>): void {
    const { maxPayloadBytes } = this.link.world.bus;
    const encoded = encodeParts([part]);
    checkSize(encoded, undefined, maxPayloadBytes, part.head.subject);
    const bytes = encoded.length;
    if (this.queuedBytes + bytes > MAX_QUEUED_BYTES)
      return void this.track(Promise.reject(new Error('too many messages are waiting for a host')));
    this.queuedBytes += bytes;
    if (!this.open || this.open.bytes + bytes > batchBytes(maxPayloadBytes)) this.openBatch();
    this.open!.parts.push(part);
    this.open!.bytes += bytes;
  }

  /** Resolves when the queued messages have reached NATS. Errors: `UNAVAILABLE` if any of them may be lost. */
  async flush(): Promise<void> {
    await Promise.all(this.pending).catch((cause: Error) => {
      throw new TroupeError('UNAVAILABLE', `failed to publish messages: ${cause.message}`, { cause });
    });
  }

  private openBatch(): void {
    const batch = { parts: [] as Part[], bytes: 0 };
    this.open = batch;
    const sent = this.last.then(() => {
      if (this.open === batch) this.open = undefined;
      return this.link.call('publish', batch.parts);
    });
    this.last = this.track(sent).then(() => {
      this.queuedBytes -= batch.bytes;
    });
  }

  private async track(sent: Promise<unknown>): Promise<void> {
    const { trace } = this.link.world;
    this.pending.add(sent);
    await sent.catch((error) => trace.log('warn', 'failed to publish messages', { message: String(error) }));
    this.pending.delete(sent);
  }
}
