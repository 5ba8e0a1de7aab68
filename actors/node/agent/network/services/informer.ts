// Watches all Services and EndpointSlices through the NATS API. The two watches resume automatically after a host or
// NATS outage. The last known state is cached on disk for an agent that starts while the cluster is unreachable.

import { watchObjects } from '../../../../../client/resumable-watch.ts';
import type { Random, World } from '../../../../../messaging/ports.ts';
import { exponential, keepRunning } from '../../../../../messaging/retry.ts';
import { Session } from '../../../../../messaging/session.ts';
import type { Subjects } from '../../../../../messaging/subjects.ts';
import type { EndpointSlice } from '../../../../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../../../../schemas/service/kind.ts';
import type { Files } from '../../../ports/computer.ts';
import type { ServiceView } from '../../../ports/services.ts';
import type { AgentLimits } from '../../limits.ts';
import { CACHE_FILE, cachedObjects, encodeCache } from './cache.ts';
import { objectKey, PLURALS, type ServicePlural, ServiceTable } from './table.ts';

const INITIAL_END = 'k8s.io/initial-events-end';
/**
 * Bookmarks arrive 7 s apart. No traffic moves while the watches wait for a lost host, so this is little more. A time
 * of whole seconds would count as a period when a simulation skips idle time.
 */
const IDLE_MS = 8_200;
/** The time that a host gets to send the changes that a watch has missed during that wait. */
const TRIAL_MS = 700;

export interface ServiceInformerOptions {
  readonly world: World;
  readonly subjects: Subjects;
  readonly node: string;
  readonly files: Files;
  readonly limits: Pick<AgentLimits, 'retryInitialMs' | 'retryMaxMs' | 'servicesSaveMs'>;
  /** Stops the watches. */
  readonly signal: AbortSignal;
}

export class ServiceInformer implements ServiceView {
  /** Called once, when the lists of the cluster have replaced the cache. */
  onListed: () => void = () => {};
  private readonly options: ServiceInformerOptions;
  private readonly table = new ServiceTable();
  private readonly listeners = new Set<(key: string) => void>();
  private readonly waiting = new Set<() => void>();
  /** Resources whose initial list is complete. */
  private readonly synced = new Set<ServicePlural>();
  private isCacheLoaded = false;
  private isSaveScheduled = false;
  private readonly random: Random;

  constructor(options: ServiceInformerOptions) {
    this.options = options;
    this.random = options.world.random.fork('services');
  }

  start(): void {
    void this.run();
  }

  get hasSynced(): boolean {
    return this.isCacheLoaded || this.synced.size === PLURALS.length;
  }

  async waitForSync(signal: AbortSignal): Promise<void> {
    if (this.hasSynced || signal.aborted) return;
    await new Promise<void>((resolve) => {
      const end = () => {
        this.waiting.delete(end);
        signal.removeEventListener('abort', end);
        resolve();
      };
      this.waiting.add(end);
      signal.addEventListener('abort', end);
    });
  }

  keys(): Iterable<string> {
    return this.table.keys();
  }

  service(key: string): Service | undefined {
    return this.table.service(key);
  }

  slices(key: string): readonly EndpointSlice[] {
    return this.table.slicesOf(key);
  }

  onChange(listener: (key: string) => void): () => void {
    // Wraps the listener, so that registering it twice gives two independent subscriptions.
    const wrapper = (key: string) => listener(key);
    this.listeners.add(wrapper);
    return () => this.listeners.delete(wrapper);
  }

  private async run(): Promise<void> {
    await this.loadCache();
    await Promise.all(PLURALS.map((plural) => this.watch(plural)));
  }

  private async watch(plural: ServicePlural): Promise<void> {
    const { world, limits, signal } = this.options;
    const { clock, trace } = world;
    const delayMs = exponential(limits.retryInitialMs, limits.retryMaxMs);
    const onError = (error: unknown) =>
      trace.log('warn', `${plural} cannot be watched`, { error: String(error) });
    await keepRunning({ clock, delayMs, onError }, signal, (progressed) =>
      this.watchOnce(plural, progressed),
    );
  }

  private async watchOnce(plural: ServicePlural, onEvent: () => void): Promise<void> {
    const { world, subjects, node, signal } = this.options;
    const { bus, clock } = world;
    const requester = {
      bus,
      clock,
      random: this.random,
      subjects: { ...subjects, api: subjects.fromNode(node).api },
      session: new Session(),
      // The cluster can be unreachable indefinitely.
      requestTimeoutMs: Number.POSITIVE_INFINITY,
      onRetry: () => {},
      onWarning: () => {},
      signal,
    };
    // Cached objects that are missing from the initial list have been deleted.
    let listed: Set<string> | undefined = new Set();
    const id = { plural, namespace: '', name: '' };
    for await (const { type, object } of watchObjects(requester, id, {
      idleMs: IDLE_MS,
      trialMs: TRIAL_MS,
    })) {
      onEvent();
      if (type === 'BOOKMARK') {
        if (listed && object.metadata.annotations?.[INITIAL_END] === 'true') {
          this.sweep(plural, listed);
          listed = undefined;
        }
        continue;
      }
      listed?.add(objectKey(plural, object));
      this.notify(type === 'DELETED' ? this.table.delete(plural, object) : this.table.set(plural, object));
    }
  }

  private sweep(plural: ServicePlural, listed: ReadonlySet<string>): void {
    for (const object of this.table.all(plural)) {
      if (!listed.has(objectKey(plural, object))) this.notify(this.table.delete(plural, object));
    }
    const wasCurrent = this.synced.size === PLURALS.length;
    this.synced.add(plural);
    if (wasCurrent) this.scheduleSave();
    else if (this.synced.size === PLURALS.length) {
      void this.save();
      this.onListed();
    }
    this.resolveWaiters();
  }

  private resolveWaiters(): void {
    if (this.hasSynced) for (const end of [...this.waiting]) end();
  }

  private notify(keys: readonly string[]): void {
    if (keys.length === 0) return;
    for (const key of keys) for (const listener of [...this.listeners]) listener(key);
    this.scheduleSave();
  }

  /** Batches the changes within `servicesSaveMs` into one write. */
  private scheduleSave(): void {
    const { world, limits, signal } = this.options;
    if (this.isSaveScheduled || this.synced.size < PLURALS.length || signal.aborted) return;
    this.isSaveScheduled = true;
    void world.clock.sleep(limits.servicesSaveMs, signal).then(() => {
      this.isSaveScheduled = false;
      if (!signal.aborted) void this.save();
    });
  }

  private async save(): Promise<void> {
    const { files, world } = this.options;
    try {
      await files.write(CACHE_FILE, encodeCache(this.table));
    } catch (error) {
      world.trace.log('warn', 'failed to save the Service cache', { error: String(error) });
    }
  }

  private async loadCache(): Promise<void> {
    try {
      const content = await this.options.files.read(CACHE_FILE);
      if (!content) return;
      for (const [plural, object] of cachedObjects(content)) this.notify(this.table.set(plural, object));
      this.isCacheLoaded = true;
      this.resolveWaiters();
    } catch (error) {
      // The watches will supply the objects.
      this.options.world.trace.log('debug', 'failed to read the Service cache', {
        error: String(error),
      });
    }
  }
}
