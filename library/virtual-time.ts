// Drives a ManualClock for an embedded cluster. Timers that are due always run. Time moves to the next timer only while
// the program waits for something bounded: a start, a request, an `until` or an `advance`. An open watch does not
// count, or a background listener would advance time without limit.
import type { ManualClock } from '../messaging/memory/index.ts';
import type { Bus, Clock, Timer } from '../messaging/ports.ts';
import { systemClock } from '../messaging/system/index.ts';
import { settled } from '../messaging/system/settled.ts';
import { refuse } from '../schemas/options.ts';
import { daysAdvice, parseDuration } from '../schemas/time.ts';

/** The step in which virtual time follows real time. */
const TICK_MS = 10;

const drivers = new WeakMap<ManualClock, VirtualTime>();

export class VirtualTime {
  /** For hosts and nodes. Its timers do not move time. */
  readonly clock: Clock;
  /** For waits. Time moves while one of its timers is pending. */
  readonly waitClock: Clock;
  readonly #source: ManualClock;
  #pendingWaits = 0;
  #isRunning = false;
  #draining: Promise<void> | undefined;

  /** Clusters that share a clock share its driver. */
  static of(source: ManualClock): VirtualTime {
    if (!drivers.has(source)) drivers.set(source, new VirtualTime(source));
    return drivers.get(source)!;
  }

  private constructor(source: ManualClock) {
    this.#source = source;
    this.clock = this.#waking(source);
    this.waitClock = {
      ...this.clock,
      after: (ms, run) => this.#waitTimer(ms, run),
      sleep: (ms, signal) => this.advanceUntil(source.sleep(ms, signal)),
    };
  }

  /** Moves time until `work` settles. */
  advanceUntil<T>(work: Promise<T>): Promise<T> {
    this.#pendingWaits += 1;
    this.#wake();
    return work.finally(() => {
      this.#pendingWaits -= 1;
    });
  }

  async advance(duration: number | string): Promise<void> {
    const ms = typeof duration === 'string' ? parseDuration(duration) : duration;
    if (ms === undefined || !Number.isFinite(ms) || ms < 0) {
      refuse(
        'advance',
        `invalid duration "${duration}": use milliseconds, or a string such as "90s" or "1h30m"${daysAdvice(duration)}`,
      );
    }
    await this.waitClock.sleep(ms);
    await this.#drain();
  }

  /**
   * A client's requests and retries move time. Each request starts when the cluster is idle, so that its result does
   * not depend on how much real time the program spent since the last one.
   */
  clientPorts(bus: Bus): { bus: Bus; clock: Clock } {
    const request: Bus['request'] = (...args) =>
      this.advanceUntil(this.#drain().then(() => bus.request(...args)));
    const get = (target: Bus, key: keyof Bus): unknown => {
      const member = key === 'request' ? request : target[key];
      return typeof member === 'function' ? member.bind(target) : member;
    };
    return { bus: new Proxy(bus, { get }), clock: { ...this.clock, sleep: this.waitClock.sleep } };
  }

  /** Moves time at about the real rate, until the returned function is called. */
  followRealTime(): () => Promise<void> {
    const stopped = new AbortController();
    const real = systemClock();
    const following = (async () => {
      while (!stopped.signal.aborted) {
        await real.sleep(TICK_MS, stopped.signal);
        await this.waitClock.sleep(TICK_MS, stopped.signal);
      }
    })();
    return () => {
      stopped.abort();
      return following;
    };
  }

  /** The same clock, but each new timer starts the driver, in case it is already due. */
  #waking(clock: Clock): Clock {
    return {
      now: () => clock.now(),
      monotonic: () => clock.monotonic(),
      after: (ms, run) => {
        this.#wake();
        return clock.after(ms, run);
      },
      sleep: (ms, signal) => {
        this.#wake();
        return clock.sleep(ms, signal);
      },
      ...(clock.background && { background: this.#waking(clock.background) }),
    };
  }

  #waitTimer(ms: number, run: () => void): Timer {
    let release: () => void;
    void this.advanceUntil(
      new Promise<void>((resolve) => {
        release = resolve;
      }),
    );
    const timer = this.#source.after(ms, () => {
      release();
      run();
    });
    return {
      cancel: () => {
        release();
        timer.cancel();
      },
    };
  }

  /** Resolves when no timer is due. Callers share one loop, because two would wait for each other's timers. */
  #drain(): Promise<void> {
    this.#draining ??= (async () => {
      do await this.clock.sleep(0);
      while (this.#source.untilNextMs === 0);
      this.#draining = undefined;
    })();
    return this.#draining;
  }

  #wake(): void {
    if (!this.#isRunning) void this.#run();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    try {
      for (;;) {
        await settled();
        const nextMs = this.#source.untilNextMs;
        if (nextMs === undefined || (nextMs > 0 && this.#pendingWaits === 0)) return;
        this.#source.step();
      }
    } finally {
      this.#isRunning = false;
    }
  }
}
