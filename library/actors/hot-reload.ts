// Finds the app that a reloaded module replaces. A development server can evaluate a module once for each route and
// keep using all results, so the earlier apps stay usable: they share one connection and the newest tier.
import { resolve } from 'node:path';
import { reloadChecks } from '../../client/reloads.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import type { App } from './app.ts';
import { openApp, type Slot, type StartTier } from './open-app.ts';
import { natsTargetOf, type ServeOptions } from './options.ts';

interface Loaded {
  /** The function that was called, so that a web tier does not replace a replica. */
  readonly caller: string;
  readonly options: ServeOptions;
  readonly slot: Slot;
}

interface Registry {
  loaded: Loaded[];
  last: Promise<unknown>;
  reloading?: Slot;
}

/** Global, because a bundler evaluates this module again too. */
const REGISTRY = Symbol.for('troupe.hotReload');

export function reloadApp(caller: string, options: ServeOptions, start: StartTier): Promise<App> {
  const global = globalThis as { [REGISTRY]?: Registry };
  global[REGISTRY] ??= { loaded: [], last: Promise.resolve() };
  const registry = global[REGISTRY];
  acceptErrorsOfOtherCopies();
  const reloaded = registry.last.then(async () => {
    const open = registry.loaded.filter(({ slot }) => slot.newest);
    const replaced = open.filter((one) => one.caller === caller && isSameApp(one.options, options));
    const slot = replaced.find((one) => isSameTarget(one.options, options))?.slot ?? {};
    for (const one of replaced) if (one.slot !== slot) await one.slot.newest?.close();
    registry.loaded = [...open.filter((one) => !replaced.includes(one)), { caller, options, slot }];
    registry.reloading = slot;
    try {
      const app = await openApp(options, start, slot);
      reloadChecks.set(slot.newest!.connection.bus, () => registry.reloading === slot);
      return app;
    } finally {
      registry.reloading = undefined;
    }
  });
  registry.last = reloaded.catch(() => {});
  return reloaded;
}

function isSameApp(one: ServeOptions, other: ServeOptions): boolean {
  if (one.cluster !== other.cluster) return false;
  if (one.name !== undefined && one.name === other.name) return true;
  return one.kinds.some(({ kind }) => other.kinds.some((given) => given.kind.plural === kind.plural));
}

function isSameTarget(...both: readonly ServeOptions[]): boolean {
  const [first, second] = both.map(({ directory }) => directory && resolve(directory));
  if (first !== second) return false;
  const [one, other] = both.map(({ nats }) => (nats === undefined ? undefined : natsTargetOf(nats)));
  return one?.connection || other?.connection ? one?.connection === other?.connection : sameJson(one, other);
}

/** The shared connection throws the errors of the copy of Troupe that opened it. */
function acceptErrorsOfOtherCopies(): void {
  function hasInstance(this: unknown, value: unknown): boolean {
    if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
    return this === TroupeError && value instanceof Error && REGISTRY in value;
  }
  Object.defineProperty(TroupeError.prototype, REGISTRY, { value: true });
  Object.defineProperty(TroupeError, Symbol.hasInstance, { value: hasInstance, configurable: true });
}
