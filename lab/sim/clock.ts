// The clock of one simulated process: a view of the timeline that can be skewed, paused and stopped. The timers of a
// paused process are deferred, and run in order when it resumes. After a crash, no timer runs.
import { START_MS, type TimerClass } from '../../messaging/memory/index.ts';
import type { Clock, Timer } from '../../messaging/ports.ts';
import type { Timeline } from './timeline.ts';

export class ProcessClock implements Clock {
  /** How far this computer's wall clock is ahead. */
  skewMs = 0;
  readonly background: Clock = {
    now: () => this.now(),
    monotonic: () => this.timeline.elapsedMs - this.timeline.skippedMs,
    after: (ms, run) => this.after(ms, run, 'background'),
    sleep: (ms, signal) => this.sleep(ms, signal, 'background'),
  };
  private readonly timeline: Timeline;
  private deferred: (() => void)[] | undefined;
  private readonly sleepers = new WeakMap<AbortSignal, Set<() => void>>();
  private isStopped = false;
  private pendingTimers = 0;

  constructor(timeline: Timeline) {
    this.timeline = timeline;
  }

  get paused(): boolean {
    return this.deferred !== undefined;
  }

  /** The number of pending timers, including deferred ones. */
  get armed(): number {
    return this.pendingTimers;
  }

  now(): number {
    return Math.floor(START_MS + this.timeline.elapsedMs + this.skewMs);
  }

  monotonic(): number {
    return this.timeline.elapsedMs;
  }

  after(ms: number, run: () => void, timerClass?: TimerClass): Timer {
    let open = true;
    this.pendingTimers += 1;
    const cancel = (): void => {
      if (open) this.pendingTimers -= 1;
      open = false;
      timer.cancel();
    };
    const fire = (): void => {
      if (!open || this.isStopped) return;
      if (this.deferred) this.deferred.push(fire);
      else {
        cancel();
        run();
      }
    };
    const timer = this.timeline.after(ms, fire, timerClass);
    return { cancel };
  }

  sleep(ms: number, signal?: AbortSignal, timerClass?: TimerClass): Promise<void> {
    if (signal?.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const sleepers = signal && this.sleepersOf(signal);
      const wake = (): void => {
        timer.cancel();
        sleepers?.delete(wake);
        resolve();
      };
      const timer = this.after(ms, wake, timerClass);
      sleepers?.add(wake);
    });
  }

  /** One listener per signal, because adding and removing one costs more than the rest of a sleep. */
  private sleepersOf(signal: AbortSignal): Set<() => void> {
    if (!this.sleepers.has(signal)) {
      const sleepers = new Set<() => void>();
      this.sleepers.set(signal, sleepers);
      signal.addEventListener('abort', () => {
        for (const wake of sleepers) wake();
      });
    }
    return this.sleepers.get(signal)!;
  }

  /** Runs the callback now, or when the paused process resumes. Drops it if the process has terminated. */
  whenRunning(run: () => void): void {
    if (this.isStopped) return;
    if (this.deferred) this.deferred.push(run);
    else run();
  }

  pause(): void {
    this.deferred ??= [];
  }

  resume(): void {
    const deferred = this.deferred ?? [];
    this.deferred = undefined;
    // One step per callback, so that their effects interleave with other processes.
    for (const run of deferred) this.timeline.after(0, () => this.whenRunning(run));
  }

  /** Called when the process terminates. */
  stop(): void {
    this.isStopped = true;
    this.deferred = undefined;
  }
}
