// The listed actors of one projection, which its function has refused, and when each is tried again.
//
// Each is delivered alone, between the batches of the others. The stored list stands for all of its later changes too,
// so every turn starts with a look at each listed actor.
import {
  failureOfRefusal,
  type RefusedChange,
  type RefusedChanges,
  readRefusals,
  updateRefusals,
} from '../../actors/resources/index.ts';
import type { Bucket, World } from '../../messaging/ports.ts';
import { backOff } from '../../schemas/back-off.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { timestamp } from '../../schemas/time.ts';
import type { ChangedActor } from './changed-actors.ts';

/** For all projections of a kind. Beyond them, a refused actor holds up its projection. */
export const REFUSED_LIMITS = { actors: 500, bytes: 128 * 2 ** 10 };
const MAX_MESSAGE_LENGTH = 256;
const FIRST_RETRY_MS = 1_000;
const MAX_RETRY_MS = 30_000;

export interface RefusedActorsOptions {
  readonly world: Pick<World, 'clock' | 'trace'>;
  readonly bucket: Bucket;
  readonly plural: string;
  readonly projection: string;
  readonly holder: string;
  /** Rejects if this replica no longer holds the projection. */
  readonly checkTurn: () => Promise<unknown>;
}

export interface RefusedActor {
  stored: RefusedChange;
  /** The revision of its last commit that this turn has seen, or 0. The store may have lost the listed one. */
  last: number;
  /** The first revision that this turn has not looked at yet. */
  untried: number | undefined;
  /** In monotonic time. */
  dueAt: number;
  failures: number;
}

export class RefusedActors {
  readonly #options: RefusedActorsOptions;
  #byKey = new Map<string, RefusedActor>();
  #revision = 0;

  constructor(options: RefusedActorsOptions) {
    this.#options = options;
  }

  /** The oldest one that is not set aside. */
  get oldest(): RefusedChange | undefined {
    return [...this.#byKey.values()].find(({ stored }) => stored.setAsideAt === undefined)?.stored;
  }

  /** No commit of a listed actor up to this revision is missing. */
  get complete(): number {
    return Math.min(...[...this.#byKey.values()].map(({ stored }) => stored.revision)) - 1;
  }

  /** The same, except that one attempt is enough for an actor that is set aside. */
  get delivered(): number {
    const awaited = ({ stored, untried = Infinity }: RefusedActor) =>
      stored.setAsideAt === undefined ? stored.revision : untried;
    return Math.min(...[...this.#byKey.values()].map(awaited)) - 1;
  }

  has(key: string): boolean {
    return this.#byKey.has(key);
  }

  /** Reads what operators and former holders have written. */
  async refresh(): Promise<void> {
    const { bucket, plural, projection, holder } = this.#options;
    const list = await readRefusals(bucket, plural);
    const isInherited = (one: RefusedChange) => one.projection === projection && one.holder !== holder;
    if (!list.items.some(isInherited)) return this.#adopt(list);
    await this.#update((items) => items.map((one) => (isInherited(one) ? { ...one, holder } : one)));
  }

  /** Makes the listed actors of a batch due, and returns the others. */
  divert(batch: readonly ChangedActor[]): ChangedActor[] {
    for (const { key, first, last } of batch) {
      const actor = this.#byKey.get(key);
      if (!actor) continue;
      actor.last = Math.max(actor.last, last);
      actor.untried ??= first;
      actor.dueAt = Math.min(actor.dueAt, this.#options.world.clock.monotonic());
    }
    return batch.filter(({ key }) => !this.has(key));
  }

  /** The longest waiting first. */
  due(): RefusedActor[] {
    const nowMs = this.#options.world.clock.monotonic();
    const due = [...this.#byKey.values()].filter(({ dueAt }) => dueAt <= nowMs);
    return due.sort((left, right) => left.dueAt - right.dueAt);
  }

  /** Errors: `TOO_LARGE` if the list is full. */
  async add({ key, first }: ChangedActor, error: unknown): Promise<void> {
    const { world, projection, holder } = this.#options;
    const message = messageOf(error);
    const added = { projection, key, revision: first, message, since: timestamp(world.clock.now()), holder };
    await this.#update((items) => {
      const all = [...items.filter((one) => !this.#isOf(key, one)), added];
      if (fits(all)) return all;
      const text = `the list of refused actors is full, so "${key}" holds up the others: ${message}`;
      throw new TroupeError('TOO_LARGE', text);
    });
    const stack = error instanceof Error ? error.stack : undefined;
    const text = 'a projection has refused an actor, and goes on with the others';
    world.trace.log('warn', text, { key, message, stack });
  }

  async remove(key: string): Promise<void> {
    await this.#update((items) => items.filter((one) => !this.#isOf(key, one)));
  }

  /** Until its next change, or a `retry`. */
  rest(actor: RefusedActor): void {
    actor.untried = undefined;
    actor.dueAt = Infinity;
  }

  /** The list gets the new error only if that has another cause. */
  async postpone(actor: RefusedActor, error: unknown): Promise<void> {
    const { stored } = actor;
    const delayMs = backOff(actor.failures++, FIRST_RETRY_MS, MAX_RETRY_MS);
    actor.untried = undefined;
    actor.dueAt = this.#options.world.clock.monotonic() + delayMs;
    const message = messageOf(error);
    if (failureOfRefusal({ ...stored, message }).cause === failureOfRefusal(stored).cause) return;
    await this.#update((items) => {
      const all = items.map((one) => (this.#isOf(stored.key, one) ? { ...one, message } : one));
      return fits(all) ? all : [...items];
    });
  }

  #isOf(key: string, refusal: RefusedChange): boolean {
    return refusal.key === key && refusal.projection === this.#options.projection;
  }

  async #update(change: (items: readonly RefusedChange[]) => RefusedChange[]): Promise<void> {
    const { bucket, plural, checkTurn } = this.#options;
    this.#adopt(await updateRefusals(bucket, plural, (items) => checkTurn().then(() => change(items))));
  }

  #adopt({ items, revision }: RefusedChanges): void {
    if (revision <= this.#revision) return;
    const { world, projection } = this.#options;
    const known = this.#byKey;
    const dueAt = world.clock.monotonic();
    this.#revision = revision;
    this.#byKey = new Map();
    for (const stored of items.filter((one) => one.projection === projection)) {
      const actor = known.get(stored.key) ?? {
        stored,
        last: 0,
        untried: stored.revision,
        dueAt,
        failures: 0,
      };
      if (stored.request !== actor.stored.request) actor.dueAt = dueAt;
      actor.stored = stored;
      this.#byKey.set(stored.key, actor);
    }
  }
}

function fits(items: readonly RefusedChange[]): boolean {
  const { actors, bytes } = REFUSED_LIMITS;
  return items.length <= actors && Buffer.byteLength(JSON.stringify(items)) <= bytes;
}

function messageOf(error: unknown): string {
  return String((error instanceof Error && error.message) || error).slice(0, MAX_MESSAGE_LENGTH);
}
