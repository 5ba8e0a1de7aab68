// Evaluates the invariants after every change of the cluster, measures gaps (periods in which one does not hold), and
// ends the run at the first violation.
import type { Timer } from '../../messaging/ports.ts';
import { shortDuration } from '../../schemas/time.ts';
import type { Check, Problem } from './check.ts';
import type { RunTimeline, Violation } from './result.ts';
import type { ClusterState } from './state.ts';
import { TimelineRecorder } from './timeline-recorder.ts';
import type { LabWorld } from './world.ts';

const POLL_MS = 1_000;
/** A gap that opens this long after the fault phase does not prolong the run, so that every run ends. */
const LATE_GAP_MS = 600_000;

export interface MonitorOptions {
  readonly world: LabWorld;
  readonly checks: readonly Check[];
  readonly state: () => ClusterState;
  readonly onViolation: (violation: Violation) => void;
  readonly onError: (error: unknown) => void;
}

export class Monitor {
  readonly #options: MonitorOptions;
  readonly #recorder = new TimelineRecorder();
  /** The active checks, each with the start times of its open gaps by subject. */
  readonly #gaps = new Map<Check, Map<string, number>>();
  readonly #unsubscribe: (() => void)[];
  #timer: Timer | undefined;
  #isEvaluationQueued = false;
  #isStopped = false;
  #recoveryStartMs = 0;

  constructor(options: MonitorOptions) {
    this.#options = options;
    const changed = (): void => this.#schedule(0);
    this.#unsubscribe = [options.world.onChange(changed), options.world.objects.onChange(changed)];
    this.#activate('always');
  }

  get timeline(): RunTimeline {
    return this.#recorder.timeline;
  }

  /** True if every `eventually` invariant has held and no gap is open. */
  get isSatisfied(): boolean {
    return [...this.#gaps.values()].every(
      (gaps) => Math.min(...gaps.values()) > this.#recoveryStartMs + LATE_GAP_MS,
    );
  }

  startRecovery(): void {
    this.#recoveryStartMs = this.#options.state().timeMs;
    this.#activate('eventually');
  }

  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#timer?.cancel();
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#recorder.sample(this.#options.state(), this.#options.world.objects);
  }

  #activate(mode: Check['mode']): void {
    for (const check of this.#options.checks) if (check.mode === mode) this.#gaps.set(check, new Map());
    this.#evaluate();
  }

  #schedule(delayMs: number): void {
    if (this.#isEvaluationQueued || this.#isStopped || !Number.isFinite(delayMs)) return;
    this.#isEvaluationQueued = delayMs === 0;
    this.#timer?.cancel();
    const { world } = this.#options;
    const evaluate = (): void => this.#evaluate();
    const poll = delayMs === POLL_MS ? world.observeAfter?.(delayMs, evaluate) : undefined;
    this.#timer = poll ?? world.clock.after(delayMs, evaluate);
  }

  #evaluate(): void {
    if (this.#isStopped) return;
    this.#isEvaluationQueued = false;
    try {
      const state = this.#options.state();
      this.#recorder.sample(state, this.#options.world.objects);
      this.#schedule(
        Math.max(1, Math.min(...[...this.#gaps.keys()].map((check) => this.#run(check, state)))),
      );
    } catch (error) {
      this.#options.onError(error);
    }
  }

  /** Returns the time after which the check must run again even if nothing changes. */
  #run(check: Check, state: ClusterState): number {
    const before = this.#gaps.get(check)!;
    const open = new Map<string, number>();
    let nextMs = check.isPolled ? POLL_MS : Number.POSITIVE_INFINITY;
    for (const problem of check.problems(state)) {
      const sinceMs =
        check.mode === 'always' ? (before.get(problem.subject) ?? state.timeMs) : this.#recoveryStartMs;
      const leftMs = sinceMs + check.limitMs - state.timeMs;
      if (leftMs <= 0 && !this.#isStopped) {
        this.stop();
        this.#options.onViolation(violationOf(check, problem, sinceMs, state.timeMs));
      }
      open.set(problem.subject, sinceMs);
      nextMs = Math.min(nextMs, leftMs);
    }
    if (check.mode === 'eventually' && open.size === 0) this.#gaps.delete(check);
    else this.#gaps.set(check, open);
    return nextMs;
  }
}

function violationOf(
  { id, name, mode, limitMs }: Check,
  problem: Problem,
  sinceMs: number,
  atMs: number,
): Violation {
  const limit =
    mode === 'always' ? `for ${shortDuration(limitMs)}` : `${shortDuration(limitMs)} after the faults ended`;
  const message = limitMs > 0 ? `${problem.message} (${limit})` : problem.message;
  return { id, invariant: name, ...problem, message, sinceMs: Math.round(sinceMs), atMs: Math.round(atMs) };
}
