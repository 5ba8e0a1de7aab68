// What `app.project` returns. Each replica has one, and they take turns through the stored position: a replica takes it
// with a compare-and-set when it is free, or when its holder has stopped answering.
import { asDurable } from '../../actors/machines/index.ts';
import { readRefusals } from '../../actors/resources/index.ts';
import { newestVersion, objectBucket, readMark } from '../../actors/runtime/index.ts';
import { backgroundOf } from '../../messaging/background-clock.ts';
import type { World } from '../../messaging/ports.ts';
import { exponential, keepRunning, poll, updateWithRetry } from '../../messaging/retry.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { atLeast, checkArgument, fields, refuseOptions } from '../../schemas/options.ts';
import { type Position, readPosition, type StoredPosition, writePosition } from './position.ts';
import { RefusalSearch } from './refusal-search.ts';
import { askRun, Run, type RunOptions } from './run.ts';
import type { ProjectionStatus } from './types.ts';

const ASK_MS = 1_000;
/** A holder that has not answered for this long loses its turn. */
const SILENCE_MS = 5_000;
const RETRY_DELAY = exponential(250, 10_000);
const POLL_DELAY = exponential(5, 250);
/** How long `close` waits for the user's function. */
const CLOSE_MS = 5_000;
const SEQUENCES_PER_MS = 1_000;
/** Lower, so that a store in memory neither prunes the rows of a durable store nor overtakes its writes. */
const SEQUENCES_PER_MS_IN_MEMORY = 100;
/**
 * More sequence numbers than a holder can use between two writes of its position. It is skipped only after a silence,
 * so the numbers do not run ahead of the time.
 */
const SEQUENCE_GAP = SILENCE_MS * SEQUENCES_PER_MS;
/** The versions that the store keeps of one key. */
const KEPT_VERSIONS = 64;
const MAX_ROUNDS = 4;

const WAIT_OPTIONS = fields<{ withinMs: number }>({ withinMs: atLeast(0) });

export interface ProjectionParts extends RunOptions {
  readonly world: Pick<World, 'bus' | 'store' | 'clock' | 'random' | 'trace'>;
  readonly cluster: string;
  /** Resolves with `work`. In virtual time, it moves the clock meanwhile. */
  readonly inTime: <T>(work: Promise<T>) => Promise<T>;
  readonly onClosed: () => void;
  readonly isInMemory?: boolean;
}

type Objects = Awaited<ReturnType<typeof objectBucket>>;

/** Delivers the actors of a kind to a function, until it or its app is closed. */
export class Projection implements AsyncDisposable {
  readonly #parts: ProjectionParts;
  readonly #holder: string;
  readonly #closing = sharedAbortController();
  readonly #running: Promise<void>;
  #objects: Objects | undefined;
  #run: Run | undefined;
  #search: RefusalSearch | undefined;
  #error: string | undefined;
  /** From the holder's last reply to `caughtUp`. */
  #refusal: string | undefined;

  /** @internal */
  constructor(parts: ProjectionParts) {
    const { clock, random, trace } = parts.world;
    this.#parts = parts;
    this.#holder = random.token(12);
    const onError = (error: unknown) => {
      this.#error = error instanceof Error ? error.message : String(error);
      const { stack } =
        error instanceof Error && !(error instanceof TroupeError) ? error : { stack: undefined };
      trace.log('warn', 'a projection failed, and will try again', { message: this.#error, stack });
    };
    const policy = { clock: backgroundOf(clock), delayMs: RETRY_DELAY, onError };
    this.#running = keepRunning(policy, this.#closing.signal, (progressed) => this.#takeTurn(progressed));
  }

  /**
   * Resolves when every write that was acknowledged before this call has been delivered, by any replica.
   * It does not wait for an actor that `cancel` has set aside.
   * Errors: `TIMEOUT` after `withinMs`, by default a minute; `UNAVAILABLE` once it is closed.
   */
  async caughtUp(options: { readonly withinMs?: number } = {}): Promise<void> {
    checkArgument(WAIT_OPTIONS, options, 'options');
    const { withinMs = 60_000 } = options;
    const { world, inTime, name } = this.#parts;
    const ending = sharedAbortController();
    const timer = world.clock.after(withinMs, () => ending.abort());
    const end = () => ending.abort();
    const ended = new Promise<false>((resolve) =>
      ending.signal.addEventListener('abort', () => resolve(false)),
    );
    this.#closing.signal.addEventListener('abort', end);
    if (this.#closing.signal.aborted) end();
    // Virtual time stands still while the user's function waits for real work.
    const sleep = async (ms: number) => {
      await this.#run?.applying;
      await inTime(world.clock.sleep(ms, ending.signal));
    };
    const policy = { clock: { monotonic: () => world.clock.monotonic(), sleep }, delayMs: POLL_DELAY };
    try {
      if (await Promise.race([poll(policy, ending.signal, this.#catchUpCheck()), ended])) return;
    } finally {
      timer.cancel();
      this.#closing.signal.removeEventListener('abort', end);
    }
    if (this.#closing.signal.aborted)
      throw new TroupeError('UNAVAILABLE', `the projection "${name}" is closed`);
    const causes = [this.#refusal, this.#error && `its last failure here: ${this.#error}`].filter(Boolean);
    const text = `the projection "${name}" did not catch up in ${withinMs} ms`;
    throw new TroupeError('TIMEOUT', [text, ...causes].join('; '));
  }

  /** How far the projection lags, on whichever replica it runs. Errors: `UNAVAILABLE`, `TIMEOUT`. */
  status(): Promise<ProjectionStatus> {
    return this.#parts.inTime(this.#readStatus());
  }

  /** Delivers every actor again, as after a change of your table. Errors: `UNAVAILABLE`, `TIMEOUT`. */
  rebuild(): Promise<void> {
    const request = updateWithRetry({ maxAttempts: 20, conflicts: ['STALE_REVISION'] }, async () => {
      const bucket = await this.#bucket();
      const stored = await readPosition(bucket, this.#parts.id);
      if (!stored) return;
      const position = { ...stored.position, staleBecause: 'a rebuild was requested' };
      await writePosition(bucket, this.#parts.id, position, stored.revision);
    });
    return this.#parts.inTime(request);
  }

  /** Leaves the projection to the other replicas, after waiting up to five seconds for a running batch. */
  close(): Promise<void>;
  async close(...extra: unknown[]): Promise<void> {
    refuseOptions(extra, 'close');
    const { world, inTime, onClosed } = this.#parts;
    const waited = new AbortController();
    this.#closing.abort();
    await inTime(Promise.race([this.#running, world.clock.sleep(CLOSE_MS, waited.signal)]));
    waited.abort();
    this.#run?.stopAnswering();
    onClosed();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #bucket(): Promise<Objects> {
    this.#objects ??= await objectBucket(this.#parts, { create: false });
    return this.#objects;
  }

  async #takeTurn(progressed: () => void): Promise<void> {
    const { signal } = this.#closing;
    const bucket = await this.#bucket();
    const stored = await this.#untilFree(bucket);
    if (signal.aborted) return;
    const position = await this.#startingPosition(bucket, stored?.position);
    try {
      await writePosition(bucket, this.#parts.id, position, stored?.revision ?? 0);
    } catch (error) {
      if (hasCode(error, 'STALE_REVISION')) return;
      throw error;
    }
    if (position.rebuild && position.rebuild !== stored?.position.rebuild) this.#logRebuild(stored, position);
    if (this.#search?.epoch !== position.epoch)
      this.#search = new RefusalSearch(this.#parts.world, position.epoch);
    this.#run = new Run(this.#parts, bucket, position, this.#search);
    await this.#run.run(signal, () => {
      this.#error = undefined;
      progressed();
    });
  }

  async #untilFree(bucket: Objects): Promise<StoredPosition | undefined> {
    const clock = backgroundOf(this.#parts.world.clock);
    let stored: StoredPosition | undefined;
    let heardAt = clock.monotonic();
    await poll({ clock, delayMs: ASK_MS }, this.#closing.signal, async () => {
      const before = stored;
      if (before && (await askRun(this.#parts, false))) {
        heardAt = clock.monotonic();
        return false;
      }
      stored = await readPosition(bucket, this.#parts.id);
      if (stored?.revision !== before?.revision) heardAt = clock.monotonic();
      const holder = stored?.position.holder;
      return !holder || holder === this.#holder || clock.monotonic() - heardAt >= SILENCE_MS;
    });
    return stored;
  }

  async #startingPosition(bucket: Objects, stored: Position | undefined): Promise<Position> {
    const nowMs = this.#parts.world.clock.now();
    const { tombstoneRevision } = await readMark(bucket);
    const gap = stored?.holder && stored.holder !== this.#holder ? SEQUENCE_GAP : 0;
    const unused = Math.max(this.#run?.sequence ?? 0, (stored?.sequence ?? 0) + gap);
    // With the time, the numbers also rise after the store has gone back or was replaced.
    const perMs = this.#parts.isInMemory ? SEQUENCES_PER_MS_IN_MEMORY : SEQUENCES_PER_MS;
    const sequence = Math.max(nowMs * perMs, unused);
    const epoch = bucket.epoch.revision;
    const version = newestVersion(this.#parts.definition);
    const own = { holder: this.#holder, sequence, epoch, version };
    if (stored?.epoch === epoch && stored.version === version && !this.#wasConverted(stored)) {
      const isComplete = !stored.staleBecause && tombstoneRevision <= stored.revision;
      if (stored.rebuild || isComplete) return { ...stored, ...own };
    }
    const rebuild = { revision: await bucket.lastRevision(), sequence, startedAt: nowMs };
    return { ...own, revision: 0, rebuild };
  }

  /** As in a rolling update, if the former release has delivered what this one had stored. */
  #wasConverted({ converted = [] }: Position): boolean {
    return converted.includes(asDurable(this.#parts.definition).release());
  }

  #logRebuild(stored: StoredPosition | undefined, { epoch, version }: Position): void {
    if (!stored) return;
    const { position } = stored;
    let reason = position.staleBecause ?? 'the store has removed deletions that were not delivered';
    if (this.#wasConverted(position)) reason = 'another release has delivered actors with its own status';
    if (position.version !== version) reason = 'the kind has another version';
    if (position.epoch !== epoch) reason = 'the store has gone back';
    this.#parts.world.trace.log('info', 'a projection delivers every actor again', { reason });
  }

  /**
   * A write whose header was not read yet can have been replaced, and the store can have removed it. So the target
   * moves to the store's end until too few commits have followed for that, or several backlogs have been read.
   */
  #catchUpCheck(): () => Promise<boolean> {
    let target: number | undefined;
    let rounds = 0;
    const check = async () => {
      const bucket = await this.#bucket();
      if (target === undefined || target < bucket.epoch.revision) target = await bucket.lastRevision();
      const progress = await askRun(this.#parts, true);
      this.#refusal = progress?.refusal;
      if (!progress || progress.rebuildingSince !== undefined || progress.seen < target) return false;
      if (rounds < MAX_ROUNDS) {
        const end = await bucket.lastRevision();
        rounds = end - target < KEPT_VERSIONS ? MAX_ROUNDS : rounds + 1;
        target = end;
      }
      return rounds === MAX_ROUNDS && progress.delivered >= target;
    };
    return () =>
      this.#parts.inTime(check()).catch((error: unknown) => {
        if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'NOT_FOUND')) return false;
        throw error;
      });
  }

  async #deliveredBy(stored: Position | undefined): Promise<number> {
    const { definition, name } = this.#parts;
    const { items } = await readRefusals(await this.#bucket(), definition.kind.plural);
    const awaited = items.filter(
      ({ projection, setAsideAt }) => projection === name && setAsideAt === undefined,
    );
    return Math.min(stored?.revision ?? 0, ...awaited.map(({ revision }) => revision - 1));
  }

  async #readStatus(): Promise<ProjectionStatus> {
    const { world, definition, id } = this.#parts;
    const bucket = await this.#bucket();
    const progress = await askRun(this.#parts, true);
    const stored = progress ? undefined : (await readPosition(bucket, id))?.position;
    const since = progress ? progress.rebuildingSince : stored?.rebuild?.startedAt;
    const delivered = progress?.delivered ?? (await this.#deliveredBy(stored));
    const oldestAt = since ?? (await bucket.next!(`${definition.kind.plural}.>`, delivered + 1))?.createdAt;
    const lagMs = oldestAt === undefined ? 0 : Math.max(1, world.clock.now() - oldestAt);
    if (lagMs === 0 && progress) this.#error = undefined;
    const isRebuilding = since !== undefined || (!progress && (!stored || stored.staleBecause !== undefined));
    const error = this.#error ?? progress?.refusal;
    return {
      isRunning: progress !== undefined,
      isRebuilding,
      lagMs,
      ...(error && { error }),
    };
  }
}
