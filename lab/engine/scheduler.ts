// Runs the planned steps of the fault phase, counts what each one hits, and heals every fault when the phase ends.
import type { Random } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { FaultStep, Step } from '../scenarios/scenario.ts';
import { ApiSteps } from './api-steps.ts';
import { AwaitedSteps, type AwaitedStepsOptions } from './awaited-steps.ts';
import { unfinishedDrain } from './drains.ts';
import { FaultDriver } from './fault-driver.ts';
import { invalidField } from './input-errors.ts';
import { type StepOutcome, stepGap } from './no-effect.ts';
import { durationOf, isFault, type Plan, type PlannedStep, plannedSteps, planSchedule } from './plan.ts';
import type { RunProblem, StepResult } from './result.ts';
import {
  candidateTargets,
  countAmong,
  type FaultSides,
  sidesOf,
  type TargetedFault,
  targetMatcher,
} from './targets.ts';
import type { FaultTarget, Heal, Injection, StepWorld, WorldFault } from './world.ts';
import { nodesByZone } from './zones.ts';

/**
 * A fault is injected up to this long after its target's state was committed. That is the round trip of a simulated
 * write, so the fault precedes the state's effects in some seeds and follows them in others.
 */
const STATE_WINDOW_MS = 2;
/** Further names are counted as `others`. */
const MAX_HIT_NAMES = 20;
/** Bounds `count: all` with a state, where each hit can cause the next, as when every new pod is killed. */
const MAX_STATE_TARGETS = 250;

export interface SchedulerOptions extends Pick<AwaitedStepsOptions, 'problemOf' | 'onTimeout'> {
  readonly world: StepWorld;
  readonly random: Random;
  /** Ids of planned steps to leave out. */
  readonly skip?: readonly string[];
  /** Infinite if the length of the fault phase is not known in advance. */
  readonly durationMs: number;
  readonly elapsedMs: () => number;
  /** Aborted at the end of the fault phase. */
  readonly signal: AbortSignal;
  readonly onError: (error: unknown) => void;
  /** Called once for a fault step, when it is in force on all its targets or has found none. */
  readonly onInjected?: () => void;
}

interface Progress extends StepOutcome {
  readonly random: Random;
  readonly spans: { startMs: number; endMs: number; target?: string }[];
  readonly counts: Map<string, number>;
  readonly injections: Promise<unknown>[];
  injectedAtMs?: number;
}

export class Scheduler {
  readonly warnings = new Set<string>();
  readonly gaps: RunProblem[] = [];
  readonly #options: SchedulerOptions;
  readonly #api: ApiSteps;
  readonly #awaited: AwaitedSteps;
  readonly #driver: FaultDriver;
  readonly #progress = new Map<PlannedStep, Progress>();

  constructor(options: SchedulerOptions) {
    this.#options = options;
    const { world, signal, durationMs } = options;
    this.#api = new ApiSteps(world, signal);
    this.#awaited = new AwaitedSteps({
      ...options,
      api: this.#api,
      onGap: (step, text) => this.#addGap(step, text),
    });
    this.#driver = new FaultDriver({ clock: world.clock, signal, durationMs });
  }

  /** Registers the steps of a plan, so that they appear in the results. Call it before `run`. */
  add(plan: Plan): void {
    const options = this.#options;
    for (const planned of plannedSteps(plan)) {
      if (options.skip?.includes(planned.id) || planned.step.type === 'wait') continue;
      const counts = new Map<string, number>();
      const hit = (what: string, count = 1): void => {
        if (count === 0) return;
        const name = counts.has(what) || counts.size < MAX_HIT_NAMES ? what : 'others';
        counts.set(name, (counts.get(name) ?? 0) + count);
      };
      const noEffect = isFault(planned.step) ? undefined : 'the fault phase ended before it started';
      this.#progress.set(planned, {
        random: options.random.fork(planned.id),
        spans: [],
        injections: [],
        counts,
        hit,
        noEffect,
      });
    }
  }

  results(endMs: number): StepResult[] {
    return [...this.#progress].map(([{ id, step }, { spans, injectedAtMs, counts, noEffect }]) => ({
      id,
      stepId: step.id,
      type: step.type,
      ...(step.name !== undefined && { name: step.name }),
      isFault: isFault(step),
      spans: spans.map((span) => ({ ...span, endMs: Math.max(span.startMs, Math.min(span.endMs, endMs)) })),
      ...(injectedAtMs !== undefined && { injectedAtMs }),
      hits: [...counts.values()].reduce((sum, count) => sum + count, 0),
      hitCounts: Object.fromEntries(counts),
      ...reasonOf(noEffect),
    }));
  }

  /** Resolves when all steps have ended and all faults are healed. Errors go to `onError`. */
  async run(plan: Plan): Promise<void> {
    await this.#driver.sleep(plan.atMs);
    if (this.#options.signal.aborted) return;
    if (!('members' in plan)) await this.#runStep(plan).catch(this.#options.onError);
    else if (plan.isSerial) for (const member of plan.members) await this.run(member);
    else await Promise.all(plan.members.map((member) => this.run(member)));
  }

  /**
   * Runs a sequence of steps, which may be endless, until the fault phase ends. Each starts `atMs` after the start of
   * the previous one, so they can overlap. Resolves like `run`.
   */
  async runSequence(steps: Iterable<Step>): Promise<void> {
    const { signal, random, durationMs, elapsedMs } = this.#options;
    const running: Promise<void>[] = [];
    for (const step of steps) {
      await this.#driver.sleep(step.atMs ?? 0);
      if (signal.aborted) break;
      const plan = planSchedule(
        { steps: [{ ...step, atMs: 0 }], durationMs: durationMs - elapsedMs() },
        random,
      );
      this.add(plan);
      running.push(this.run(plan));
    }
    await Promise.all(running);
  }

  async #runStep(planned: PlannedStep): Promise<void> {
    const { step } = planned;
    const progress = this.#progress.get(planned);
    // A skipped step still takes its time, so that later steps keep their start times.
    if (!progress || step.type === 'wait') return this.#driver.sleep(durationOf(step));
    if (step.type === 'zone-outage') return this.#hitZone(step, progress);
    if (isFault(step))
      return 'target' in step ? this.#hitTargets(step, progress) : this.#hitCluster(step, progress);
    const endSpan = this.#startSpan(progress);
    progress.noEffect = undefined;
    try {
      if ('timeoutMs' in step) await this.#awaited.run(step, progress, progress.random);
      else await this.#api.act(step, progress);
    } catch (error) {
      throw error instanceof TroupeError ? invalidField(step.id, error.message) : error;
    }
    endSpan();
  }

  #hitCluster(fault: FaultStep, progress: Progress): Promise<void> {
    const running = this.#runFault({ fault, targets: [] }, progress);
    this.#announce(progress);
    return running;
  }

  /** The error of an injection goes to `onError` instead. */
  #announce({ injections }: Progress): void {
    const { onInjected } = this.#options;
    if (onInjected)
      Promise.all(injections).then(
        () => onInjected(),
        () => {},
      );
  }

  async #hitTargets(fault: TargetedFault, progress: Progress): Promise<void> {
    const { world, signal, onError } = this.#options;
    const { state } = fault.target;
    const names = new Set<string>();
    const running: Promise<void>[] = [];
    while (!signal.aborted) {
      const candidates = candidateTargets(fault, world, progress.random);
      const count = countOf(fault, candidates.length);
      if (count === 0 && candidates.length > 0)
        progress.noEffect = `${fault.count} of its ${candidates.length} targets rounds down to 0. Raise its count`;
      const chosen = candidates.filter(({ name }) => !names.has(name)).slice(0, count - names.size);
      for (const { name } of chosen) names.add(name);
      const sides = sidesOf(fault, chosen, world, progress.random);
      if (chosen.length > 0 && sides.length === 0)
        this.#addGap(fault, 'found no peer other than its targets. Check its peers');
      running.push(
        ...sides.flatMap((one) => this.#runOnTargets(one, progress)).map((ended) => ended.catch(onError)),
      );
      if (state === undefined || names.size >= count) break;
      await this.#nextMatch(fault);
      await this.#driver.sleep(progress.random.next() * STATE_WINDOW_MS);
    }
    this.#announce(progress);
    await Promise.all(running);
  }

  async #hitZone({ zone, ...step }: FaultStep & { type: 'zone-outage' }, progress: Progress): Promise<void> {
    const zones = nodesByZone(this.#options.world.objects);
    const nodes = zones.get(zone ?? [...zones.keys()][progress.random.below(zones.size)]!) ?? [];
    const fault = { ...step, type: 'node-kill', target: { kind: 'Node' }, count: 'all' } as const;
    const targets = nodes.map((name) => ({ kind: 'Node', name }) as const);
    const running = this.#runOnTargets({ fault, targets }, progress);
    this.#announce(progress);
    await Promise.all(running);
  }

  #nextMatch({ target }: TargetedFault): Promise<void> {
    const { world, signal } = this.#options;
    const isMatch = targetMatcher(target);
    return new Promise((resolve) => {
      const done = (): void => {
        unsubscribe();
        signal.removeEventListener('abort', done);
        resolve();
      };
      const unsubscribe = world.objects.onChange((stored) => isMatch(stored) && done());
      signal.addEventListener('abort', done);
    });
  }

  #runOnTargets(sides: FaultSides, progress: Progress): Promise<void>[] {
    const { fault, targets } = sides;
    const usesApi = fault.type === 'node-drain' || fault.type === 'pod-kill';
    if (this.#options.world.injectsTogether && !usesApi && targets.length > 0)
      return [this.#runFault(sides, progress)];
    return targets.map((target) => this.#runFault({ ...sides, targets: [target] }, progress));
  }

  /** Injects the fault, waits for its duration and heals it. */
  #runFault({ fault, targets, peers, isMutual }: FaultSides, progress: Progress): Promise<void> {
    const { random, hit } = progress;
    const leftMs = Math.max(0, this.#options.durationMs - this.#options.elapsedMs());
    const durationMs = Math.min(durationOf(fault), leftMs);
    const ends = (targets.length > 0 ? targets : [undefined]).map((one) => this.#startSpan(progress, one));
    const injected = this.#inject(fault, {
      target: targets[0],
      targets,
      peers,
      isMutual,
      durationMs,
      random,
      hit,
      warn: (message) => void this.warnings.add(`${fault.type} (${fault.id}) ${message}`),
      gap: (message, type) => this.#addGap(fault, message, type),
    });
    progress.injections.push(injected);
    this.#noteInjection(injected, progress);
    return this.#driver.injectFor(
      durationOf(fault),
      () => injected,
      () => {
        for (const endSpan of ends) endSpan();
      },
    );
  }

  /** The error of an injection goes to `onError` instead. */
  #noteInjection(injected: Promise<unknown>, progress: Progress): void {
    const startMs = this.#now();
    injected.then(
      () => {
        if (this.#now() > startMs) progress.injectedAtMs = this.#now();
      },
      () => {},
    );
  }

  #now(): number {
    return Math.round(this.#options.elapsedMs());
  }

  #addGap(step: Step, text: string, type = 'incomplete'): void {
    const gap = stepGap(type, step, text);
    if (!this.gaps.some(({ message }) => message === gap.message)) this.gaps.push(gap);
  }

  async #inject(fault: FaultStep, injection: Injection): Promise<Heal | undefined> {
    const { target, hit } = injection;
    if (fault.type === 'node-drain') {
      const release = await this.#options.world.lease?.(target!.name, injection.durationMs);
      const uncordon = await this.#api.drain(target!.name, hit);
      return async () => {
        const unfinished = unfinishedDrain(target!.name, this.#options.world.objects);
        if (unfinished?.budgets.length) injection.warn(`was blocked by ${unfinished.budgets.join(' and ')}`);
        await uncordon();
        await release?.();
      };
    }
    if (fault.type === 'cluster-full') return this.#api.fillCluster(fault.priority, injection.random, hit);
    if (fault.type !== 'pod-kill') return this.#options.world.inject(fault as WorldFault, injection);
    if (target?.kind === 'Pod') await this.#api.killPod(target.pod, hit, fault.graceful);
    return undefined;
  }

  #startSpan({ spans }: Progress, target?: FaultTarget): () => void {
    const span = {
      startMs: this.#now(),
      endMs: Number.POSITIVE_INFINITY,
      ...(target && { target: target.name }),
    };
    spans.push(span);
    return () => {
      span.endMs = this.#now();
    };
  }
}

function reasonOf(reason: StepOutcome['noEffect']): Pick<StepResult, 'noEffect'> {
  const noEffect = typeof reason === 'function' ? reason() : reason;
  return noEffect ? { noEffect } : {};
}

function countOf({ count, target, roundsUp }: TargetedFault, candidates: number): number {
  return count === 'all' && target.state ? MAX_STATE_TARGETS : countAmong(count, candidates, roundsUp);
}
