// Follows the traffic of the program: records each operation, and passes it through the fault injector.
import { subjectMatches } from '../../messaging/memory/subject-tree.ts';
import { consumerOf } from './deliveries.ts';
import type { Point } from './faults.ts';
import type { Crossing } from './injector.ts';
import type { Instance, InstanceHandlers } from './instance.ts';
import { type JournalEvent, RUN_LIMITS } from './journal.ts';
import { called, type Operation, outcomeText, received, replied, sent } from './operations.ts';
import { hasInput, type NatsTestRoute } from './options.ts';
import { globMatches, type Place, placeOf } from './places.ts';
import { type Frame, headerOf, jsonOf, type Message } from './protocol.ts';
import { Readers } from './readers.ts';
import type { HttpCall } from './real/http-stand-in.ts';
import type { Link } from './real/proxy.ts';
import { NANOS_PER_MS } from './resources.ts';
import type { NatsRun } from './run.ts';

const CONSUMER_CALL = /^\$JS\.API\.CONSUMER\.(MSG\.NEXT|CREATE|DURABLE\.CREATE)\.([^.]+)\.?([^.]*)/;
/** Clients list keys through a new consumer, or count them in the stream's state. */
const LISTING = /^\$JS\.API\.(?:CONSUMER\.CREATE|STREAM\.INFO)\.([^.]+)/;
/** Clients give a consumer up after two missed heartbeats, which they notice by the third. */
const HEARTBEATS = 3;

/** Drops the oldest entry of a full map. */
function remember<T>(map: Map<string, T>, key: string, value: T): void {
  if (map.set(key, value).size > RUN_LIMITS.operations) map.delete(map.keys().next().value!);
}

export class Traffic {
  readonly points: Point[] = [];
  /** The consumers that the program has read, as `STREAM/CONSUMER`. */
  readonly consumers = new Set<string>();
  readonly readers = new Readers();
  /** The largest batch of a pull request without `max_bytes`, by consumer. */
  readonly pullBatches = new Map<string, number>();
  /** How long the program's client may take to notice that a pull request or a consumer is gone. */
  recoveryMs = 0;
  /** The instance that got the last message. */
  lastReceiver: Instance | undefined;
  readonly #run: NatsRun;
  readonly #occurrences = new Map<string, number>();
  /** The consumer of the last pull request, by stream. */
  readonly #lastPulled = new Map<string, string>();
  readonly #routeUses = new Map<NatsTestRoute, number>();
  /** The program's requests, and those that it has received, by reply subject. */
  readonly #asked = new Map<string, { operation?: Operation; event?: JournalEvent }>();
  readonly #toAnswer = new Map<string, Place | undefined>();

  constructor(run: NatsRun) {
    this.#run = run;
  }

  /** Whether an ordered consumer has messages left, as it has after its client has replaced it. */
  get isCatchingUp(): boolean {
    return [...this.#lastPulled.values()].some((name) => {
      const info = this.#run.store.consumers.get(name);
      return info?.config.ack_policy === 'none' && info.num_pending > 0;
    });
  }

  /** Whether the program's next pull request would get a new message. */
  get hasDeliverable(): boolean {
    return [...this.consumers].some((name) => {
      const info = this.#run.store.consumers.get(name);
      return !!info?.num_pending && info.num_ack_pending !== info.config.max_ack_pending;
    });
  }

  handlersOf(instance: Instance): InstanceHandlers {
    return {
      serverPort: () => this.#run.server.port,
      refuses: () => this.#run.injector.refusesConnection(instance),
      fromClient: (link, frame) => this.#fromClient(instance, link, frame),
      fromServer: (link, frame) => this.#fromServer(instance, link, frame),
      onHttp: (call) => this.onHttp(instance, call),
      onError: (error) => this.#run.fail(error),
    };
  }

  #fromClient(instance: Instance, link: Link, frame: Frame): void {
    const { journal, deliveries, settings } = this.#run;
    const { message, op, bytes } = frame;
    journal.frames += 1;
    if (op === 'CONNECT') {
      instance.hasConnected = true;
      journal.activity += 1;
      if (journal.step > 0) journal.event({ actor: instance.name, peer: 'NATS', text: 'connects' });
    }
    if (op === 'UNSUB' && frame.args.length === 1 && instance.shutdown)
      instance.shutdown.hasUnsubscribed = true;
    const operation = message && this.#operationOf(message);
    if (message?.reply) remember(this.#asked, message.reply, {});
    if (!message || !operation) {
      if (message) this.#noteApiCall(instance, link, message);
      link.toServer.send(bytes);
      return;
    }
    if (operation.address) this.#run.history.answered(operation.address, `${message.data}`);
    const forward = (event?: JournalEvent): void => {
      const { verb, place, address } = operation;
      const { subject, reply, head, data } = message;
      link.toServer.send(bytes);
      if (reply) remember(this.#asked, reply, { operation, event });
      if (address) deliveries.answered(address, data.toString());
      const isCommand =
        verb === 'request' &&
        settings.responders?.some((one) => one.writes && subjectMatches(one.subject, subject));
      if (verb === 'put' || verb === 'store' || verb === 'publish' || isCommand)
        this.#run.wrote(instance, {
          place: place!,
          data,
          key: headerOf(head, 'Nats-Msg-Id') ?? headerOf(head, 'Idempotency-Key'),
        });
      else if (verb === 'request' && this.#run.mode.isControl)
        this.#run.scope.addBackground(place!, () => instance.process!.members);
    };
    this.#cross({ instance, link, frame, operation }, forward);
  }

  #operationOf(message: Message): Operation | undefined {
    const { store, scope } = this.#run;
    if (!this.#toAnswer.has(message.subject))
      return sent(message, store.streamOf(message.subject), scope.values);
    const request = this.#toAnswer.get(message.subject);
    return request && replied(request, message, scope.values);
  }

  #noteApiCall(instance: Instance, link: Link, { subject, reply = '', data }: Message): void {
    if (/^\$JS\.API\.STREAM\.(CREATE|UPDATE)\./.test(subject)) this.#run.store.expect(jsonOf(data));
    this.#noteListing(subject);
    const [, call, stream, consumer] = CONSUMER_CALL.exec(subject) ?? [];
    if (!stream) return;
    if (consumer) this.readers.add(`${stream}/${consumer}`, instance.process!);
    type Timing = { expires?: number; idle_heartbeat?: number; config?: Timing };
    const body = jsonOf<Timing & { batch?: number; max_bytes?: number }>(data);
    const { expires = 0, idle_heartbeat = 0 } = body?.config ?? body ?? {};
    this.recoveryMs = Math.max(
      this.recoveryMs,
      Math.max(expires, HEARTBEATS * idle_heartbeat) / NANOS_PER_MS || 0,
    );
    if (call === 'MSG.NEXT' || !jsonOf<{ config?: { durable_name?: string } }>(data)?.config?.durable_name)
      instance.streams.add(`${call} ${stream}`);
    if (call !== 'MSG.NEXT') return;
    const name = `${stream}/${consumer}`;
    const batch = body?.max_bytes ? 1 : Number(body?.batch ?? `${data}`) || 1;
    this.consumers.add(name);
    this.#lastPulled.set(stream, name);
    remember(this.pullBatches, name, Math.max(batch, this.pullBatches.get(name) ?? 1));
    for (const one of link.subscriptions.values()) one.isPulling ||= subjectMatches(one.subject, reply);
  }

  #noteListing(subject: string): void {
    const [, stream] = LISTING.exec(subject) ?? [];
    const { step } = this.#run.journal;
    if (!stream || step === 0 || this.#run.isInspected || this.points.length >= RUN_LIMITS.operations) return;
    this.points.push({
      id: `list:${stream}:${step}`,
      verb: 'list',
      step,
      noun: `the listing of ${stream}`,
      place: placeOf(stream, stream),
    });
  }

  #fromServer(instance: Instance, link: Link, frame: Frame): void {
    const { journal, deliveries, injector, scope, client } = this.#run;
    const { message, bytes } = frame;
    journal.frames += 1;
    if (message && injector.takesReply(instance, link, frame)) return;
    const asked = message && this.#asked.get(message.subject);
    const isRead = asked?.event && asked.operation?.verb === 'get';
    if (message && asked?.event && !link.isCut) {
      asked.event.text += outcomeText(asked.operation!, message, scope.values);
      asked.event = undefined;
    }
    const operation = message && !asked ? received(message, scope.values) : undefined;
    if (message?.reply && !operation?.address) remember(this.#toAnswer, message.reply, operation?.place);
    if (!message || !operation) {
      if (isRead) injector.answerRead(() => link.toClient.send(bytes));
      else link.toClient.send(bytes);
      return;
    }
    const { address } = operation;
    if (address) {
      deliveries.delivered(address, message.reply!, link);
      this.#run.history.delivered(address);
      this.consumers.add(consumerOf(address));
    }
    if (link.isCut) return;
    if (address) this.readers.add(consumerOf(address), instance.process!);
    this.#cross({ instance, link, frame, operation }, () => {
      link.toClient.send(bytes);
      this.lastReceiver = instance;
      client.noteArrival(message, address, link.subscriptions.get(message.sid!)?.queue);
    });
  }

  onHttp(instance: Instance, call: HttpCall): void {
    const { journal, scope, settings } = this.#run;
    const operation = called(call, scope.values);
    journal.frames += 1;
    this.#cross({ instance, call, operation }, (event) => {
      const uses = (route: NatsTestRoute): number => this.#routeUses.get(route) ?? 0;
      const route = settings.http?.find(
        (one) =>
          (one.method ?? call.method) === call.method &&
          globMatches(one.path, call.path) &&
          uses(one) < (one.times ?? Infinity),
      );
      if (route) this.#routeUses.set(route, uses(route) + 1);
      const { status = 200, body } = route ?? {};
      if (status >= 400 && event) event.text += ` (status ${status})`;
      if (status < 400 && operation.verb === 'http')
        this.#run.wrote(instance, {
          place: operation.place!,
          data: call.data,
          key: call.idempotencyKey,
          extra: { '?query': call.query },
        });
      // A kill at this request comes before the response.
      void this.#run.injector.delayOf(call).then(() => call.respond(status, body, this.#run.fill));
    });
  }

  #cross(crossing: Omit<Crossing, 'pass' | 'record'>, forward: (event?: JournalEvent) => void): void {
    const { journal, scope, injector, settings } = this.#run;
    const { verb, target, noun, text, place, address } = crossing.operation;
    if (place && scope.isBackground(place)) {
      forward();
      return;
    }
    // A program can poll for ever, so reads are not work.
    if ((verb || address) && verb !== 'get' && verb !== 'fetch' && !(place && scope.isIgnored(place)))
      journal.activity += 1;
    const record = (fault?: string): JournalEvent =>
      journal.event(
        {
          actor: crossing.instance.name,
          peer: crossing.link ? 'NATS' : 'HTTP',
          text: fault ? `${text} (${fault})` : text,
          ...((verb === 'deliver' || verb === 'receive') && { isIncoming: true }),
          ...(fault && { isFault: true }),
        },
        place,
      );
    const pass = (): void => forward(record());
    const isTested = (journal.step > 0 || !hasInput(settings)) && !this.#run.isInspected;
    if (verb && isTested && this.points.length < RUN_LIMITS.operations) {
      const key = `${verb}:${target}`;
      const occurrence = (this.#occurrences.get(key) ?? 0) + 1;
      const id = `${key}:${occurrence}`;
      this.#occurrences.set(key, occurrence);
      this.points.push({
        id,
        verb,
        noun: scope.values.redact(noun),
        step: journal.step,
        place,
        isConditional: crossing.operation.isConditional,
        consumer: address && consumerOf(address),
        ackWaitMs: this.#run.deliveries.currentAckWaitMs,
        hasStream: place?.sort === 'stream' || place?.sort === 'bucket',
      });
      if (injector.fault?.point.id === id) {
        injector.inject({ ...crossing, pass, record });
        return;
      }
    }
    if (!injector.refuses({ ...crossing, pass, record })) pass();
  }
}
