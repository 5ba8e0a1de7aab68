// The optional JetStream stream of facts, reached through the JetStream API on the bus.

import { hasCode, TroupeError } from '../schemas/errors.ts';
import { decode, encode } from './envelope.ts';
import type { Fact } from './fact.ts';
import { createFitted, fittingBytes } from './nats/account-limits.ts';
import { readAccount } from './nats/account-quota.ts';
import {
  type ApiError,
  createDespiteRace,
  fromJetStreamError,
  isWindowTooLong,
  JetStreamError,
  JS_ERROR,
  mayExist,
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

  /**
   * Creates the stream with `maxBytes`, or less if that would leave too little of the account's quota. Resolves to its
   * size. An existing stream keeps its own.
   */
  async reserve(limits: FactLogLimits): Promise<number> {
    const { config } = (await this.info()) ?? (await this.#create(limits, true));
    if (Number(config.max_bytes) > 0) return Number(config.max_bytes);
    return fittingBytes(config, await this.#account(), { ...limits, share: QUOTA_SHARE });
  }

  /** Creates the stream with as many replicas as the objects have, or updates its limits. Errors: `CONFLICT`. */
  async ensure(limits: FactLogLimits): Promise<void> {
    const subject = this.#subjects.storedFacts();
    const { config } = (await this.info()) ?? (await this.#create(limits, false));
    if (String(config.subjects) !== subject)
      throw new TroupeError('CONFLICT', `stream ${this.name} exists, but its subject is not ${subject}`);
    const wanted = { ...config, ...settingsOf(limits) };
    if (config.max_age === wanted.max_age && config.max_bytes === wanted.max_bytes) return;
    const update = `$JS.API.STREAM.UPDATE.${this.name}`;
    await this.#request(update, wanted).catch((error: unknown) => {
      if (!isWindowTooLong(error)) throw error;
      return this.#request(update, { ...wanted, duplicate_window: 0 });
    });
  }

  /** If another process has created the stream first, resolves to that one. */
  async #create(limits: FactLogLimits, mayShrink: boolean): Promise<StreamInfo> {
    const { name } = this;
    const objects = await this.info(`KV_${bucketsOf(this.#cluster).objects}`);
    const storage = { storage: 'file', num_replicas: objects?.config.num_replicas ?? 1 } as const;
    const sizing = { maxBytes: limits.maxBytes, share: QUOTA_SHARE };
    const account = () => this.#account();
    const maxBytes = mayShrink ? fittingBytes(storage, await account(), sizing) : limits.maxBytes;
    const config = {
      name,
      subjects: [this.#subjects.storedFacts()],
      ...storage,
      ...settingsOf({ ...limits, maxBytes }),
    };
    const create = async (fitted: object) =>
      (await createDespiteRace(() => this.#request<StreamInfo>(`$JS.API.STREAM.CREATE.${name}`, fitted)))!;
    try {
      return await createFitted(config, { sizing, mayShrink, account, create });
    } catch (error) {
      const existing = mayExist(error) && (await this.info());
      if (!existing) throw error;
      return existing;
    }
  }

  #account(): Promise<AccountInfo | undefined> {
    return readAccount((verb) => this.#request(`$JS.API.${verb}`, undefined));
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

function settingsOf({ maxAgeMs, maxBytes }: FactLogLimits) {
  return {
    max_age: Math.round(maxAgeMs) * NANOS_PER_MS,
    max_bytes: Math.round(maxBytes),
    duplicate_window: Math.min(Math.round(maxAgeMs), DUPLICATE_WINDOW_MS) * NANOS_PER_MS,
  };
}

function factIn(base64 = ''): Fact | undefined {
  try {
    const fact = decode(Buffer.from(base64, 'base64')) as Fact;
    return fact.specversion === '1.0' && Number.isInteger(fact.data.revision) ? fact : undefined;
  } catch {
    return undefined;
  }
}
