// Runs callers and watchers against a cluster during fault injection, and returns their history.

import { MAX_HISTORY } from '../../messaging/buckets.ts';
import type { Clock, Random } from '../../messaging/ports.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { type ApiClient, RETIRED } from './api-client.ts';
import { Callers, CLUSTER_TARGETS, CONTESTED, GATE, type Targets } from './callers.ts';
import { COUNTERS } from './counter-machine.ts';
import { type History, hasSucceeded, keyOf, type Operation, type Watch } from './history.ts';
import { positionOf, Recorder, type Target } from './recorder.ts';

/** Timeout for each setup step before the faults, and each verification step after them. */
const RETRY_TIMEOUT_MS = 120_000;
const RETRY_MS = 500;
/** A watch reconnects after at most this long, so that it also reaches hosts that have just recovered. */
const WATCH_MS = 30_000;
/** The names of the objects that are deleted and recreated. Two callers share a name, and the third has its own. */
const RECREATED = ['shared', 'shared', 'private'];
const AGEING_WRITES = MAX_HISTORY + 6;

export interface WorkloadOptions {
  /** At least one must send events. */
  readonly clients: readonly ApiClient[];
  /** It must exist. A host must run the kind from `defineCounter`. */
  readonly namespace: string;
  readonly clock: Clock;
  readonly random: Random;
  /** How many callers write one hot key at once. */
  readonly callers: number;
  /** The mean time between two rounds. */
  readonly intervalMs: number;
  /** Default: ConfigMaps, Secrets and a counter, which need a cluster. */
  readonly targets?: Targets;
}

export class Workload {
  readonly #options: WorkloadOptions;
  readonly #targets: Targets;
  /** One object of each hot kind that is deleted before the faults, and must stay deleted. */
  readonly #retired: readonly Target[];
  readonly #recorder: Recorder;
  readonly #callers: Callers;
  readonly #stopCallers = sharedAbortController();
  readonly #stopWatchers = sharedAbortController();
  /** The operation in flight for each busy caller. A busy caller skips rounds. */
  readonly #busy = new Map<string, Promise<void>>();
  readonly #errors: unknown[] = [];
  #isAged = false;

  constructor(options: WorkloadOptions) {
    this.#options = options;
    this.#targets = options.targets ?? CLUSTER_TARGETS;
    const plurals = new Set(this.#targets.hot.map(({ plural }) => plural));
    this.#retired = [...plurals].map((plural) => ({ plural, name: RETIRED }));
    this.#recorder = new Recorder(options.clock, options.namespace);
    this.#callers = new Callers(this.#recorder, options.clients, options.random);
  }

  /** What has been recorded so far. */
  get history(): History {
    return this.#recorder;
  }

  /**
   * Creates the objects, and starts the watchers and callers. With `compact`, which must remove the history and the
   * tombstones of the whole store, it ages the store first. Errors: `UNAVAILABLE`.
   */
  async start(compact?: () => Promise<void>): Promise<void> {
    const { clients } = this.#options;
    for (const target of [...this.#targets.hot, this.#named(CONTESTED), this.#named(GATE)])
      await this.#prepare('create', target, 409);
    if (compact) await this.#age(compact);
    for (const client of clients) {
      for (const { plural } of this.#retired) void this.#collectError(this.#watch(client, plural));
    }
    void this.#collectError(this.#runRounds());
  }

  /** Call it after the faults are healed. Every client writes and lists once more, and the watches catch up. */
  async finish(): Promise<History> {
    const { clients, clock, intervalMs } = this.#options;
    this.#stopCallers.abort();
    await Promise.all(this.#busy.values());
    // Wait for late duplicates of the last requests.
    await clock.sleep(intervalMs, this.#stopWatchers.signal);
    await Promise.all(this.#targets.hot.map((target) => this.#verify(target, clients)));
    for (const target of this.#isAged ? this.#retired : [])
      await this.#recorder.request(clients[0]!, 'get', target);
    this.stop();
    if (this.#errors.length > 0) throw this.#errors[0];
    return this.#recorder;
  }

  stop(): void {
    this.#stopCallers.abort();
    this.#stopWatchers.abort();
  }

  /** Writes objects more often than the store keeps values, and deletes half of them. */
  async #age(compact: () => Promise<void>): Promise<void> {
    for (const target of this.#retired) await this.#prepare('create', target, 409);
    const wear = async (target: Target) => {
      for (let count = 0; count < AGEING_WRITES; count += 1) await this.#callers.write(target);
    };
    await Promise.all([...this.#targets.hot, ...this.#retired].map(wear));
    for (const target of this.#retired) await this.#prepare('delete', target, 404);
    await compact();
    this.#isAged = true;
  }

  /** `doneStatus` shows that an earlier attempt was applied. */
  async #prepare(verb: 'create' | 'delete', target: Target, doneStatus: number): Promise<void> {
    const isDone = (one: Operation) => hasSucceeded(one) || one.status === doneStatus;
    const last = await this.#retry(
      () => this.#recorder.request(this.#options.clients[0]!, verb, target),
      isDone,
    );
    if (!isDone(last))
      throw new TroupeError('UNAVAILABLE', `cannot ${verb} ${keyOf(target)}: ${last.message}`);
  }

  async #runRounds(): Promise<void> {
    const { clock, random, callers, intervalMs } = this.#options;
    const { signal } = this.#stopCallers;
    for (let round = random.below(this.#targets.hot.length); ; round += 1) {
      await clock.sleep(intervalMs * (0.5 + random.next()), signal);
      if (signal.aborted) return;
      const hot = this.#targets.hot[round % this.#targets.hot.length]!;
      this.#runCaller(`reader of ${hot.plural}`, () => this.#callers.read(hot));
      for (let index = 0; index < callers; index += 1)
        this.#runCaller(`writer ${index} of ${hot.plural}`, () => this.#callers.write(hot));
      for (const [index, name] of RECREATED.entries())
        this.#runCaller(`creator ${index}`, () => this.#callers.recreate(this.#named(name)));
      for (const rival of ['first', 'second'])
        this.#runCaller(`${rival} rival`, () => this.#callers.compareAndSet(this.#named(CONTESTED)));
      this.#runCaller('refused', () => this.#callers.failPrecondition(this.#named(GATE)));
    }
  }

  #named(name: string): Target {
    return { plural: this.#targets.plural, name };
  }

  #runCaller(caller: string, work: () => Promise<void>): void {
    if (this.#busy.has(caller)) return;
    const done = this.#collectError(work()).then(() => void this.#busy.delete(caller));
    this.#busy.set(caller, done);
  }

  async #watch(client: ApiClient, plural: string): Promise<void> {
    const { clock, random } = this.#options;
    const { signal } = this.#stopWatchers;
    let watch: Watch | undefined;
    while (!signal.aborted) {
      if (!watch || watch.isExpired) {
        const list = await this.#recorder.request(client, 'list', { plural, name: '' });
        watch = hasSucceeded(list) && !signal.aborted ? this.#recorder.newWatch(list) : undefined;
      }
      if (watch) {
        const connection = new AbortController();
        void clock.sleep(WATCH_MS * random.next(), signal).then(() => connection.abort());
        await this.#recorder.follow(client, watch, connection.signal);
      }
      await clock.sleep(RETRY_MS * random.next(), signal);
    }
  }

  async #verify(target: Target, clients: readonly ApiClient[]): Promise<void> {
    const { plural } = target;
    const verb = plural === COUNTERS ? 'ask' : 'merge-patch';
    const final = (client: ApiClient, ...request: [Operation['verb'], Target]) =>
      this.#retry(() => this.#recorder.request(client, ...request, { isFinal: true }), hasSucceeded);
    let revision = 0;
    for (const client of clients) {
      if (client.sendsEvents || verb !== 'ask')
        revision = (await final(client, verb, target)).objects[0]?.revision ?? revision;
      await final(client, 'list', { plural, name: '' });
    }
    const isBehind = (watch: Watch): boolean =>
      watch.list.plural === plural && !watch.isExpired && positionOf(watch) < revision;
    await this.#retry(
      async () => this.#recorder.watches.some(isBehind),
      (isWaiting) => !isWaiting,
    );
  }

  /** Retries until the result is good or the timeout expires, and resolves to the last result. */
  async #retry<T>(attempt: () => Promise<T>, isGood: (result: T) => boolean): Promise<T> {
    const { clock } = this.#options;
    const { signal } = this.#stopWatchers;
    for (const deadline = clock.monotonic() + RETRY_TIMEOUT_MS; ; await clock.sleep(RETRY_MS, signal)) {
      const result = await attempt();
      if (isGood(result) || signal.aborted || clock.monotonic() > deadline) return result;
    }
  }

  #collectError(work: Promise<void>): Promise<void> {
    return work.catch((error: unknown) => void this.#errors.push(error));
  }
}
