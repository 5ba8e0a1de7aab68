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
import type { Scenario } from '../../scenarios/scenario.ts';
import type { StepSpec } from '../../scenarios/spec.ts';
import type { LabPlan } from '../plan.ts';
import type { EvidenceCollector } from '../scenario/evidence.ts';
import { exitText } from '../scenario/exits.ts';
import type { LeaseClient } from '../scenario/lease-client.ts';
import type { MachineWorld } from '../scenario/machine-world.ts';
import { followRollouts, onDrainedRollout } from '../scenario/rollouts.ts';
import type { CheckerContext } from './attempts.ts';
import { Forwarder } from './forwarder.ts';
import { NamedCheck } from './named-check.ts';
import {
  CHECK_NAME,
  CHECK_RULE,
  LAB_CHECK_OPTIONS,
  LAB_REPEATED_CHECK_OPTIONS,
  WRITES_OPTIONS,
} from './options.ts';
import { finalWarnings, type TestRecord, writeTestReport } from './test-report.ts';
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
  #hasForwarded = false;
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
    onDrainedRollout(world.objects, scenario.cluster, (warning) => {
      const hasLoad = this.#hasForwarded || this.#checkers.length + this.#checks.length > 0;
      if (hasLoad && !warnings.includes(warning)) warnings.push(warning);
    });
    // A later call of `stop` gets the error, but the test may make none.
    const stop = (): void => void this.stop().catch(({ message }: Error) => this.#steps.warn(message));
    options.signal?.addEventListener('abort', stop, { signal });
  }

  async forward(target: string, options: LabForwardOptions = {}): Promise<LabForward> {
    this.#running.signal.throwIfAborted();
    this.#hasForwarded = true;
    return this.#forwarder.listen(target, options);
  }

  inject(fault: StepSpec): Promise<InjectedFault> {
    return this.#steps.inject(fault);
  }

  run(step: StepSpec): Promise<void> {
    return this.#steps.run(step);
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

  async check(name: string, rule: () => unknown, options: LabCheckOptions = {}): Promise<void> {
    checkArgument(LAB_CHECK_OPTIONS, options, 'check: options');
    await this.#addCheck('check', name, rule).once(options);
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

  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** The report then has the Events and logs that explain the failure. */
  stopAfterFailedSetup(message: string): Promise<void> {
    this.#violations.push(violationAt(0, 'setup', 'converges', message));
    return this.stop();
  }

  async #stop(): Promise<void> {
    const { options, world, evidence, warnings, remove } = this.#parts;
    this.#running.abort(
      new TroupeError('UNAVAILABLE', 'the lab is stopped: await each call before the test stops it'),
    );
    try {
      this.#monitor.stop();
      const broken = this.#checks.flatMap((one) => (one.isFailureSeen ? [] : (one.failure?.error ?? [])));
      const unseen = [...broken, ...(await this.#steps.unseenErrors()), ...this.#checkJobs()];
      warnings.unshift(...(await world.exits.describe()).map(exitText));
      // An error of `stop` would hide that of a check which has failed.
      const hasFailed =
        this.#checkers.some(({ verdict }) => verdict?.error) || this.#checks.some((one) => one.isFailureSeen);
      const thrown = hasFailed ? undefined : unseen.shift();
      for (const error of unseen) this.#steps.warn((error as Error).message);
      for (const warning of finalWarnings(this.#record(), options.strict)) this.#steps.warn(warning);
      const refusal = options.strict && !hasFailed && !thrown ? this.#failByWarnings() : undefined;
      if (options.report) await writeTestReport(options.report, evidence, this.#record());
      if (thrown ?? refusal) throw thrown ?? refusal;
    } finally {
      await this.#forwarder.close();
      await remove();
    }
  }

  /** A test that has failed already keeps its own failure. */
  #failByWarnings(): TroupeError | undefined {
    const warnings = this.#steps.emitted.map(this.#context.redactor());
    if (warnings.length === 0 || this.#violations.length > 0) return undefined;
    const message = `options.strict allows no warning, and the test has ${warnings.length}: ${warnings.join('\n')}`;
    this.#violations.push(
      violationAt(Math.round(this.#context.elapsedMs()), 'strict', 'no-warnings', message),
    );
    return new TroupeError('RUNTIME', message);
  }

  /** Adds the Jobs that did not succeed to the report, and returns an error for each that failed. */
  #checkJobs(): TroupeError[] {
    const { jobs, warnings } = this.#parts;
    const atMs = Math.round(this.#context.elapsedMs());
    if (jobs.failures.length === 0) warnings.push(...jobs.gaps().map(({ message }) => message));
    for (const problem of jobs.failures)
      this.#violations.push({ id: 'jobs', invariant: 'jobs-succeed', ...problem, sinceMs: atMs, atMs });
    return jobs.failures.map(({ message }) => new TroupeError('RUNTIME', message));
  }

  #record(): TestRecord {
    return {
      seed: this.#seed,
      endMs: Math.round(this.#context.elapsedMs()),
      steps: this.#steps,
      title: this.#parts.options.title,
      checkers: this.#checkers,
      checks: this.#checks,
      rolloutEnds: this.#rolloutEnds,
      timeline: this.#monitor.timeline,
      violations: this.#violations,
      warnings: this.#parts.warnings,
    };
  }
}
