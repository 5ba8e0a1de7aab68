// The pages that follow actors in one run. They report as a web process does, which outlives the replicas.
import { membersOf } from '../../actors/machines/index.ts';
import type { DurableKind } from '../../actors/resources/index.ts';
import { resolveActor } from '../../messaging/actor-address.ts';
import { keyOf } from '../../messaging/identity.ts';
import { PresenceReporter } from '../../messaging/presence.ts';
import { poll } from '../../messaging/retry.ts';
import type { Actors } from './actors.ts';
import type { CheckedApp } from './options.ts';
import type { RunScope } from './scope.ts';

const DEFAULT_CALLERS = ['ada', 'bob'];
/** A run goes on after this time without the change, which the actor may refuse. It covers a crash. */
const CHANGE_MS = 30_000;

export function callersOf({ callers, kinds, from = [] }: CheckedApp): readonly string[] {
  return callers ?? ([...kinds, ...from].some(({ presence }) => presence) ? DEFAULT_CALLERS : []);
}

export class Followers {
  readonly #run: RunScope;
  readonly #actors: Actors;
  /** By `<label> <caller>`, the function that closes the page. */
  readonly #pages = new Map<string, () => void>();

  constructor(run: RunScope, actors: Actors) {
    this.#run = run;
    this.#actors = actors;
  }

  /** Resolves to whether the actor has got the change. */
  async set({ kind }: DurableKind, id: string, caller: string, follows: boolean): Promise<boolean> {
    const { world, tell } = this.#run;
    const label = `${kind.kind} ${id}`;
    const page = `${label} ${caller}`;
    if (this.#pages.has(page) === follows) return false;
    tell(() => `${caller} ${follows ? 'follows' : 'stops following'} ${label}`);
    const record = () => this.#actors.find(label)?.record;
    const reporter = new PresenceReporter(world.client.raw.requester, kind.plural);
    const key = keyOf(resolveActor(kind, { namespace: 'default', id }));
    const report = () => {
      const close = this.#pages.get(page);
      if (follows) this.#pages.set(page, reporter.add(key, record()?.object.metadata.uid, caller));
      else this.#pages.delete(page);
      close?.();
    };
    const isDone = () => (membersOf(record())?.includes(caller) ?? false) === this.#pages.has(page);
    report();
    const policy = { clock: world.clock, delayMs: 50, withinMs: CHANGE_MS };
    await world.change(async () => void (await poll(policy, undefined, isDone)));
    // The page now knows the actor that it has created, so it does not revive a deleted one.
    if (follows && this.#pages.has(page)) report();
    return isDone();
  }
}
