// A simulated operating-system process with its ports. It can be paused, crashed or given a skewed clock. While it is
// paused, incoming messages, replies, write acknowledgements and watch entries are queued, as in the socket buffer of a
// stopped process. This is transparent to the code that uses the ports.
import type { MemoryNetwork } from '../../messaging/memory/index.ts';
import type {
  Bucket,
  BucketOptions,
  Bus,
  BusStatus,
  Message,
  Random,
  Store,
  Subscription,
  Trace,
  WatchEvent,
  WatchOptions,
  World,
} from '../../messaging/ports.ts';
import { ProcessClock } from './clock.ts';
import type { Timeline } from './timeline.ts';

/** A commit that was acknowledged to its writer. `writer` is the name of that process. */
export interface AcknowledgedWrite {
  readonly writer: string;
  readonly key: string;
  readonly expected: number;
  readonly revision: number;
}

export interface ProcessOptions {
  readonly name: string;
  readonly network: MemoryNetwork;
  readonly timeline: Timeline;
  /** Receives the log of the process. */
  readonly log?: (line: string) => void;
  readonly random: Random;
  /** Called for each write whose acknowledgement reaches this process. */
  readonly onAcknowledged?: (write: AcknowledgedWrite) => void;
  /** Intercepts each message when the process receives it. */
  readonly wrapMessage?: (message: Message) => Message;
  /** Wraps each bucket, to inject a fault. */
  readonly wrapBucket?: (bucket: Bucket) => Bucket;
}

export class SimProcess {
  readonly name: string;
  readonly clock: ProcessClock;
  readonly world: World;
  alive = true;
  private readonly options: ProcessOptions;
  private openSubscriptions = 0;
  private endPause: (() => void) | undefined;

  constructor(options: ProcessOptions) {
    const { name, network, timeline, random } = options;
    this.options = options;
    this.name = name;
    this.clock = new ProcessClock(timeline);
    timeline.idle.noteChange();
    this.world = {
      isSimulated: true,
      clock: this.clock,
      random,
      bus: this.wrapBus(network.bus(name)),
      store: this.wrapStore(network.store(name)),
      trace: this.trace({}),
    };
  }

  /** The number of open subscriptions. */
  get subscriptions(): number {
    return this.openSubscriptions;
  }

  pause(): void {
    this.endPause ??= this.options.timeline.idle.noteFault();
    this.clock.pause();
  }

  resume(): void {
    this.endPause?.();
    this.endPause = undefined;
    this.clock.resume();
  }

  /** Kills the process immediately. None of its code runs afterwards. */
  crash(): void {
    this.alive = false;
    this.endPause?.();
    this.options.timeline.idle.noteChange();
    this.options.network.crash(this.name);
    this.clock.stop();
  }

  private trace(given: Record<string, unknown>): Trace {
    return {
      log: (level, message, fields) => {
        if (level === 'debug') return;
        this.options.log?.(`${this.name} ${level}: ${message} ${JSON.stringify({ ...given, ...fields })}`);
      },
      with: (more) => this.trace({ ...given, ...more }),
    };
  }

  /** Settles like the promise, but only while the process is running. */
  private async settleWhenRunning<T>(promise: Promise<T>): Promise<T> {
    try {
      const value = await promise;
      if (this.isSuspended) await this.untilResumed();
      return value;
    } catch (error) {
      if (this.isSuspended) await this.untilResumed();
      throw error;
    }
  }

  private get isSuspended(): boolean {
    return this.clock.paused || !this.alive;
  }

  /**
   * Wraps an external dependency, such as the computer's container runtime. The dependency outlives the process, but
   * its results are deferred while the process is paused and dropped after a crash.
   */
  wrapExternal<T extends object>(dependency: T): T {
    return new Proxy(dependency, {
      get: (target, name) => {
        const member = Reflect.get(target, name, target);
        if (typeof member !== 'function') return member;
        return (...args: unknown[]) => {
          const result = member.apply(target, args);
          if (result instanceof Promise) return this.settleWhenRunning(result);
          return isIterable(result) ? this.iterate(result) : result;
        };
      },
    });
  }

  private untilResumed(): Promise<void> {
    return new Promise((resolve) => this.clock.whenRunning(resolve));
  }

  private receive(message: Message, onMessage: (message: Message) => void): void {
    this.clock.whenRunning(() => onMessage(this.options.wrapMessage?.(message) ?? message));
  }

  private wrapBus(bus: Bus): Bus {
    const opened = (given: Subscription, stop: () => void) => {
      let isOpen = true;
      this.openSubscriptions += 1;
      return {
        unsubscribe: () => {
          if (isOpen) this.openSubscriptions -= 1;
          isOpen = false;
          stop();
        },
        drain: async () => {
          await this.settleWhenRunning(given.drain());
          if (isOpen) this.openSubscriptions -= 1;
          isOpen = false;
          stop();
        },
      };
    };
    return {
      maxPayloadBytes: bus.maxPayloadBytes,
      get status(): BusStatus {
        return bus.status;
      },
      publish: (...args) => bus.publish(...args),
      request: (...args) => this.settleWhenRunning(bus.request(...args)),
      stream: (...args) => this.iterate(bus.stream(...args)),
      channel: (subject, data, headers, onMessage, onFailure) =>
        bus.channel(
          subject,
          data,
          headers,
          (message) => this.receive(message, onMessage),
          (error) => this.clock.whenRunning(() => onFailure(error)),
        ),
      subscribe: (subject, onMessage, options) => {
        const subscription = bus.subscribe(
          subject,
          (message) => this.receive(message, (given) => isOpen() && onMessage(given)),
          options,
        );
        let active = true;
        const isOpen = () => active;
        return opened(subscription, () => {
          active = false;
          subscription.unsubscribe();
        });
      },
      serve: async (service, onMessage) => {
        const serving = await this.settleWhenRunning(
          bus.serve(service, (message, endpoint) =>
            this.receive(message, (given) => onMessage(given, endpoint)),
          ),
        );
        return opened(serving, () => serving.unsubscribe());
      },
      onStatus: (listener) => bus.onStatus((status) => this.clock.whenRunning(() => listener(status))),
      flush: () => this.settleWhenRunning(bus.flush()),
      close: () => bus.close(),
    };
  }

  private wrapStore(store: Store): Store {
    return {
      bucket: async (name: string, options?: BucketOptions) => {
        const bucket = await this.settleWhenRunning(store.bucket(name, options));
        return this.wrapBucket(this.options.wrapBucket?.(bucket) ?? bucket);
      },
      jetStream: store.jetStream && this.wrapExternal(store.jetStream),
      destroy: (name) => this.settleWhenRunning(store.destroy(name)),
      durability: (buckets) => this.settleWhenRunning(store.durability(buckets)),
      close: () => store.close(),
    };
  }

  private wrapBucket(bucket: Bucket): Bucket {
    const acknowledged = (key: string, expected: number, revision: number) => {
      const write = { writer: this.name, key: `${bucket.name}/${key}`, expected, revision };
      this.options.onAcknowledged?.(write);
      return revision;
    };
    return {
      name: bucket.name,
      get: (key, options) => this.settleWhenRunning(bucket.get(key, options)),
      getRevision: (key, revision) => this.settleWhenRunning(bucket.getRevision(key, revision)),
      update: async (key, value, expected, terms) =>
        acknowledged(key, expected, await this.settleWhenRunning(bucket.update(key, value, expected, terms))),
      put: (key, value) => this.settleWhenRunning(bucket.put(key, value)),
      delete: async (key, expected, ...rest) =>
        acknowledged(key, expected, await this.settleWhenRunning(bucket.delete(key, expected, ...rest))),
      history: (...args) => this.settleWhenRunning(bucket.history(...args)),
      next: bucket.next && ((...args) => this.settleWhenRunning(bucket.next!(...args))),
      trim: (key, revision, options) => this.settleWhenRunning(bucket.trim(key, revision, options)),
      usage: () => this.settleWhenRunning(bucket.usage()),
      lastRevision: () => this.settleWhenRunning(bucket.lastRevision()),
      watch: (options?: WatchOptions) => this.iterate<WatchEvent>(bucket.watch(options)),
    };
  }

  /** Not a generator, which would add several promises to every watched entry. */
  private iterate<T>(source: AsyncIterable<T>): AsyncIterable<T> {
    return {
      [Symbol.asyncIterator]: () => {
        const iterator = source[Symbol.asyncIterator]();
        return {
          next: () => this.settleWhenRunning(iterator.next()),
          return: async () => (await iterator.return?.()) ?? { done: true, value: undefined },
        };
      },
    };
  }
}

function isIterable(value: unknown): value is AsyncIterable<unknown> {
  return typeof value === 'object' && value !== null && Symbol.asyncIterator in value;
}
