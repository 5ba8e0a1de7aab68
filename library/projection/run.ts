// Runs a projection on the replica that holds it, until that fails or must start again.
//
// One loop delivers batches, and another stores the position. So a slow batch does not cost this replica its turn.
//
// The store is the log: every actor's last commit is in it, so a rebuild is a read from the first revision. Only the
// tombstones of deleted actors expire. If one may have expired before its header was read, a rebuild follows, and
// `prune` stands for the lost deletions.
import type { ActorDefinition } from '../../actors/resources/index.ts';
import { readMark } from '../../actors/runtime/index.ts';
import { backgroundOf } from '../../messaging/background-clock.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { type ActorId, idOfKey } from '../../messaging/identity.ts';
import type { Bucket, Message, Subscription, World } from '../../messaging/ports.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { type ChangedActor, ChangedActors } from './changed-actors.ts';
import { type Position, readPosition, type StoredPosition, writePosition } from './position.ts';
import { readChange } from './read-change.ts';
import type { RefusalSearch, Rejection } from './refusal-search.ts';
import { type RefusedActor, RefusedActors } from './refused-actors.ts';
import type { ActorChange, ApplyChanges, ProjectionOptions } from './types.ts';

const SAVE_MS = 1_000;
/** How often a position is stored that has only moved over the commits of other kinds. */
const IDLE_SAVE_MS = 30_000;
/** A write of the position causes a few others, which must not keep an idle store busy. */
const IDLE_REVISIONS = 8;
const SLOW_BATCH_MS = 60_000;
const MAX_CONVERTED = 16;
/** After this long with refused actors, the next batch of the others has its turn. */
const RETRIES_MS = 250;
/** The first batch of a turn can fail before the headers of any other actor have arrived. */
const HEADERS_MS = 250;

export interface RunOptions extends ProjectionOptions {
  readonly world: Pick<World, 'bus' | 'clock' | 'trace'>;
  readonly definition: ActorDefinition;
  readonly id: ActorId;
  readonly subject: string;
  readonly apply: ApplyChanges;
}

/** The holder's reply on the projection's subject. */
export interface RunProgress {
  /** The commits up to this revision are known, and those up to the next are delivered. */
  readonly seen: number;
  readonly delivered: number;
  /** While every actor is being delivered, or must be: since when, in epoch milliseconds. */
  readonly rebuildingSince?: number | undefined;
  /** Describes the oldest refused actor that is not set aside. */
  readonly refusal?: string | undefined;
}

export class Run {
  /** Set while the user's function runs. It never rejects. */
  applying: Promise<unknown> | undefined;
  readonly #options: RunOptions;
  readonly #bucket: Bucket;
  readonly #changed: ChangedActors;
  readonly #refused: RefusedActors;
  readonly #search: RefusalSearch;
  readonly #ending = sharedAbortController();
  #position: Position;
  #sequence: number;
  readonly #converted: Set<string>;
  /** No tombstone up to this revision was missed. */
  #checked: number;
  /** The rebuild ends when this revision is delivered. */
  #rebuildEnd: number | undefined;
  #isPruned = false;
  #savedAt: number;
  #checking = Promise.resolve();
  #nextCheck: Promise<void> | undefined;
  #requests: Subscription | undefined;
  #wake = (): void => {};

  constructor(options: RunOptions, bucket: Bucket, position: Position, search: RefusalSearch) {
    this.#search = search;
    this.#options = options;
    this.#bucket = bucket;
    this.#position = position;
    this.#sequence = position.sequence;
    this.#converted = new Set(position.converted);
    this.#checked = position.revision;
    this.#savedAt = options.world.clock.now();
    this.#changed = new ChangedActors(bucket, options.definition.kind.plural, position.revision);
    this.#refused = new RefusedActors({
      world: options.world,
      bucket,
      plural: options.definition.kind.plural,
      projection: options.name,
      holder: position.holder,
      checkTurn: () => this.#readOwnPosition(),
    });
  }

  /** The first number that it has not used. */
  get sequence(): number {
    return this.#sequence;
  }

  /** Ends when `stop` is aborted or a rebuild must start, and never before the user's function has ended. */
  async run(stop: AbortSignal, onProgress: () => void): Promise<void> {
    const { world, subject } = this.#options;
    const { signal } = this.#ending;
    await this.#refused.refresh();
    const end = () => this.#ending.abort();
    stop.addEventListener('abort', end);
    signal.addEventListener('abort', () => this.#wake());
    if (stop.aborted) end();
    this.#requests = world.bus.subscribe(subject, (message) => void this.#answer(message));
    const loops = [
      this.#changed.follow(this.#options.world.clock, signal, () => this.#wake()),
      this.#deliver(onProgress),
      this.#checkPeriodically(),
    ];
    try {
      await Promise.race(loops);
    } finally {
      end();
      stop.removeEventListener('abort', end);
      // A replica that is closing keeps its turn until its last batch has ended.
      if (!stop.aborted) this.stopAnswering();
      await Promise.allSettled([...loops, this.#checking]);
      this.stopAnswering();
      await this.#release().catch(() => {});
    }
  }

  /** The other replicas then take over, also if the user's function never ends. */
  stopAnswering(): void {
    this.#requests?.unsubscribe();
    this.#requests = undefined;
  }

  /** No commit up to this revision waits, except those of actors that are set aside. */
  get #delivered(): number {
    return Math.min(this.#changed.delivered, this.#refused.delivered);
  }

  async #deliver(onProgress: () => void): Promise<void> {
    const { batchSize = 500, prune } = this.#options;
    const { signal } = this.#ending;
    while (!signal.aborted) {
      await this.#retryRefused();
      const { rebuild } = this.#position;
      // `prune` would take a refused actor for a deleted one.
      const mayPrune = rebuild && !this.#isPruned && !this.#refused.oldest;
      if (mayPrune && this.#delivered >= (this.#rebuildEnd ?? Infinity)) {
        await this.#readOwnPosition();
        await this.#call(() => prune(rebuild.sequence, { signal }));
        this.#isPruned = true;
        continue;
      }
      const actors = this.#changed.take(batchSize);
      if (actors.length > 0) await this.#deliverBatch(actors, onProgress);
      else if (!signal.aborted && this.#refused.due().length === 0)
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
    }
  }

  async #deliverBatch(taken: readonly ChangedActor[], onProgress: () => void): Promise<void> {
    const refused = this.#refused;
    const revisions = new Map<string, number>();
    const attempt = async (actors: readonly ChangedActor[]) => {
      const changes = await this.#read(actors);
      const read = changes.map(({ revision }) => revision);
      const rejection = await this.#apply(changes);
      if (rejection) return rejection;
      for (const [index, { key }] of actors.entries()) revisions.set(key, read[index]!);
      this.#search.onAccepted({ ...actors.at(-1)!, last: read.at(-1)! });
      return undefined;
    };
    const batch = refused.divert(taken);
    if (batch.length > 0) {
      const rejection = await attempt(batch);
      const waiting = async () => {
        await backgroundOf(this.#options.world.clock).sleep(HEADERS_MS, this.#ending.signal);
        return this.#changed.waiting();
      };
      if (rejection) await this.#search.settle({ refused, attempt, waiting }, batch, rejection);
      onProgress();
    }
    this.#changed.finish(taken.map(({ key, last }) => revisions.get(key) ?? last));
  }

  async #retryRefused(): Promise<void> {
    const { clock } = this.#options.world;
    const untilMs = clock.monotonic() + RETRIES_MS;
    for (const actor of this.#refused.due()) {
      await this.#retry(actor);
      if (clock.monotonic() >= untilMs) return;
    }
  }

  /** Only a rebuild tries the state that `cancel` has set aside. A later state or a deletion is always tried. */
  async #retry(actor: RefusedActor): Promise<void> {
    const { key } = actor.stored;
    const [change] = await this.#read([{ key, last: actor.last }]);
    const { deleted } = change!;
    // An expired tombstone has no revision.
    const revision = change!.revision || actor.stored.revision;
    const isRebuilt = this.#position.rebuild && actor.untried !== undefined;
    if (!deleted && !isRebuilt && revision <= (actor.stored.setAsideAt ?? 0))
      return this.#refused.rest(actor);
    const rejection = await this.#apply([{ ...change!, revision }]);
    await (rejection ? this.#refused.postpone(actor, rejection.error) : this.#refused.remove(key));
  }

  async #read(actors: readonly Pick<ChangedActor, 'key' | 'last'>[]): Promise<ActorChange[]> {
    const { world, definition } = this.#options;
    await this.#readOwnPosition();
    const read = await Promise.all(
      actors.map((actor) => readChange(this.#bucket, definition, actor, this.#sequence++, world.clock.now())),
    );
    for (const { converted } of read) if (converted) this.#converted.add(converted);
    return read.map(({ change }) => change);
  }

  async #apply(changes: ActorChange[]): Promise<Rejection | undefined> {
    const { apply } = this.#options;
    const { signal } = this.#ending;
    try {
      await this.#call(() => apply(changes, { signal }));
      return undefined;
    } catch (error) {
      if (signal.aborted) throw error;
      return { error };
    }
  }

  async #call(work: () => unknown): Promise<void> {
    const { clock, trace } = this.#options.world;
    this.#ending.signal.throwIfAborted();
    const slow = clock.after(SLOW_BATCH_MS, () =>
      trace.log('warn', 'a projection has waited a minute for its function'),
    );
    const result = Promise.resolve().then(work);
    this.applying = result.catch(() => {});
    try {
      await result;
    } finally {
      this.applying = undefined;
      slow.cancel();
    }
  }

  async #checkPeriodically(): Promise<void> {
    const { signal } = this.#ending;
    while (!signal.aborted) {
      await this.#checkSoon();
      await backgroundOf(this.#options.world.clock).sleep(SAVE_MS, signal);
    }
  }

  /** Resolves after a check that has started after this call. Checks run one at a time. */
  #checkSoon(): Promise<void> {
    this.#nextCheck ??= this.#checking.then(() => {
      this.#nextCheck = undefined;
      return this.#ending.signal.aborted ? undefined : this.#check();
    });
    const check = this.#nextCheck;
    this.#checking = check.catch(() => {});
    return check;
  }

  async #check(): Promise<void> {
    const stored = await this.#readOwnPosition();
    await this.#refused.refresh();
    await this.#changed.skipOtherKinds();
    const { seen } = this.#changed;
    // The mark advances before tombstones are removed, so it is read after the headers.
    const { tombstoneRevision, compactedRevision } = await readMark(this.#bucket);
    const { rebuild } = stored.position;
    const hasMissed = tombstoneRevision > Math.max(this.#checked, rebuild?.revision ?? 0);
    const missed = hasMissed ? 'the store has removed deletions that were not delivered' : undefined;
    // An actor whose commit was replaced before its header was read has a later one, up to this revision.
    if (rebuild && seen >= rebuild.revision) this.#rebuildEnd ??= await this.#bucket.lastRevision();
    const staleBecause = stored.position.staleBecause ?? missed;
    const position = { ...this.#current(stored.position, seen), staleBecause };
    if (this.#isWorthSaving(stored.position, position, compactedRevision))
      await this.#save(position, stored.revision);
    this.#checked = seen;
    this.#position = position;
    // A rebuild runs to its end, so that one which takes longer than the history lasts still makes progress.
    if (position.staleBecause && !position.rebuild) this.#ending.abort();
    this.#wake();
  }

  #current(stored: Position, checked: number): Position {
    return {
      ...stored,
      revision: Math.min(this.#changed.delivered, checked),
      complete: this.#refused.complete,
      sequence: this.#sequence,
      converted: this.#converted.size > 0 ? [...this.#converted].slice(-MAX_CONVERTED) : undefined,
      rebuild: this.#isPruned ? undefined : stored.rebuild,
    };
  }

  #isWorthSaving(before: Position, after: Position, compactedRevision: number): boolean {
    if (after.rebuild !== before.rebuild || after.staleBecause !== before.staleBecause) return true;
    const sinceMs = Math.abs(this.#options.world.clock.now() - this.#savedAt);
    if (after.sequence > before.sequence) return sinceMs >= SAVE_MS;
    // Tombstones expire after the values, and must not pass the stored position.
    const isBehind = after.revision > before.revision + IDLE_REVISIONS || compactedRevision > before.revision;
    return isBehind && after.revision > before.revision && sinceMs >= IDLE_SAVE_MS;
  }

  async #save(position: Position, revision: number): Promise<void> {
    await writePosition(this.#bucket, this.#options.id, position, revision);
    this.#savedAt = this.#options.world.clock.now();
  }

  async #release(): Promise<void> {
    const { position, revision } = await this.#readOwnPosition();
    await this.#save({ ...this.#current(position, this.#checked), holder: '' }, revision);
  }

  /** Errors: `CONFLICT` if this replica no longer holds the projection. */
  async #readOwnPosition(): Promise<StoredPosition> {
    const stored = await readPosition(this.#bucket, this.#options.id);
    if (stored?.position.holder === this.#position.holder) return stored;
    throw new TroupeError('CONFLICT', 'another replica has taken over, or the store has gone back');
  }

  async #answer(message: Message): Promise<void> {
    const isFresh = message.data.length > 0;
    // The periodic check meets the same failure, and ends the run.
    if (isFresh) await this.#checkSoon().catch(() => {});
    const { rebuild, staleBecause } = this.#position;
    const { oldest } = this.#refused;
    const progress: RunProgress = {
      seen: this.#checked,
      delivered: Math.min(this.#delivered, this.#checked),
      refusal: oldest && `it refuses "${idOfKey(oldest.key).name}": ${oldest.message}`,
      rebuildingSince: rebuild?.startedAt ?? (staleBecause ? this.#savedAt : undefined),
    };
    message.respond(encode(progress));
  }
}

/** Asks the replica that runs a projection. Undefined if none answers. With `isFresh`, it checks the store first. */
export async function askRun(
  { world, subject }: Pick<RunOptions, 'world' | 'subject'>,
  isFresh: boolean,
): Promise<RunProgress | undefined> {
  const data = isFresh ? encode({ fresh: true }) : new Uint8Array(0);
  try {
    const reply = await world.bus.request(subject, data, { timeoutMs: 1_500, isBackground: true });
    return decode(reply.data) as RunProgress;
  } catch (error) {
    if (error instanceof TroupeError && error.code !== 'FORBIDDEN') return undefined;
    throw error;
  }
}
