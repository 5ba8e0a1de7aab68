// The program's client: sends the input messages, repeats requests that a fault has failed, and follows the driver.

import type { AckAddress } from '../../messaging/nats/frames.ts';
import { systemClock } from '../../messaging/system/clock.ts';
import { refuse } from '../../schemas/options.ts';
import { consumerOf } from './deliveries.ts';
import { reorders, type StepTraits } from './faults.ts';
import type { InstanceHandlers } from './instance.ts';
import { type Entry, RUN_LIMITS } from './journal.ts';
import { isSystemSubject, sent } from './operations.ts';
import type { NatsTestMessage } from './options.ts';
import type { Place } from './places.ts';
import { headerOf, headOf, type Message, statusOf } from './protocol.ts';
import type { NatsRun } from './run.ts';

export interface Request {
  readonly place: Place;
  readonly step: number;
  /** Absent for a request that the test does not repeat. */
  readonly message?: Message;
  attempts: number;
  reply?: Entry;
  /** The monotonic time of the last reply. */
  answeredMs?: number;
  /** The reply to the first attempt. */
  firstReply?: Entry;
  /** Whether the last attempt is known to get no reply. */
  isLost?: boolean;
}

export class Client {
  readonly steps: StepTraits[] = [{}];
  readonly requests: Request[] = [];
  /** How often the input of this step has reached the program. */
  arrivals = 0;
  readonly #run: NatsRun;
  readonly #subjects = new Set<string>();
  /** The steps of the stored messages, by `STREAM SEQUENCE`. */
  readonly #stored = new Map<string, number>();
  /** The driver's requests, by subject and payload, and by reply subject. */
  readonly #ofDriver = new Map<string, Request>();

  constructor(run: NatsRun) {
    this.#run = run;
  }

  get replies(): Entry[] {
    return [...this.requests, ...new Set(this.#ofDriver.values())].flatMap(({ reply }) => reply ?? []);
  }

  /** The steps in the order in which the program has acknowledged or answered their messages. */
  get finishedSteps(): number[] {
    const stored = this.#run.history.messages.map(({ name, acknowledgedMs }) => ({
      step: this.#stored.get(name),
      answeredMs: acknowledgedMs,
    }));
    return [...stored, ...this.requests]
      .filter(({ answeredMs }) => answeredMs !== undefined)
      .sort((a, b) => a.answeredMs! - b.answeredMs!)
      .flatMap(({ step }) => step ?? []);
  }

  beginStep(traits: StepTraits): void {
    this.steps.push(traits);
    this.#subjects.clear();
    this.arrivals = 0;
  }

  /** `index` is the message's position in the options. Errors: `BAD_REQUEST`. */
  async send(input: NatsTestMessage, index: number): Promise<void> {
    const { server, store, journal, fill } = this.#run;
    const key = input.put ?? input.delete;
    const subject = input.publish ?? input.request ?? `$KV.${key}`;
    const head = `${fill(headOf({ ...input.headers, ...(input.delete && { 'KV-Operation': 'DEL' }) }))}`;
    const message = { subject, head, data: fill(input.data) };
    const stream = store.streamOf(subject);
    const isRequest = input.request !== undefined;
    const reject = (reason: string): void => {
      if (this.#run.injector.hitStep === undefined) refuse(`messages[${index}]`, reason);
    };
    if (key && !stream) reject(`the bucket ${key.split('.')[0]} does not exist`);
    if (isRequest && stream) reject(`the stream ${stream} stores ${subject}, and would answer the request`);
    this.beginStep({
      isRequest,
      isStored: !!stream,
      isAtMostOnce: isRequest ? input.retry === false : !stream,
    });
    if (isRequest) {
      const place: Place = { sort: 'reply', group: `${index + 1}`, name: subject };
      this.requests.push({
        place,
        step: journal.step,
        attempts: 0,
        ...(input.retry !== false && { message }),
      });
      this.ask(this.requests.at(-1)!, message);
      return;
    }
    this.#record(message);
    if (!stream) return server.publish(message);
    const { seq, error } = await this.#run.whileServerRuns(() =>
      server.request<{ seq: number }>(subject, message.data, head),
    );
    if (error) reject(`the stream ${stream} refused it: ${error.description}`);
    store.inputs.add(`${stream} ${seq}`);
    this.#stored.set(`${stream} ${seq}`, journal.step);
  }

  ask(request: Request, message: Message): void {
    const attempt = ++request.attempts;
    request.isLost = false;
    request.reply = undefined;
    this.#record({ ...message, reply: 'inbox' }, request.place);
    this.#run.server.publish(message, (reply) => {
      if (attempt === request.attempts) this.#answer(request, reply);
    });
  }

  /** Spares the client the wait for its timeout. */
  expectNoReply(): void {
    for (const request of this.requests) if (request.message) request.isLost = !request.reply;
  }

  noteArrival({ subject, reply }: Message, address: AckAddress | undefined, queue: string | undefined): void {
    if (!this.#subjects.has(subject)) return;
    const { store } = this.#run;
    const traits = this.steps.at(-1)!;
    const config = address && store.consumers.get(consumerOf(address))?.config;
    if ((address?.deliveries ?? 1) === 1 || this.arrivals === 0) this.arrivals += 1;
    traits.isShared =
      traits.isShared !== false && Boolean(queue || (config?.durable_name && !config.deliver_subject));
    traits.isAtMostOnce ||= !reply && !store.streamOf(subject);
  }

  /** Relays the connections of a command without faults. What the driver sends is input. */
  handlersOf(isDriver: boolean): InstanceHandlers {
    return {
      serverPort: () => this.#run.server.port,
      fromClient: (link, { bytes, message }) => {
        if (isDriver && message && !isSystemSubject(message.subject)) this.#fromDriver(message);
        link.toServer.send(bytes);
      },
      fromServer: (link, { bytes, message }) => {
        const request = message && this.#ofDriver.get(message.subject);
        if (request) this.#answer(request, message);
        link.toClient.send(bytes);
      },
      onHttp: (call) => {
        const calls = this.#run.journal.entries.filter(({ place }) => place.sort === 'http');
        call.respond(
          200,
          calls.map(({ place, key, data }) => ({
            method: place.group,
            path: place.name,
            idempotencyKey: key,
            body: `${data}`,
          })),
        );
      },
      onError: (error) => this.#run.fail(error),
    };
  }

  #fromDriver(message: Message): void {
    const { store, scope, journal } = this.#run;
    const { subject, reply, data } = message;
    if (this.#subjects.size + this.#ofDriver.size > RUN_LIMITS.operations) return;
    this.#record(message);
    if (!reply || store.streamOf(subject)) return;
    const group = `to ${scope.values.show(scope.values.mask(data.toString()))} on`;
    const request = this.#ofDriver.get(`${group} ${subject}`) ?? {
      place: { sort: 'reply', group, name: subject },
      step: journal.step,
      attempts: 0,
    };
    request.attempts += 1;
    this.#ofDriver.set(`${group} ${subject}`, request).set(reply, request);
  }

  #answer(request: Request, reply: Message): void {
    const { journal, injector, scope } = this.#run;
    const { place, attempts, step } = request;
    journal.activity += 1;
    request.answeredMs = systemClock().monotonic();
    request.isLost = statusOf(reply) === '503';
    const error = headerOf(reply.head, 'Nats-Service-Error');
    const text = request.isLost
      ? 'no responders'
      : scope.values.show(error ? `the error ${error}` : reply.data);
    journal.event({ actor: 'client', peer: 'NATS', isIncoming: true, text: `gets ${text}` }, place);
    if (request.isLost) return;
    const entry = { place, data: reply.data, extra: { 'Nats-Service-Error': error } };
    if (attempts === 1) request.firstReply = entry;
    const [first, last] = [request.firstReply, entry].map(
      (one) => one && scope.values.mask(`${one.extra?.['Nats-Service-Error']} ${one.data}`),
    );
    // A reply that a repeat confirms was no passing error, so a serial order must explain it.
    const isConfirmed = request.message && reorders(injector.fault) && first === last;
    request.reply = { ...entry, isRetried: attempts > 1 && injector.affects(step) && !isConfirmed };
  }

  #record(message: Message, place?: Place): void {
    const { journal, store, scope } = this.#run;
    const operation = sent(message, store.streamOf(message.subject), scope.values);
    this.#subjects.add(message.subject);
    journal.activity += 1;
    journal.event(
      { actor: 'client', peer: 'NATS', text: operation?.text ?? `sends ${message.subject}` },
      place ?? operation?.place,
    );
  }
}
