// Writes numbers through a test's own driver, and checks them with a final read and the test's limits.
//
// If a write was acknowledged before a read started, that read must return its number. This also holds for an
// acknowledgement after the writer had stopped waiting. Every other write is unknown, and may be present or
// absent. No number is sent twice, so none may be read twice.
import { retry } from '../../../messaging/retry.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { checkArgument, integer } from '../../../schemas/options.ts';
import { shortDuration } from '../../../schemas/time.ts';
import { type CheckerContext, endsWithin, errorText, RETRY_MS, refusalIn } from './attempts.ts';
import { breachesOf, measureLoad, outagesOf } from './load.ts';
import type { LoadOptions, WriteRecord, Writes, WritesResult } from './types.ts';
import { compareWrites, describeAnomalies, WritesError } from './write-comparison.ts';

const MAX_WRITES = 500_000;
const MAX_READ = 4 * MAX_WRITES;

export interface CheckRecord {
  readonly atMs: number;
  readonly result?: WritesResult;
  readonly error?: string;
  /** The error is about what the system did, and not that the check could not be made. */
  readonly isAnomaly?: boolean;
  /** When the first wrong write was sent, or the first exceeded limit began to count. */
  readonly sinceMs?: number;
  /** When a limit was exceeded. */
  readonly exceededAtMs?: number;
}

interface Interruption {
  readonly atMs: number;
  readonly error: string;
  readonly isOutage: boolean;
}

/** A mistake in `add` or `read`, which is not retried. */
class CallbackError extends TroupeError {
  constructor(message: string) {
    super('BAD_REQUEST', message);
  }
}

export class WriteChecker implements Writes {
  readonly name: string;
  readonly startMs: number;
  /** The first check that failed, or else the last one. */
  verdict: CheckRecord | undefined;
  /** When the last read that succeeded had started. */
  readAtMs: number | undefined;
  /** Why `acknowledged` has timed out, or writing has ended early. */
  readonly interruptions: Interruption[] = [];
  /** It has no `read`. */
  readonly isLoad: boolean;
  /** It has a `read` or a limit, which `check` must apply. */
  readonly hasRule: boolean;
  readonly timeoutMs: number;
  readonly #options: LoadOptions;
  readonly #context: CheckerContext;
  readonly #waitMs: number;
  readonly #records: WriteRecord[] = [];
  readonly #listeners = new Set<(n: number) => void>();
  readonly #writing = sharedAbortController();
  readonly #writers: Promise<unknown>;
  #failure: TroupeError | undefined;
  #hasRecovered = false;
  #openChecks = 0;

  constructor(name: string, options: LoadOptions, context: CheckerContext) {
    this.name = name;
    this.isLoad = !options.read;
    this.hasRule = (options.read ?? options.maxFailed ?? options.maxOutageMs) !== undefined;
    this.#options = options;
    this.#context = context;
    this.startMs = this.#now();
    this.timeoutMs = options.timeoutMs ?? 5_000;
    this.#waitMs = options.waitMs ?? 60_000;
    context.signal.addEventListener('abort', () => this.#writing.abort());
    this.#writers = Promise.all(Array.from({ length: options.concurrency ?? 1 }, () => this.#keepWriting()));
  }

  get history(): readonly WriteRecord[] {
    const redact = this.#context.redactor();
    return this.#records.map((record) =>
      record.error ? { ...record, error: redact(record.error) } : record,
    );
  }

  /** True if a call of `check` is under way, or was when the lab stopped. */
  get isChecking(): boolean {
    return this.#openChecks > 0;
  }

  async acknowledged(count: number): Promise<void> {
    checkArgument(integer(1), count, 'acknowledged: count');
    const { signal } = this.#writing;
    const earlier = this.#records.length;
    let seen = 0;
    let wake = (): void => {};
    const listener = (n: number): void => {
      if (n <= earlier) return;
      seen += 1;
      wake();
    };
    this.#listeners.add(listener);
    let isProgressing = true;
    while (isProgressing && seen < count)
      isProgressing = await this.#endsWithin(
        new Promise<void>((done) => (wake = done)),
        this.#waitMs,
        signal,
      );
    this.#listeners.delete(listener);
    if (this.#failure) throw this.#failure;
    if (seen >= count) return;
    const progress = `${this.name}: ${seen} of ${count} writes were acknowledged`;
    if (signal.aborted) throw new TroupeError('UNAVAILABLE', `${progress} before writing stopped`);
    const error = `${progress}, and none for ${shortDuration(this.#waitMs)}${this.#lastError()}`;
    this.interruptions.push({ atMs: this.#now(), error, isOutage: true });
    throw new TroupeError('TIMEOUT', error);
  }

  async stop(): Promise<void> {
    this.#writing.abort();
    await this.#writers;
  }

  async check(): Promise<WritesResult> {
    let result: WritesResult | undefined;
    let times: Pick<CheckRecord, 'sinceMs' | 'exceededAtMs'> = {};
    const record = (error?: Error): void => {
      // The end of the lab breaks off a check.
      if (this.#context.signal.aborted) return;
      this.#openChecks -= 1;
      if (this.verdict?.error !== undefined) return;
      const isAnomaly = error instanceof WritesError || undefined;
      this.verdict = { atMs: this.#now(), result, error: error?.message, isAnomaly, ...times };
    };
    this.#openChecks += 1;
    try {
      if (this.#options.maxOutageMs !== undefined) await this.#awaitRecovery(this.#options.maxOutageMs);
      await this.stop();
      if (this.#failure) throw this.#failure;
      if (this.#acknowledgedNumbers().length === 0) {
        const reason = `none of ${this.#records.length} writes was acknowledged, so nothing was tested`;
        throw new TroupeError('UNAVAILABLE', `${this.name}: ${reason}${this.#lastError()}`);
      }
      result = await this.#resultNow();
      const breaches = breachesOf(this.history, this.#options, this.timeoutMs);
      const wrong = [result.lost[0], result.duplicated[0]].flatMap((n) => (n ? this.#records[n - 1]! : []));
      const starts = [...wrong.map(({ startMs }) => startMs), ...breaches.map(({ sinceMs }) => sinceMs)];
      if (starts.length > 0) times = { sinceMs: Math.min(...starts), exceededAtMs: breaches[0]?.atMs };
      const problems = [describeAnomalies(result) || [], breaches.map(({ text }) => text)].flat();
      if (problems.length > 0) throw new WritesError(`${this.name}: ${problems.join('; ')}`, result);
      this.#refuseOpenOutage();
      record();
      return result;
    } catch (error) {
      record(error as Error);
      throw error;
    }
  }

  /** The length of an outage is unknown until it ends, so writing goes on until then or until the limit. */
  async #awaitRecovery(maxOutageMs: number): Promise<void> {
    const earlier = this.#records.length;
    let listener = (_: number): void => {};
    const next = new Promise<void>((done) => (listener = (n) => (n > earlier ? done() : undefined)));
    this.#listeners.add(listener);
    const pauseMs = Math.max(this.#options.intervalMs ?? 0, RETRY_MS);
    if (await this.#endsWithin(next, maxOutageMs + 2 * pauseMs, this.#writing.signal))
      this.#hasRecovered = true;
    this.#listeners.delete(listener);
  }

  #refuseOpenOutage(): void {
    if (this.#options.maxOutageMs === undefined || this.#hasRecovered) return;
    if (!outagesOf(this.#records).at(-1)?.isOpen) return;
    const reason = 'writing stopped during an outage, so its length is unknown';
    throw new TroupeError('UNAVAILABLE', `${this.name}: ${reason}${this.#lastError()}`);
  }

  async #resultNow(): Promise<WritesResult> {
    const { maxFailed, maxOutageMs } = this.#options;
    const acknowledged = this.#acknowledgedNumbers();
    const result = this.isLoad
      ? compareWrites(this.#records.length, acknowledged, acknowledged)
      : await this.#readAndCompare();
    if (!this.isLoad && (maxFailed ?? maxOutageMs) === undefined) return result;
    const { failed, longestOutageMs } = measureLoad(this.#records, this.timeoutMs);
    return { ...result, failed, longestOutageMs };
  }

  async #keepWriting(): Promise<void> {
    const { clock } = this.#context;
    const { signal } = this.#writing;
    const { intervalMs = 10 } = this.#options;
    // `add` may use the object that `lab.writes` is about to return.
    await clock.sleep(0, signal);
    while (!signal.aborted) {
      if (this.#records.length >= MAX_WRITES)
        return this.#fail(`more than ${MAX_WRITES} writes: raise intervalMs`);
      const { outcome } = await this.#writeNext();
      await clock.sleep(outcome === 'unknown' ? Math.max(intervalMs, RETRY_MS) : intervalMs, signal);
    }
  }

  async #writeNext(): Promise<WriteRecord> {
    const records = this.#records;
    const n = records.length + 1;
    const started = { n, startMs: this.#now(), outcome: 'unknown' } as const;
    records.push(started);
    const end = (fields: Partial<WriteRecord>): void => {
      records[n - 1] = { ...started, endMs: this.#now(), ...fields };
    };
    const write = async (): Promise<void> => {
      const pending = this.#options.add(n);
      if (typeof pending?.then !== 'function')
        return this.#fail('add must return a promise that resolves when the write is acknowledged');
      const reply = await pending;
      const error = reply === false ? 'add resolved to false' : refusalIn(reply);
      if (error) return end({ error });
      end({ outcome: 'acknowledged' });
      for (const listener of this.#listeners) listener(n);
    };
    const ended = write().catch((error: unknown) => end({ error: errorText(error) }));
    await this.#endsWithin(ended, this.timeoutMs);
    if (records[n - 1] === started)
      end({ error: `no reply within ${shortDuration(this.#now() - started.startMs)}` });
    return records[n - 1]!;
  }

  async #readAndCompare(): Promise<WritesResult> {
    const { clock, signal } = this.#context;
    const endsAt = clock.monotonic() + this.#waitMs;
    let patienceMs = this.timeoutMs;
    const retryIf = (error: unknown): boolean => !(error instanceof CallbackError);
    return retry({ clock, delayMs: RETRY_MS, withinMs: this.#waitMs, retryIf }, signal, async () => {
      const acknowledged = this.#acknowledgedNumbers();
      const startMs = this.#now();
      const read = this.#read();
      const leftMs = Math.max(RETRY_MS, endsAt - clock.monotonic());
      if (await this.#endsWithin(read, Math.min(patienceMs, leftMs))) {
        const numbers = await read;
        this.readAtMs = startMs;
        return compareWrites(this.#records.length, acknowledged, numbers);
      }
      // The read may hang on a dead connection, or only be slow.
      patienceMs *= 2;
      throw new Error('no reply');
    }).catch((cause: unknown) => {
      signal.throwIfAborted();
      if (!retryIf(cause)) throw cause;
      // The error gets no `cause`, because test runners print its fields, which can hold a driver's credentials.
      const reason = `no read succeeded within ${shortDuration(this.#waitMs)}`;
      throw new TroupeError('TIMEOUT', `${this.name}: ${reason}${this.#quote(errorText(cause))}`);
    });
  }

  async #read(): Promise<number[]> {
    const refusal = (reason: string) => new CallbackError(`${this.name}: read ${reason}`);
    const items = await this.#options.read!();
    const isList =
      typeof items === 'object' && items && (Symbol.iterator in items || Symbol.asyncIterator in items);
    if (!isList || Buffer.isBuffer(items))
      throw refusal('must return an array or another iterable of numbers');
    const numbers: number[] = [];
    for await (const item of items) {
      const isInteger = ['number', 'bigint', 'string'].includes(typeof item) && /^-?\d+$/.test(`${item}`);
      if (!isInteger)
        throw refusal(`must return integers, but item ${numbers.length} is ${describeItem(item)}`);
      if (numbers.push(Number(item)) > MAX_READ) throw refusal(`returned more than ${MAX_READ} items`);
    }
    return numbers;
  }

  #endsWithin(promise: Promise<unknown>, ms: number, signal = this.#context.signal): Promise<boolean> {
    return endsWithin({ clock: this.#context.clock, signal }, promise, ms);
  }

  #fail(reason: string): void {
    if (this.#failure) return;
    this.#failure = new CallbackError(`${this.name}: ${reason}`);
    this.interruptions.push({ atMs: this.#now(), error: this.#failure.message, isOutage: false });
    this.#writing.abort();
  }

  #acknowledgedNumbers(): number[] {
    return this.#records.filter(({ outcome }) => outcome === 'acknowledged').map(({ n }) => n);
  }

  #lastError(): string {
    const last = this.#records.findLast(({ error }) => error !== undefined);
    return last ? this.#quote(last.error!) : '';
  }

  #quote(error: string): string {
    return `; last error: ${this.#context.redactor()(error)}`;
  }

  #now(): number {
    return Math.round(this.#context.elapsedMs());
  }
}

/** Does not quote data, which could be secret. */
function describeItem(item: unknown): string {
  if (typeof item === 'string')
    return item === '' ? 'an empty string' : 'a string with other characters than digits';
  return Object(item) === item ? 'an object: map each row to its number' : String(item);
}
