// Runs the probes of a container's current run, each with its own machine, and forwards their results. Liveness and
// readiness probes wait until the startup probe has succeeded. `stop` cancels all timers. The machine's effect `ask`
// runs a probe, and `turn` reports a new overall result (the `verdict`).

import type { AnyEventObject } from 'xstate';
import { BACKGROUND_SETTLE_MS, backgroundOf } from '../../../../messaging/background-clock.ts';
import { hashOf } from '../../../../messaging/identity.ts';
import type { Probe } from '../../../../schemas/pod/probe.ts';
import type { ProbeCount } from '../../../../schemas/usage.ts';
import type { Effect } from '../../../machines/index.ts';
import { Cell } from '../cell.ts';
import { probeStepper } from '../scope.ts';
import { timeLeftMs } from '../time-left.ts';
import { FIRST_EXTRA_MS, type ProbeContext, type ProbeName } from './machine.ts';
import { type ProbeTarget, runProbe } from './run-probe.ts';

/** The run of a container to probe. */
export interface ProbedRun {
  readonly id: string;
  readonly startedAt: number;
  /** The startup probe has succeeded, or there is none. */
  readonly started: boolean;
  readonly ready: boolean;
  /** A restarted agent adopts many containers at once, so their first probes are spread over one period. */
  readonly isAdopted: boolean;
}

export interface ProbesOptions {
  targetOf(id: string): ProbeTarget;
  onVerdict(name: ProbeName, ok: boolean): void;
  recordEvent(type: 'Normal' | 'Warning', reason: string, message: string): void;
}

const TITLES = { startup: 'Startup', liveness: 'Liveness', readiness: 'Readiness' } as const;

export class Probes {
  private readonly options: ProbesOptions;
  private id = '';
  private readonly cells = new Map<ProbeName, Cell<ProbeContext>>();
  /** When the first startup probe of this run was due, in epoch milliseconds. */
  private firstStartupAt = 0;
  /** The results of all runs. */
  private readonly results: ProbeCount[] = [];

  constructor(options: ProbesOptions) {
    this.options = options;
  }

  get counts(): ProbeCount[] {
    return this.results.map((one) => ({ ...one }));
  }

  /** Starts probing this run. Idempotent. */
  watch(run: ProbedRun): void {
    if (run.id !== this.id) this.stop();
    this.id = run.id;
    const target = this.options.targetOf(run.id);
    const { startupProbe, livenessProbe, readinessProbe } = target.container;
    if (!run.started) {
      if (startupProbe) this.add('startup', startupProbe, target, run);
      return;
    }
    if (livenessProbe) this.add('liveness', livenessProbe, target, run);
    if (readinessProbe) this.add('readiness', readinessProbe, target, run);
  }

  /** Stops the other probes. */
  keepOnly(kept: ProbeName): void {
    for (const [name, cell] of this.cells) {
      if (name === kept) continue;
      cell.stop();
      this.cells.delete(name);
    }
  }

  stop(): void {
    for (const cell of this.cells.values()) cell.stop();
    this.cells.clear();
    this.id = '';
  }

  private add(name: ProbeName, probe: Probe, target: ProbeTarget, run: ProbedRun): void {
    if (this.cells.has(name)) return;
    const { clock, trace } = target.node;
    const periodMs = (probe.periodSeconds || 10) * 1_000;
    const initialMs = timeLeftMs((probe.initialDelaySeconds ?? 0) * 1_000, run.startedAt, clock.now());
    const spreadMs = run.isAdopted ? hashOf(`${run.id}/${name}`) % periodMs : 0;
    const delayMs = Math.max(initialMs, spreadMs, name === 'liveness' ? this.startupLeadMs(clock.now()) : 0);
    if (name === 'startup') this.firstStartupAt = clock.now() + delayMs;
    const settings = {
      name,
      delayMs,
      periodMs,
      successes: probe.successThreshold || 1,
      failures: probe.failureThreshold || 3,
    };
    const verdict = { startup: undefined, liveness: true, readiness: run.ready }[name];
    const cell = new Cell<ProbeContext>({
      stepper: probeStepper,
      context: { settings, verdict, extraMs: verdict || run.isAdopted ? undefined : FIRST_EXTRA_MS },
      clock: { after: (ms, run) => (this.isSteady(name) ? backgroundOf(clock) : clock).after(ms, run) },
      trace,
      perform: (effect) => this.perform(effect, name, probe, target),
    });
    this.cells.set(name, cell);
  }

  /** The time that an extra startup probe has gained. The liveness probe waits for it, or it could fail sooner. */
  private startupLeadMs(now: number): number {
    const startup = this.cells.get('startup')?.state.context;
    return startup?.isExtra ? timeLeftMs(startup.settings.periodMs, this.firstStartupAt, now) : 0;
  }

  /** Whether further successes would change nothing, and a failure would be noticed soon enough for background work. */
  private isSteady(name: ProbeName): boolean {
    const context = this.cells.get(name)?.state.context;
    if (!context?.last || !context.verdict) return false;
    return context.settings.periodMs <= BACKGROUND_SETTLE_MS;
  }

  private count(type: string, result: string): void {
    const known = this.results.find((one) => one.type === type && one.result === result);
    if (known) known.count += 1;
    else this.results.push({ type, result, count: 1 });
  }

  private async perform(
    effect: Effect,
    name: ProbeName,
    probe: Probe,
    target: ProbeTarget,
  ): Promise<AnyEventObject | undefined> {
    const { type, params } = effect;
    const { recordEvent, onVerdict } = this.options;
    const title = `${TITLES[name]} probe`;
    if (type === 'ask') {
      const { pauses } = target.node.storage;
      const pausesBefore = pauses.count;
      const resumption = pauses.resumptionOf(target.podUid);
      if (resumption) await resumption;
      const { warning, ...result } = await runProbe(target, probe);
      // A pod that was paused for a snapshot meanwhile could not answer.
      if (pauses.count !== pausesBefore) return this.perform(effect, name, probe, target);
      this.count(
        TITLES[name],
        result.type === 'probe.failed' ? 'unknown' : result.ok ? 'successful' : 'failed',
      );
      if (warning) recordEvent('Warning', 'ProbeWarning', `${title} warning: ${warning}`);
      return result;
    }
    if (type === 'turn') onVerdict(name, (params as { ok: boolean }).ok);
    else {
      const { output, isUnknown } = params as { output: string; isUnknown: boolean };
      const how = isUnknown ? 'errored and resulted in unknown state' : 'failed';
      recordEvent('Warning', 'Unhealthy', `${title} ${how}: ${output}`);
    }
    return undefined;
  }
}
