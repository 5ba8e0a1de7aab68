// The optional JetStream stream of facts, reached through the JetStream API on the bus.
import { hasCode, TroupeError } from '../schemas/errors.ts';
import { decode, encode } from './envelope.ts';
import type { Fact } from './fact.ts';
import { fittingBytes } from './nats/account-limits.ts';
import {
  type ApiError,
  fromJetStreamError,
  isWindowTooLong,
  JetStreamError,
  JS_ERROR,
} from './nats/jetstream-errors.ts';
import type { AccountInfo, StreamInfo } from './nats/stream-api.ts';
import type { Bus, Headers } from './ports.ts';
import { bucketsOf, factStreamOf, type Subjects, subjectsOf } from './subjects.ts';

const REQUEST_MS = 5_000;
const DUPLICATE_WINDOW_MS = 120_000;
/** The most of an account's free quota that the stream reserves by default. */
const QUOTA_SHARE = 1 / 4;
export const NANOS_PER_MS = 1_000_000;

export interface FactLogLimits {
  readonly maxAgeMs: number;
  readonly maxBytes: number;
}

export interface LoggedFact {
  readonly sequence: number;
  readonly fact: Fact;
}

export class FactLog {
  readonly name: string;
  readonly #bus: Bus;
  readonly #cluster: string;
  readonly #subjects: Subjects;

  constructor(bus: Bus, cluster: string) {
    this.name = factStreamOf(cluster);
    this.#bus = bus;
    this.#cluster = cluster;
    this.#subjects = subjectsOf(cluster);
  }

  /** Undefined if the stream does not exist. */
  info(stream = this.name): Promise<StreamInfo | undefined> {
    return this.#request(`$JS.API.STREAM.INFO.${stream}`, {});
  }

  /** `wantedBytes`, or less if that would leave too little of the account's quota. A stream keeps its size. */
  async fittingBytes(wantedBytes: number): Promise<number> {
    const existing = Number((await this.info())?.config.max_bytes);
    if (existing > 0) return existing;
    const objects = await this.info(`KV_${bucketsOf(this.#cluster).objects}`);
    const account = await this.#request<AccountInfo>('$JS.API.INFO', undefined).catch((error: unknown) => {
      if (!hasCode(error, 'FORBIDDEN')) throw error;
      return undefined;
    });
    const storage = { storage: 'file', num_replicas: objects?.config.num_replicas ?? 1 } as const;
    return fittingBytes(storage, account, wantedBytes, QUOTA_SHARE);
  }

  /** Creates the stream with as many replicas as the objects have, or updates its limits. Errors: `CONFLICT`. */
  async ensure({ maxAgeMs, maxBytes }: FactLogLimits): Promise<void> {
    const { name } = this;
    const subject = this.#subjects.storedFacts();
    const limits = {
      max_age: Math.round(maxAgeMs) * NANOS_PER_MS,
      max_bytes: Math.round(maxBytes),
      duplicate_window: Math.min(Math.round(maxAgeMs), DUPLICATE_WINDOW_MS) * NANOS_PER_MS,
    };
    const config = (await this.info())?.config;
    if (!config) {
      const objects = await this.info(`KV_${bucketsOf(this.#cluster).objects}`);
      const storage = { storage: 'file', num_replicas: objects?.config.num_replicas };
      await this.#configure('CREATE', {
        name,
        subjects: [subject],
        ...storage,
        ...limits,
      });
    } else if (String(config.subjects) !== subject) {
      throw new TroupeError('CONFLICT', `stream ${name} exists, but its subject is not ${subject}`);
    } else if (config.max_age !== limits.max_age || config.max_bytes !== limits.max_bytes) {
      await this.#configure('UPDATE', { ...config, ...limits });
    }
  }

  async #configure(verb: 'CREATE' | 'UPDATE', config: object): Promise<void> {
    const subject = `$JS.API.STREAM.${verb}.${this.name}`;
    await this.#request(subject, config).catch((error: Error) => {
      if (!isWindowTooLong(error.cause)) throw error;
      return this.#request(subject, { ...config, duplicate_window: 0 });
    });
  }

  /** Fails unless the stream ends at `lastSequence`. Resolves to the sequence to expect next time. */
  async append(name: string, fact: Fact, lastSequence: number): Promise<number> {
    const headers = { 'Nats-Msg-Id': fact.id, 'Nats-Expected-Last-Sequence': String(lastSequence) };
    const subject = this.#subjects.storedFact(fact.subject, name);
    const ack = await this.#request<{ seq: number }>(subject, fact, headers);
    if (!ack?.seq) throw new TroupeError('UNAVAILABLE', `stream ${this.name} did not acknowledge a fact`);
    return Math.max(ack.seq, lastSequence);
  }

  /** The first fact at or after `sequence` whose key matches `filter`. Foreign messages are skipped. */
  async next(sequence: number, filter = '>'): Promise<LoggedFact | undefined> {
    for (let seq = Math.max(1, sequence); ; ) {
      const query = { seq, next_by_subj: this.#subjects.storedFacts(filter) };
      const reply = await this.#request<{ message: { seq: number; data?: string } }>(
        `$JS.API.STREAM.MSG.GET.${this.name}`,
        query,
      );
      if (!reply) return undefined;
      const fact = factIn(reply.message.data);
      if (fact) return { sequence: reply.message.seq, fact };
      seq = reply.message.seq + 1;
    }
  }

  /** The last fact of this name about an object. */
  async last(key: string, name: string): Promise<LoggedFact | undefined> {
    const reply = await this.#request<{ message: { seq: number; data?: string } }>(
      `$JS.API.STREAM.MSG.GET.${this.name}`,
      { last_by_subj: this.#subjects.storedFact(key, name) },
    );
    const fact = reply && factIn(reply.message.data);
    return fact && { sequence: reply.message.seq, fact };
  }

  /** Removes the facts about an object: all, or those before `sequence`. */
  async purge(key: string, sequence?: number): Promise<void> {
    // nats-server takes the sequence 1 for no limit.
    if (sequence === 1) return;
    const filter = this.#subjects.storedFacts(key);
    await this.#request(`$JS.API.STREAM.PURGE.${this.name}`, { filter, seq: sequence });
  }

  /** The last fact, and the sequence at which the stream ends. */
  async end(): Promise<{ readonly sequence: number; readonly fact?: Fact }> {
    const { first_seq: first = 1, last_seq: sequence = 0 } = (await this.info())?.state ?? {};
    for (let at = sequence; at >= Math.max(1, first); at -= 1) {
      const found = await this.next(at);
      if (found) return { sequence, fact: found.fact };
    }
    return { sequence };
  }

  /** Undefined if the stream or message does not exist. */
  async #request<T>(subject: string, body: object | undefined, headers?: Headers): Promise<T | undefined> {
    const reply = await this.#bus
      .request(subject, encode(body), { timeoutMs: REQUEST_MS, headers })
      .catch((cause: unknown) => {
        if (!hasCode(cause, 'UNAVAILABLE')) throw cause;
        throw new TroupeError(
          'UNAVAILABLE',
          `stored facts need a NATS server with JetStream: ${cause.message}`,
          { cause },
        );
      });
    const response = decode(reply.data) as (T & { error?: ApiError }) | undefined;
    if (!response?.error) return response;
    const code = response.error.err_code;
    if (code === JS_ERROR.streamNotFound || code === JS_ERROR.messageNotFound) return undefined;
    throw fromJetStreamError(new JetStreamError(response.error), `stream ${this.name}`);
  }
}

function factIn(base64 = ''): Fact | undefined {
  try {
    const fact = decode(Buffer.from(base64, 'base64')) as Fact;
    return fact.specversion === '1.0' && Number.isInteger(fact.data.revision) ? fact : undefined;
  } catch {
    return undefined;
  }
}
