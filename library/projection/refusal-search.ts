// Decides whether a batch has failed because of some of its actors, or because of an outage.
//
// The error does not tell, so another actor is delivered as a probe. An actor is refused if it fails alone, and the
// probe succeeds before and after it. A wrong verdict loses nothing, because a refused actor is still tried again.
import type { World } from '../../messaging/ports.ts';
import type { ChangedActor } from './changed-actors.ts';
import type { RefusedActors } from './refused-actors.ts';

/** So many failures only end the turn: most pass, and another replica may reach the database. */
const PLAIN_FAILURES = 3;
/** The count starts again after this long without a failure. */
const FORGET_MS = 600_000;
/** If no call succeeds for this long, the oldest actor is listed, since its kind may have no other. */
const KEEPS_FAILING_MS = 300_000;

/** What the user's function has thrown. */
export interface Rejection {
  readonly error: unknown;
}

export interface SearchScope {
  readonly refused: RefusedActors;
  /** The actors that wait behind the batch. */
  readonly waiting: () => Promise<readonly ChangedActor[]>;
  /** Delivers the current state of these actors. */
  readonly attempt: (actors: readonly ChangedActor[]) => Promise<Rejection | undefined>;
}

/** It outlasts the turns of its replica, within one epoch of the store. */
export class RefusalSearch {
  readonly epoch: number;
  readonly #world: Pick<World, 'clock' | 'random'>;
  /** The last two, since the next change of one of them may be what fails. */
  #accepted: ChangedActor[] = [];
  #failures = 0;
  #failedAt = -Infinity;
  #failingSince: number | undefined;

  constructor(world: Pick<World, 'clock' | 'random'>, epoch: number) {
    this.#world = world;
    this.epoch = epoch;
  }

  onAccepted(actor: ChangedActor): void {
    this.#accepted = [actor, ...this.#accepted.filter(({ key }) => key !== actor.key)].slice(0, 2);
    this.#failingSince = undefined;
  }

  /** Resolves when each actor of a failed batch is delivered or listed. Otherwise it rejects, which ends the turn. */
  async settle(scope: SearchScope, batch: readonly ChangedActor[], rejection: Rejection): Promise<void> {
    const failingMs = this.#countFailure();
    if (this.#failures <= PLAIN_FAILURES) throw rejection.error;
    for await (const probe of this.#probes(scope, batch))
      if (!(await scope.attempt([probe]))) return bisect(scope, batch, probe);
    if (failingMs >= KEEPS_FAILING_MS && !scope.refused.oldest) {
      const alone = await scope.attempt(batch.slice(0, 1));
      if (alone) await scope.refused.add(batch[0]!, alone.error);
    }
    throw rejection.error;
  }

  /** Returns for how long no call has succeeded. */
  #countFailure(): number {
    const nowMs = this.#world.clock.monotonic();
    if (nowMs - this.#failedAt > FORGET_MS) {
      this.#failures = 0;
      this.#failingSince = undefined;
    }
    this.#failures += 1;
    this.#failedAt = nowMs;
    this.#failingSince ??= nowMs;
    return nowMs - this.#failingSince;
  }

  /** The random one finds an acceptable actor in the end, however many are refused. */
  async *#probes(
    { refused, waiting }: SearchScope,
    batch: readonly ChangedActor[],
  ): AsyncGenerator<ChangedActor> {
    const isUnlisted = ({ key }: ChangedActor) => !refused.has(key);
    const accepted = this.#accepted
      .filter(isUnlisted)
      .find(({ key }) => !batch.some((one) => one.key === key));
    if (accepted) yield accepted;
    const all = [...batch, ...(await waiting())].filter(isUnlisted);
    if (all.length > 1) yield* new Set([all.at(-1)!, all[this.#world.random.below(all.length)]!]);
  }
}

async function bisect(
  scope: SearchScope,
  actors: readonly ChangedActor[],
  probe: ChangedActor,
): Promise<void> {
  const rejection = await scope.attempt(actors);
  if (!rejection) return;
  if (actors.length > 1) {
    const half = Math.ceil(actors.length / 2);
    await bisect(scope, actors.slice(0, half), probe);
    return bisect(scope, actors.slice(half), probe);
  }
  if (await scope.attempt([probe])) throw rejection.error;
  await scope.refused.add(actors[0]!, rejection.error);
}
