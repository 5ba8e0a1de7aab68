// Follows the kinds on the map for one page. Each kind has its own watch, so that one that is forbidden does not hide
// the others. A regular probe finds new kinds, root causes and an unresponsive cluster. It also repeats the
// authorization, which a watch passes only when it starts. A user's kind with many actors is counted again and again
// instead, because a watch would load all of it into a host, this process and the page.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../client/index.ts';
import { qualifiedKindName } from '../../client/target.ts';
import { asTroupeError } from '../../messaging/envelope.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Kind } from '../../schemas/kind.ts';
import { BUILT_IN, type KindTable } from '../../schemas/kinds.ts';
import type { ActorKind, Item, Problem, Update } from '../model/protocol.ts';
import { actorKinds, mapItemOf, mappedKinds, storedPlural } from '../model/summary.ts';
import { ActorStates } from './actor-states.ts';
import { CENSUS_LIMITS, isLargeKind, type Tally, takeCensus } from './census.ts';
import { listForDiagnosis } from './diagnosis-lists.ts';
import { LiveDiagnoses } from './live-diagnoses.ts';

const PROBE_MS = 2_000;
const UNRESPONSIVE_MS = 4_000;
/** Authorization is repeated at every nth probe. */
const PROBES_PER_CHECK = 5;
/** The minimum time between updates. */
const BATCH_MS = 50;
/** After a census, the next one waits this many times as long as it took, and at least the minimum. */
const CENSUS_PAUSE = { factor: 10, minMs: 5_000 };

interface KindWatch {
  readonly kind: Kind;
  readonly stop: AbortController;
  readonly keys: Set<string>;
  isListed: boolean;
  problem?: Problem;
  census?: ActorKind['census'];
}

export function problemOf(error: unknown): Problem {
  const { code, message } = asTroupeError(error);
  return { code, message };
}

export class Feed {
  readonly #client: Client;
  readonly #namespace: string;
  readonly #signal: AbortSignal;
  readonly #watches = new Map<string, KindWatch>();
  /** Changes since the last update; undefined for a removal. */
  #pending = new Map<string, Item | undefined>();
  readonly #diagnoses = new LiveDiagnoses(() => this.#client.clock.now());
  readonly #states: ActorStates;
  readonly #isApplication: boolean;
  #kinds: KindTable = BUILT_IN;
  #problem: Problem | undefined;
  #hasKinds = false;
  #isDirty = false;
  /** Ends the pause after the current probe. */
  #pause = new AbortController();
  #wake = (): void => {};

  constructor(client: Client, namespace: string, signal: AbortSignal, isApplication = false) {
    this.#client = client;
    this.#states = new ActorStates(client);
    this.#isApplication = isApplication;
    this.#namespace = namespace;
    this.#signal = signal;
  }

  async *updates(): AsyncGenerator<Update> {
    const signal = this.#signal;
    signal.addEventListener('abort', () => {
      for (const { stop } of this.#watches.values()) stop.abort();
      this.#pause.abort();
      this.#wake();
    });
    void this.#probeUntilAborted();
    while (!signal.aborted) {
      if (!this.#isDirty) await new Promise<void>((resolve) => (this.#wake = resolve));
      if (signal.aborted) return;
      yield this.#takeUpdate();
      await this.#sleep(BATCH_MS);
    }
  }

  #takeUpdate(): Update {
    const pending = [...this.#pending];
    this.#pending = new Map();
    this.#isDirty = false;
    const watches = [...this.#watches.values()];
    return {
      nowMs: this.#client.clock.now(),
      changed: pending.flatMap(([, item]) => item ?? []),
      removed: pending.flatMap(([key, item]) => (item ? [] : key)),
      isLoaded: this.#isLoaded(),
      unreadable: Object.fromEntries(
        watches.flatMap(({ kind, problem }) => (problem ? [[kind.kind, problem]] : [])),
      ),
      actorKinds: actorKinds(this.#kinds).map((one) => ({
        kind: one.kind,
        plural: storedPlural(one),
        namespaced: one.namespaced,
        census: this.#watches.get(storedPlural(one))?.census,
      })),
      problem: this.#problem,
    };
  }

  #isLoaded(): boolean {
    return (
      this.#hasKinds && [...this.#watches.values()].every(({ isListed, problem }) => isListed || problem)
    );
  }

  #markDirty(): void {
    this.#isDirty = true;
    this.#wake();
  }

  /** Sleeps in real time, even when the cluster's clock is virtual. */
  #sleep(ms: number, signal = this.#signal): Promise<void> {
    return sleep(ms, undefined, { signal }).catch(() => {});
  }

  async #probeUntilAborted(): Promise<void> {
    for (let round = 0; !this.#signal.aborted; round += 1) {
      this.#pause = new AbortController();
      const timeout = setTimeout(() => {
        this.#problem ??= { code: 'TIMEOUT', message: `no response for ${UNRESPONSIVE_MS / 1_000} s` };
        this.#markDirty();
      }, UNRESPONSIVE_MS).unref();
      try {
        this.#kinds = await this.#client.kinds.refresh();
        const isDue = this.#problem !== undefined || round % PROBES_PER_CHECK === 0;
        this.#problem = undefined;
        this.#reconcile(isDue);
        this.#hasKinds = true;
        for (const item of await this.#states.refresh()) this.#pending.set(item.key, item);
        for (const item of await this.#diagnose()) this.#pending.set(item.key, item);
      } catch (error) {
        this.#problem = problemOf(error);
        if (hasCode(error, 'UNAUTHORIZED', 'FORBIDDEN'))
          for (const watch of this.#watches.values()) this.#fail(watch, error);
      }
      clearTimeout(timeout);
      this.#markDirty();
      await this.#sleep(PROBE_MS, this.#pause.signal);
    }
  }

  #diagnose(): Promise<Item[]> {
    const builtIn = [...this.#watches.values()].filter(({ kind }) => !kind.resource);
    return this.#diagnoses.refresh({
      mapped: new Map(builtIn.map(({ kind, isListed, problem }) => [kind.kind, isListed && !problem])),
      // Only a cluster has the built-in kinds.
      list: async (kind) =>
        this.#isApplication ? undefined : listForDiagnosis(this.#client, kind, this.#namespace),
    });
  }

  #reconcile(isCheckDue: boolean): void {
    if (this.#signal.aborted) return;
    const wanted = new Map(
      mappedKinds(this.#kinds, this.#isApplication).map((kind) => [storedPlural(kind), kind]),
    );
    for (const [plural, watch] of this.#watches) {
      if (wanted.has(plural)) continue;
      this.#removeWatch(watch);
      this.#watches.delete(plural);
    }
    for (const [plural, kind] of wanted) {
      const old = this.#watches.get(plural);
      if (old && !isCheckDue) continue;
      if (old && !old.stop.signal.aborted) {
        void this.#checkAccess(old);
        continue;
      }
      const watch = {
        kind,
        stop: new AbortController(),
        keys: new Set<string>(),
        isListed: false,
        problem: old?.problem,
      };
      this.#watches.set(plural, watch);
      this.#watch(watch, old?.keys).catch((error: unknown) => this.#fail(watch, error));
    }
  }

  async #checkAccess(watch: KindWatch): Promise<void> {
    await this.#client
      .list(qualifiedKindName(watch.kind), { namespace: this.#namespace, limit: 1 })
      .catch((error: unknown) => {
        if (hasCode(error, 'FORBIDDEN')) this.#fail(watch, error);
      });
  }

  /** `former`: the keys that an earlier watch of this kind left on the page. */
  async #watch(watch: KindWatch, former: Iterable<string> = []): Promise<void> {
    const { kind, keys, stop } = watch;
    const stale = new Set(former);
    for (const key of stale) keys.add(key);
    const mayBeLarge = kind.isSelectableByState;
    if (mayBeLarge && (await isLargeKind(this.#client, kind, this.#namespace))) return this.#count(watch);
    const options = { namespace: this.#namespace, signal: stop.signal };
    for await (const { type, object } of this.#client.watch(qualifiedKindName(kind), options)) {
      if (stop.signal.aborted) return;
      if (type !== 'BOOKMARK') {
        const mapped = mapItemOf(object, kind, this.#kinds);
        const item = this.#isApplication ? this.#states.set(mapped) : mapped;
        stale.delete(item.key);
        this.#set(watch, item.key, type === 'DELETED' ? undefined : this.#diagnoses.set(item, object));
      } else if (!watch.isListed) {
        for (const key of stale) this.#set(watch, key, undefined);
        Object.assign(watch, { isListed: true, problem: undefined });
        this.#markDirty();
        // The problems of a page that has just opened do not wait for the next probe.
        if (this.#isLoaded()) this.#pause.abort();
      }
      if (mayBeLarge && keys.size > CENSUS_LIMITS.watched) break;
    }
    await this.#count(watch);
  }

  /** The first census is shown as it grows, and a later one when it is complete. */
  async #count(watch: KindWatch): Promise<void> {
    const { signal } = watch.stop;
    // Not retry(): it also repeats after a success, with a pause that depends on the time taken.
    while (!signal.aborted) {
      const startMs = performance.now();
      try {
        for await (const tally of takeCensus(this.#client, watch.kind, this.#kinds, this.#namespace)) {
          if (signal.aborted) return;
          if (tally.isComplete || !watch.census?.isComplete) this.#show(watch, tally);
        }
      } catch (error) {
        if (!hasCode(error, 'GONE')) throw error;
      }
      const tookMs = performance.now() - startMs;
      await this.#sleep(Math.max(CENSUS_PAUSE.minMs, CENSUS_PAUSE.factor * tookMs), signal);
    }
  }

  #show(watch: KindWatch, { samples, ...census }: Tally): void {
    const keys = new Set(samples.map(({ key }) => key));
    for (const key of watch.keys) if (!keys.has(key)) this.#set(watch, key, undefined);
    for (const item of samples) this.#set(watch, item.key, item);
    Object.assign(watch, { census, isListed: true, problem: undefined });
    this.#markDirty();
  }

  /** The first list of a kind is sent in one piece, because the page renders after each update. */
  #set({ keys, isListed }: KindWatch, key: string, item: Item | undefined): void {
    if (item) keys.add(key);
    else {
      keys.delete(key);
      this.#diagnoses.delete(key);
      this.#states.delete(key);
    }
    this.#pending.set(key, item);
    if (isListed) this.#markDirty();
  }

  /** During an outage the last known objects stay on the page. */
  #fail(watch: KindWatch, error: unknown): void {
    watch.problem = problemOf(error);
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) watch.stop.abort();
    else this.#removeWatch(watch);
    this.#markDirty();
  }

  #removeWatch(watch: KindWatch): void {
    watch.stop.abort();
    for (const key of watch.keys) this.#set(watch, key, undefined);
  }
}
