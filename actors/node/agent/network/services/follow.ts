// Watches all Services and EndpointSlices through the NATS API. The two watches resume automatically after a host or
// NATS outage. The last known state is cached on disk for an agent that starts while the cluster is unreachable.

import { watchObjects } from '../../../../../messaging/client/watching.ts';
import { decode, encode } from '../../../../../messaging/envelope.ts';
import type { Random, World } from '../../../../../messaging/ports.ts';
import { Session } from '../../../../../messaging/session.ts';
import type { Subjects } from '../../../../../messaging/subjects.ts';
import { backOff } from '../../../../../schemas/back-off.ts';
import type { KubeObject } from '../../../../../schemas/object.ts';
import type { EndpointSlice } from '../../../../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../../../../schemas/service/kind.ts';
import type { Files } from '../../../ports/machine.ts';
import type { ServiceView } from '../../../ports/services.ts';
import type { AgentLimits } from '../../limits.ts';
import { objectKey, type ServicePlural, ServiceTable } from './table.ts';

const KEPT_FILE = 'services.json';
const INITIAL_END = 'k8s.io/initial-events-end';
const PLURALS: readonly ServicePlural[] = ['services', 'endpointslices'];

export interface FollowedServicesOptions {
  readonly world: World;
  readonly subjects: Subjects;
  readonly node: string;
  readonly files: Files;
  readonly limits: Pick<AgentLimits, 'repeatFirstMs' | 'repeatMostMs' | 'servicesKeptMs'>;
  /** Stops the watches. */
  readonly signal: AbortSignal;
}

export class FollowedServices implements ServiceView {
  private readonly options: FollowedServicesOptions;
  private readonly table = new ServiceTable();
  private readonly listeners = new Set<(key: string) => void>();
  private readonly waiting = new Set<() => void>();
  /** Resources whose initial list is complete. */
  private readonly current = new Set<ServicePlural>();
  private isRead = false;
  private isToKeep = false;
  private readonly random: Random;

  constructor(options: FollowedServicesOptions) {
    this.options = options;
    this.random = options.world.random.fork('services');
  }

  start(): void {
    void this.run();
  }

  get isKnown(): boolean {
    return this.isRead || this.current.size === PLURALS.length;
  }

  async known(signal: AbortSignal): Promise<void> {
    if (this.isKnown || signal.aborted) return;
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
    const own = (key: string) => listener(key);
    this.listeners.add(own);
    return () => this.listeners.delete(own);
  }

  private async run(): Promise<void> {
    await this.read();
    await Promise.all(PLURALS.map((plural) => this.watch(plural)));
  }

  private async watch(plural: ServicePlural): Promise<void> {
    const { world, limits, signal } = this.options;
    const { clock, trace } = world;
    for (let failures = 0; !signal.aborted; failures += 1) {
      try {
        await this.watchOnce(plural, () => {
          failures = 0;
        });
      } catch (error) {
        if (!signal.aborted) trace.log('warn', `${plural} cannot be watched`, { error: String(error) });
      }
      if (!signal.aborted)
        await clock.sleep(backOff(failures, limits.repeatFirstMs, limits.repeatMostMs), signal);
    }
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
      onRepeat: () => {},
      onWarning: () => {},
      signal,
    };
    // Cached objects that are missing from the initial list have been deleted.
    let met: Set<string> | undefined = new Set();
    for await (const { type, object } of watchObjects(requester, { plural, namespace: '', name: '' }, {})) {
      onEvent();
      if (type === 'BOOKMARK') {
        if (met && object.metadata.annotations?.[INITIAL_END] === 'true') {
          this.sweep(plural, met);
          met = undefined;
        }
        continue;
      }
      met?.add(objectKey(plural, object));
      this.tell(type === 'DELETED' ? this.table.delete(plural, object) : this.table.set(plural, object));
    }
  }

  private sweep(plural: ServicePlural, met: ReadonlySet<string>): void {
    for (const object of this.table.all(plural)) {
      if (!met.has(objectKey(plural, object))) this.tell(this.table.delete(plural, object));
    }
    const wasCurrent = this.current.size === PLURALS.length;
    this.current.add(plural);
    if (wasCurrent) this.keepSoon();
    else if (this.current.size === PLURALS.length) void this.keep();
    this.knows();
  }

  private knows(): void {
    if (this.isKnown) for (const end of [...this.waiting]) end();
  }

  private tell(keys: readonly string[]): void {
    if (keys.length === 0) return;
    for (const key of keys) for (const listener of [...this.listeners]) listener(key);
    this.keepSoon();
  }

  /** Batches changes into one write. */
  private keepSoon(): void {
    const { world, limits, signal } = this.options;
    if (this.isToKeep || this.current.size < PLURALS.length || signal.aborted) return;
    this.isToKeep = true;
    void world.clock.sleep(limits.servicesKeptMs, signal).then(() => {
      this.isToKeep = false;
      if (!signal.aborted) void this.keep();
    });
  }

  private async keep(): Promise<void> {
    const { files, world } = this.options;
    const kept = Object.fromEntries(PLURALS.map((plural) => [plural, this.table.all(plural)]));
    try {
      await files.write(KEPT_FILE, encode(kept));
    } catch (error) {
      world.trace.log('warn', 'failed to save the Service cache', { error: String(error) });
    }
  }

  private async read(): Promise<void> {
    try {
      const content = await this.options.files.read(KEPT_FILE);
      if (!content) return;
      const kept = decode(content) as Partial<Record<ServicePlural, KubeObject[]>>;
      for (const plural of PLURALS)
        for (const object of kept[plural]!) this.tell(this.table.set(plural, object));
      this.isRead = true;
      this.knows();
    } catch (error) {
      // The watches will supply the objects.
      this.options.world.trace.log('debug', 'failed to read the Service cache', {
        error: String(error),
      });
    }
  }
}
