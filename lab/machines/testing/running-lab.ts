// The lab that `startLab` returns. It owns the test's steps, forwarded ports and writers, and stops them with the lab.
import type { Client } from '../../../client/index.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { BUILT_IN } from '../../../schemas/kinds.ts';
import { checkArgument, refuse } from '../../../schemas/options.ts';
import type { JobWatch } from '../../engine/jobs.ts';
import { Monitor } from '../../engine/monitor.ts';
import type { Violation } from '../../engine/result.ts';
import { ClusterState } from '../../engine/state.ts';
import type { Report } from '../../reports/report.ts';
import { type Outcome, passedResult } from '../../reports/test-error.ts';
import type { Scenario } from '../../scenarios/scenario.ts';
import type { StepSpec } from '../../scenarios/spec.ts';
import type { LabPlan } from '../plan.ts';
import type { EvidenceCollector } from '../scenario/evidence.ts';
import type { LeaseClient } from '../scenario/lease-client.ts';
import type { MachineWorld } from '../scenario/machine-world.ts';
import { followRollouts } from '../scenario/rollouts.ts';
import type { CheckerContext } from './attempts.ts';
import { guardExit } from './exit-guard.ts';
import { Forwarder } from './forwarder.ts';
import { NamedCheck } from './named-check.ts';
import {
  CHECK_NAME,
  CHECK_RULE,
  LAB_CHECK_OPTIONS,
  LAB_REPEATED_CHECK_OPTIONS,
  WRITES_OPTIONS,
} from './options.ts';
import { judgeTest } from './test-report.ts';
import { TestSteps, violationAt } from './test-steps.ts';
import type {
  InjectedFault,
  LabCheckOptions,
  LabForward,
  LabForwardOptions,
  LabOptions,
  LabRepeatedCheck,
  LabRepeatedCheckOptions,
  LoadOptions,
  StartedLab,
  Writes,
} from './types.ts';
import { WriteChecker } from './write-checker.ts';

interface LabParts {
  readonly plan: LabPlan;
  readonly leases: LeaseClient;
  readonly world: MachineWorld;
  readonly evidence: EvidenceCollector;
  readonly jobs: JobWatch;
  /** It has no steps. */
  readonly scenario: Scenario;
  readonly options: LabOptions;
  readonly warnings: string[];
  remove(): Promise<void>;
}

export class RunningLab implements StartedLab {
  readonly name: string;
  readonly directory: string;
  readonly client: Client;
  readonly #parts: LabParts;
  readonly #running = sharedAbortController();
  readonly #context: CheckerContext;
  readonly #seed: number;
  readonly #monitor: Monitor;
  readonly #steps: TestSteps;
  readonly #forwarder: Forwarder;
  readonly #rolloutEnds: ReadonlyMap<string, number>;
  readonly #checkers: WriteChecker[] = [];
  readonly #checks: NamedCheck[] = [];
  readonly #violations: Violation[] = [];
  /** The names of the calls that are under way. */
  readonly #calls: string[] = [];
  readonly #endGuard: () => void;
  /** The error of `stop` hides this one in a `finally`, so it becomes its cause. */
  #lastError: unknown;
  #stopped: Promise<void> | undefined;

  constructor(parts: LabParts) {
    const { plan, leases, world, evidence, jobs, scenario, options, warnings } = parts;
    const { clock } = world;
    const startedAt = clock.monotonic();
    const elapsedMs = (): number => clock.monotonic() - startedAt;
    const state = (): ClusterState => new ClusterState(world, BUILT_IN, elapsedMs());
    const onViolation = (violation: Violation): void => void this.#violations.push(violation);
    const onError = (error: unknown): void => void warnings.push(`the timeline is incomplete: ${error}`);
    const { signal } = this.#running;
    evidence.markStart();
    this.name = plan.name;
    this.directory = plan.directory;
    this.client = world.client;
    this.#parts = parts;
    this.#context = { clock, elapsedMs, signal, redactor: () => evidence.redactor() };
    this.#seed = options.seed ?? 1;
    this.#monitor = new Monitor({ world, checks: [], state, onViolation, onError });
    this.#steps = new TestSteps({
      ...this.#context,
      world,
      jobs,
      scenario,
      seed: this.#seed,
      state,
      onViolation,
    });
    this.#forwarder = new Forwarder({ plan, leases, objects: world.objects, clock });
    this.#rolloutEnds = followRollouts(world, state, elapsedMs);
    this.#endGuard = guardExit(plan.name);
    // A later call of `stop` gets the error. If the test makes none, the guard fails its process.
    const stop = (): void => void this.#judged().then(this.#endGuard, ({ message }: Error) => warn(message));
    options.signal?.addEventListener('abort', stop, { signal });
  }

  forward(target: string, options: LabForwardOptions = {}): Promise<LabForward> {
    return this.#call('lab.forward', () => this.#forwarder.listen(target, options));
  }

  inject(fault: StepSpec): Promise<InjectedFault> {
    return this.#call('lab.inject', () => this.#steps.inject(fault));
  }

  run(step: StepSpec): Promise<void> {
    return this.#call('lab.run', () => this.#steps.run(step));
  }

  writes(options: LoadOptions): Writes {
    this.#running.signal.throwIfAborted();
    checkArgument(WRITES_OPTIONS, options, 'writes: options');
    if ('read' in options && !options.read)
      refuse('writes: options.read', 'is undefined: omit it to send only load');
    const checkers = this.#checkers;
    const { name = checkers.length === 0 ? 'writes' : `writes-${checkers.length + 1}` } = options;
    if (checkers.some((other) => other.name === name))
      refuse('writes: options.name', `"${name}" is already in use`);
    const checker = new WriteChecker(name, options, this.#context);
    checkers.push(checker);
    return checker;
  }

  check(name: string, rule: () => unknown, options: LabCheckOptions = {}): Promise<void> {
    return this.#call('lab.check', () => {
      checkArgument(LAB_CHECK_OPTIONS, options, 'check: options');
      return this.#addCheck('check', name, rule).once(options);
    });
  }

  keepChecking(name: string, rule: () => unknown, options: LabRepeatedCheckOptions = {}): LabRepeatedCheck {
    checkArgument(LAB_REPEATED_CHECK_OPTIONS, options, 'keepChecking: options');
    return { stop: this.#addCheck('keepChecking', name, rule).repeat(options) };
  }

  #addCheck(method: string, name: string, rule: () => unknown): NamedCheck {
    this.#running.signal.throwIfAborted();
    checkArgument(CHECK_NAME, name, `${method}: name`);
    checkArgument(CHECK_RULE, rule, `${method}: rule`);
    const check = new NamedCheck(name, rule, this.#context);
    this.#checks.push(check);
    return check;
  }

  async #call<Result>(name: string, call: () => Promise<Result>): Promise<Result> {
    this.#running.signal.throwIfAborted();
    this.#calls.push(name);
    try {
      return await call();
    } catch (error) {
      if (!this.#running.signal.aborted) this.#lastError = error;
      throw error;
    } finally {
      this.#calls.splice(this.#calls.indexOf(name), 1);
    }
  }

  stop(): Promise<void> {
    return this.#judged().finally(this.#endGuard);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Rejects with a `TestError`. The report has the Events and logs that explain the failure. */
  async stopAfterFailedSetup(cause: Error): Promise<void> {
    this.#violations.push(violationAt(0, 'setup', 'converges', cause.message));
    this.#endGuard();
    passedResult(await this.#end(), cause);
  }

  #judged(): Promise<void> {
    this.#stopped ??= this.#end().then((outcome) => {
      for (const warning of passedResult(outcome, this.#lastError).warnings) warn(warning);
    });
    return this.#stopped;
  }

  async #end(): Promise<Outcome<Report>> {
    const { options, world, evidence, jobs, warnings, remove } = this.#parts;
    // A writer that is still running may be opening a port.
    const unawaited = [...new Set(this.#calls)].filter((call) => call !== 'lab.forward');
    this.#running.abort(
      new TroupeError('UNAVAILABLE', 'the lab is stopped: await each call before the test stops it'),
    );
    try {
      this.#monitor.stop();
      await this.#steps.allEnded();
      const exits = await world.exits.describe();
      const endMs = Math.round(this.#context.elapsedMs());
      const failedJobs = jobs.failures.map(
        (problem): Violation => ({ ...violationAt(endMs, 'jobs', 'jobs-succeed', ''), ...problem }),
      );
      const test = {
        seed: this.#seed,
        endMs,
        steps: this.#steps,
        checkers: this.#checkers,
        checks: this.#checks,
        unawaited,
        rolloutEnds: this.#rolloutEnds,
        timeline: this.#monitor.timeline,
        violations: [...this.#violations, ...failedJobs],
        exits,
        jobGaps: jobs.gaps(),
        warnings,
      };
      return await judgeTest(test, evidence, options);
    } finally {
      await this.#forwarder.close();
      await remove();
    }
  }
}

function warn(warning: string): void {
  process.emitWarning(warning, { code: 'TROUPE_LAB' });
}
