// A process on the memory network that can be frozen, as by SIGSTOP. Its timers, messages and the results of its
// requests then wait, and it gets them in their order when it continues.
import type { MemoryNetwork } from '../../../messaging/memory/index.ts';
import { sleepOn } from '../../../messaging/memory/timer-queue.ts';
import type { Clock, Trace, World } from '../../../messaging/ports.ts';

export class Process {
  readonly name: string;
  readonly world: World;
  readonly #network: MemoryNetwork;
  readonly #held: (() => void)[] = [];
  #isFrozen = false;
  #isKilled = false;

  constructor(network: MemoryNetwork, name: string, trace: Trace) {
    this.name = name;
    this.#network = network;
    const after: Clock['after'] = (ms, run) => {
      let isCancelled = false;
      const timer = network.clock.after(ms, () => this.#pass(() => isCancelled || run()));
      return {
        cancel() {
          isCancelled = true;
          timer.cancel();
        },
      };
    };
    const now = () => network.clock.now();
    const clock = { now, monotonic: () => network.clock.monotonic(), after, sleep: sleepOn(after) };
    const store = network.store(name);
    const open = store.bucket.bind(store);
    store.bucket = async (...args) => this.#gated(await open(...args));
    Object.assign(store, { jetStream: this.#gated((store as any).jetStream) });
    const bus = this.#gated(network.bus(name));
    this.world = { clock, random: network.random.fork(name), trace, bus, store };
  }

  /** Starts `work` when the process runs. */
  run<T>(work: () => Promise<T>): Promise<T> {
    return new Promise((resolve) => this.#pass(() => resolve(work())));
  }

  async freeze(ms: number): Promise<void> {
    const { clock } = this.#network;
    if (this.#isFrozen) return;
    this.#isFrozen = true;
    await clock.sleep(ms);
    for (; this.#held.length > 0 && !this.#isKilled; await clock.sleep(0)) this.#held.shift()!();
    this.#isFrozen = this.#isKilled;
  }

  kill(): void {
    this.#isFrozen = true;
    this.#isKilled = true;
    this.#network.crash(this.name);
  }

  #pass(run: () => void): void {
    if (this.#isFrozen) this.#held.push(run);
    else run();
  }

  #result<T>(promise: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) =>
      promise.then(
        (value) => this.#pass(() => resolve(value)),
        (error) => this.#pass(() => reject(error)),
      ),
    );
  }

  async *#items<T>(items: AsyncIterable<T>): AsyncGenerator<T> {
    for await (const item of items) yield this.#isFrozen ? this.run(async () => item) : item;
  }

  /** Everything that the port passes back waits for the process: callbacks, promises and the items of streams. */
  #gated<Port extends object>(port: Port): Port {
    const gatedArgument = (given: any) =>
      typeof given === 'function' ? (...args: unknown[]) => this.#pass(() => given(...args)) : given;
    const get = (target: any, name: string | symbol) => {
      if (typeof target[name] !== 'function') return target[name];
      return (...args: unknown[]) => {
        const result = target[name](...args.map(gatedArgument));
        if (result?.then) return this.#result(result);
        return result?.[Symbol.asyncIterator] ? this.#items(result) : result;
      };
    };
    return new Proxy(port, { get });
  }
}
