// The system clock of specs/unit and specs/sim. It stands still while the process waits for the CPU, so a cluster in
// this process misses no heartbeat and no deadline because the computer is busy.
//
// The clock is read at least once in each tick. If two readings are further apart, only one tick and the CPU time that
// the process has used count as elapsed. On an idle computer, that is all of the time.
const TICK_MS = 10;

/** The steady time of the spec file that is running, if it has one. */
let current;

function cpuMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

class SteadyTime {
  /** How far this time is behind the system's. A whole number, like `Date.now()`. */
  #lostMs = 0;
  #readAt = performance.now();
  #cpuAtTickMs = cpuMs();
  #ticker = setInterval(() => this.#tick(), TICK_MS).unref();
  /** The pending timers of each delay, in creation order. */
  #timers = new Map();

  stop() {
    clearInterval(this.#ticker);
    this.#ticker = undefined;
  }

  now() {
    this.monotonic();
    return Date.now() - this.#lostMs;
  }

  monotonic() {
    const real = performance.now();
    const gapMs = real - this.#readAt;
    this.#readAt = real;
    if (gapMs > 2 * TICK_MS && this.#ticker) {
      const usedMs = cpuMs() - this.#cpuAtTickMs;
      this.#cpuAtTickMs += usedMs;
      this.#lostMs += Math.max(0, Math.floor(gapMs - TICK_MS - usedMs));
    }
    return real - this.#lostMs;
  }

  /** A timer of `system`, which is set again for as long as it fires early. */
  after(system, ms, run) {
    if (!(ms > 0)) return system.after(ms, run);
    const dueAt = this.monotonic() + ms;
    const peers = this.#timers.get(ms) ?? new Set();
    const timer = {
      cancel: () => {
        armed.cancel();
        if (peers.delete(timer) && peers.size === 0) this.#timers.delete(ms);
      },
    };
    const fire = () => {
      // Node's timers may fire up to a millisecond early.
      const leftMs = Math.floor(dueAt - this.monotonic());
      const [first] = peers;
      if (leftMs > 0 || first !== timer) {
        armed = system.after(Math.max(1, leftMs), fire);
        return;
      }
      timer.cancel();
      run();
    };
    let armed = system.after(ms, fire);
    this.#timers.set(ms, peers.add(timer));
    return timer;
  }

  #tick() {
    this.monotonic();
    this.#cpuAtTickMs = cpuMs();
  }
}

function sleep(after, ms, signal) {
  if (signal?.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const done = () => {
      timer.cancel();
      signal?.removeEventListener('abort', done);
      resolve();
    };
    const timer = after(ms, done);
    signal?.addEventListener('abort', done);
  });
}

/** Makes the system clocks that are created from now on steady, until the returned function is called. */
function startSteadyTime() {
  // Most spec files use only a manual clock, and need no ticks.
  const file = { time: undefined };
  current = file;
  return () => {
    file.time?.stop();
    current = undefined;
  };
}

/** Returns the steady form of a system clock, or the clock itself if the spec file has no steady time. */
function steady(system) {
  if (!current) return system;
  current.time ??= new SteadyTime();
  const { time } = current;
  const after = (ms, run) => time.after(system, ms, run);
  return {
    now: () => time.now(),
    monotonic: () => time.monotonic(),
    after,
    sleep: (ms, signal) => sleep(after, ms, signal),
  };
}

module.exports = { startSteadyTime, steady };
