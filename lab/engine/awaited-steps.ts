// Runs the steps that wait for a result: `settle`, `exec`, `deploy`, `release` and `node-upgrade`.
// A timeout fails the run.
import { parseObjectId } from '../../client/target.ts';
import type { Random } from '../../messaging/ports.ts';
import { shortDuration } from '../../schemas/time.ts';
import type { AwaitedStep, ExecStep, ReleaseStep } from '../scenarios/scenario.ts';
import type { ApiSteps } from './api-steps.ts';
import type { Problem } from './check.ts';
import { unfinishedDrain } from './drains.ts';
import { runExec } from './exec-step.ts';
import type { StepOutcome } from './no-effect.ts';
import { labelOf } from './objects.ts';
import { Release } from './release-step.ts';
import type { Violation } from './result.ts';
import type { Injection, StepWorld } from './world.ts';

const POLL_MS = 1_000;
/** Consecutive polls that must find no problem, since a controller may be about to act. */
const STABLE_POLLS = 2;
const UNFINISHED = 'did not finish within spec.duration. Raise that, or start the step earlier';

export interface AwaitedStepsOptions {
  readonly world: StepWorld;
  readonly api: ApiSteps;
  readonly signal: AbortSignal;
  readonly durationMs: number;
  readonly elapsedMs: () => number;
  readonly onGap: (step: AwaitedStep, text: string) => void;
  /** Why the cluster, or the object with the label `root`, has not converged. */
  readonly problemOf?: (root?: string) => Problem | undefined;
  readonly onTimeout?: (violation: Violation) => void;
}

export class AwaitedSteps {
  readonly #options: AwaitedStepsOptions;

  constructor(options: AwaitedStepsOptions) {
    this.#options = options;
  }

  run(step: AwaitedStep, outcome: StepOutcome, random: Random): Promise<void> {
    const { hit } = outcome;
    if (step.type === 'exec') return this.#exec(step, outcome, random);
    if (step.type === 'deploy') return this.#deploy(step, hit);
    if (step.type === 'release') return this.#release(step, outcome);
    return step.type === 'settle' ? this.#settle(step, hit) : this.#upgradeNodes(step, hit);
  }

  async #exec(step: ExecStep, outcome: StepOutcome, random: Random): Promise<void> {
    const { world, signal, elapsedMs, onTimeout } = this.#options;
    const { id, name: invariant = step.type } = step;
    const sinceMs = Math.round(elapsedMs());
    const problem = await runExec(step, outcome, { world, random, signal });
    if (problem) onTimeout?.({ id, invariant, ...problem, sinceMs, atMs: Math.round(elapsedMs()) });
  }

  async #release(step: ReleaseStep, outcome: StepOutcome): Promise<void> {
    const { world, problemOf, elapsedMs, onTimeout } = this.#options;
    const { id, name: invariant = step.type } = step;
    const now = (): number => Math.round(elapsedMs());
    const release = new Release(step, {
      world,
      hit: outcome.hit,
      problemOf: (root) => problemOf?.(root),
      waitFor: (findProblem) => this.#waitFor(step, findProblem),
      fail: (problem) => onTimeout?.({ id, invariant, ...problem, sinceMs: now(), atMs: now() }),
    });
    if ((await release.run()) && !release.hasChanges) outcome.noEffect = 'it changed no object';
  }

  async #settle(step: AwaitedStep & { type: 'settle' }, hit: Injection['hit']): Promise<void> {
    const { world, problemOf } = this.#options;
    let root: string | undefined;
    if (step.object) {
      const { kind, namespace, name } = step.object;
      const schema = await world.client.kinds.named(kind);
      root = labelOf({ kind: schema.kind, metadata: parseObjectId(schema, `${namespace}/${name}`) });
    }
    if (await this.#waitFor(step, () => problemOf?.(root))) hit(root ?? 'the cluster');
  }

  async #deploy(step: AwaitedStep & { type: 'deploy' }, hit: Injection['hit']): Promise<void> {
    const { world, signal } = this.#options;
    for (const [index, host] of world.hosts.entries()) {
      if (index > 0) await world.clock.sleep(step.intervalMs, signal);
      if (signal.aborted) return this.#options.onGap(step, UNFINISHED);
      hit(host);
      if (!(await this.#waitFor(step, world.deploy!(host, step.release)))) return;
    }
  }

  async #upgradeNodes(step: AwaitedStep & { type: 'node-upgrade' }, hit: Injection['hit']): Promise<void> {
    const { world, api, signal, durationMs, elapsedMs } = this.#options;
    const { objects, clock } = world;
    for (const name of step.nodes ??
      objects
        .list('Node')
        .map(({ metadata }) => metadata.name)
        .sort()) {
      const leaseMs = Math.min(step.timeoutMs + step.upgradeTimeMs, durationMs - elapsedMs());
      const release = await world.lease?.(name, leaseMs);
      const uncordon = await api.drain(name, hit);
      const isEmpty = await this.#waitFor(step, () => unfinishedDrain(name, objects));
      if (isEmpty) await clock.sleep(step.upgradeTimeMs, signal);
      await uncordon();
      await release?.();
      if (!isEmpty) return;
    }
  }

  /** Resolves to false if the step timed out or the fault phase ended. */
  async #waitFor(step: AwaitedStep, findProblem: () => Problem | undefined): Promise<boolean> {
    const { world, signal, durationMs, elapsedMs, onGap, onTimeout } = this.#options;
    const sinceMs = Math.round(elapsedMs());
    for (let stable = 0; stable < STABLE_POLLS; ) {
      await world.clock.sleep(POLL_MS, signal);
      const atMs = Math.round(elapsedMs());
      if (signal.aborted) {
        if (atMs >= durationMs) onGap(step, UNFINISHED);
        return false;
      }
      const problem = findProblem();
      if (problem && atMs - sinceMs >= step.timeoutMs) {
        const { subject, related } = problem;
        const message = `${problem.message} (after ${shortDuration(step.timeoutMs)})`;
        onTimeout?.({
          id: step.id,
          invariant: step.name ?? step.type,
          subject,
          message,
          related,
          details: { ...problem.details, isTimeout: true },
          sinceMs,
          atMs,
        });
        return false;
      }
      stable = problem ? 0 : stable + 1;
    }
    return true;
  }
}
