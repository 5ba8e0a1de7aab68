// Runs a scenario in the simulation or on lab machines: applies the manifests and lets them settle, injects the faults,
// heals them and waits for the recovery. Invariants are checked from the start of the fault phase.

import { seededRandom } from '../../messaging/memory/index.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { BUILT_IN, type KindTable } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { shortDuration } from '../../schemas/time.ts';
import { appliedObjects, type Scenario } from '../scenarios/scenario.ts';
import type { Check, Problem } from './check.ts';
import { convergenceProblem } from './convergence.ts';
import { coverageGaps } from './coverage.ts';
import { errorRateViolation } from './error-rate.ts';
import { unfinishedExec } from './exec-step.ts';
import { explain } from './explanation.ts';
import { checkReferences } from './input-errors.ts';
import { builtInCheck, finalCheck } from './invariants.ts';
import { JobWatch } from './jobs.ts';
import { LookupWatch } from './lookups.ts';
import { Monitor } from './monitor.ts';
import { planSchedule } from './plan.ts';
import { withRequestOutcomes } from './request-outcomes.ts';
import type { RunProblem, RunResult, Seed, Violation } from './result.ts';
import { withRootCause } from './root-cause.ts';
import { Scheduler } from './scheduler.ts';
import { ClusterState } from './state.ts';
import type { Invariant } from './user-invariants.ts';
import type { LabWorld } from './world.ts';

const POLL_MS = 1_000;
/** Consecutive polls that must find the cluster converged, since a controller may be about to act. */
const STABLE_POLLS = 2;
const SETUP_MS = 600_000;
/** A server with a wrong port looks like one that starts slowly, so the setup only tells why it waits, and goes on. */
const STUCK_POLLS = 15;
/** Without a `converges` invariant, the run waits at most this long for the cluster to recover. */
const RECOVERY_MS = 60_000;
/** With `jobs-succeed`, the recovery waits at most this long for its Jobs. */
const JOBS_MS = 30_000;
/** Other objects depend on these kinds, so they are applied first. */
const FIRST_KINDS = [
  'Namespace',
  'CustomResourceDefinition',
  'PriorityClass',
  'StorageClass',
  'ServiceAccount',
];

export interface RunOptions {
  readonly objects: readonly KubeObject[];
  readonly scenario: Scenario;
  readonly seed: Seed;
  readonly invariants?: readonly Invariant[];
  /** Ids of planned steps to leave out. */
  readonly skip?: readonly string[];
  /** Jobs that did not succeed are findings or gaps, even without the invariant `jobs-succeed`. */
  readonly warnsOfJobs?: boolean;
  /** Heals the faults and rejects with the signal's reason. */
  readonly signal?: AbortSignal;
  /** Gets a line for each reason that holds up the setup for long. It may contain the values of Secrets. */
  readonly onUnsettled?: (text: string) => void;
  readonly onPhase?: (phase: 'faults' | 'recovery') => void;
  /** Called before faults are healed: at the end of the fault phase, and at a violation. */
  readonly onCheckpoint?: () => void;
}

/**
 * Resolves when all faults are healed, whether or not an invariant was violated. Errors: those of the API for a
 * manifest, with `details.objectIndex`; `INVALID` for the scenario, with `details.causes`.
 */
export async function runScenario(world: LabWorld, options: RunOptions): Promise<RunResult> {
  const { scenario, seed, signal } = options;
  const jobs = new JobWatch(world.objects, [...options.objects, ...appliedObjects(scenario.steps)]);
  const warnings = await applyManifests(world, options);
  const kinds = await world.client.kinds.refresh();
  const setupMs =
    scenario.setupTimeoutMs ??
    scenario.images.reduce((sum, one) => sum + (one.pullTimeMs ?? 0) + (one.startTimeMs ?? 0), SETUP_MS);
  const problem = await settle(world, setupMs, signal, options.onUnsettled);
  signal?.throwIfAborted();
  checkReferences(scenario, world, kinds);
  if (problem) options.onCheckpoint?.();
  const outcome = problem
    ? failedSetup(world, problem, setupMs)
    : await withRequestOutcomes(world, options, () => runFaults(world, options, kinds, jobs));
  warnings.push(...outcome.warnings);
  const judgesJobs = !outcome.violation && (options.warnsOfJobs || checksJobs(scenario));
  const findings = [...outcome.findings, ...(judgesJobs && !checksJobs(scenario) ? jobs.findings() : [])];
  const gaps = [...outcome.gaps, ...(judgesJobs ? jobs.gaps() : [])];
  if (!scenario.invariants.some(({ type }) => type === 'work-once'))
    warnings.push(...new Set(world.work?.repeated.map(({ message }) => message)));
  const explanation = outcome.violation ? explain(outcome.steps, outcome.violation) : [];
  return { scenario: scenario.name, seed, ...outcome, explanation, findings, gaps, warnings };
}

type Outcome = Pick<
  RunResult,
  'endMs' | 'steps' | 'timeline' | 'services' | 'violation' | 'findings' | 'gaps' | 'warnings'
>;

/** Resolves to the warnings of the API. */
export async function applyManifests(
  { client }: LabWorld,
  { scenario, objects }: Pick<RunOptions, 'scenario' | 'objects'>,
): Promise<string[]> {
  for (const { name, taints } of scenario.cluster.nodes) {
    if (taints?.length) await client.patch('nodes', name, { spec: { taints } });
  }
  const rank = (object: KubeObject): number =>
    FIRST_KINDS.indexOf(object?.kind) + 1 || FIRST_KINDS.length + 1;
  const warnings: string[] = [];
  for (const [objectIndex, object] of [...objects.entries()].sort(([, a], [, b]) => rank(a) - rank(b))) {
    try {
      const applied = await client.apply(object, { fieldValidation: 'Strict' });
      warnings.push(...applied.flatMap((one) => one.warnings));
    } catch (cause) {
      if (!(cause instanceof TroupeError)) throw cause;
      throw new TroupeError(cause.code, cause.message, { details: { ...cause.details, objectIndex }, cause });
    }
  }
  return warnings;
}

/** Resolves to the reason if the cluster has not converged in time. */
export async function settle(
  world: LabWorld,
  withinMs: number,
  signal?: AbortSignal,
  onUnsettled?: RunOptions['onUnsettled'],
): Promise<Problem | undefined> {
  const { clock, objects } = world;
  let last: { message?: string; polls: number } = { polls: 0 };
  const deadline = clock.monotonic() + withinMs;
  for (let stable = 0; stable < STABLE_POLLS && !signal?.aborted; ) {
    await clock.sleep(POLL_MS, signal);
    const problem = convergenceProblem(new ClusterState(world, BUILT_IN, 0), objects);
    if (problem && clock.monotonic() >= deadline) return problem;
    last = { message: problem?.message, polls: problem?.message === last.message ? last.polls + 1 : 1 };
    if (problem && last.polls === STUCK_POLLS) onUnsettled?.(`still waiting: ${problem.message}`);
    stable = problem ? 0 : stable + 1;
  }
  return undefined;
}

function builtInChecks(scenario: Scenario, world: LabWorld, jobs: JobWatch): Check[] {
  return scenario.invariants.flatMap((spec) =>
    spec.type === 'jobs-succeed'
      ? jobs.check(spec)
      : [builtInCheck(spec, world, scenario) ?? [], finalCheck(spec, world) ?? []].flat(),
  );
}

/** Moves the accepted problems of a check to `accepted`, so that the run goes on. */
function withAccepted(check: Check, { accept = [] }: Scenario, accepted: Map<string, RunProblem>): Check {
  const counts = ({ name, message }: Problem): boolean => {
    if (name === undefined || !accept.includes(name)) return true;
    accepted.set(name, { type: check.name, name, message });
    return false;
  };
  return { ...check, problems: (state) => check.problems(state).filter(counts) };
}

/** Moves the first problem of a check that is no verdict to `gaps`. */
function withGaps(check: Check, gaps: Map<Check, RunProblem>): Check {
  const counts = ({ isGap, message }: Problem): boolean => {
    if (isGap && !gaps.has(check)) gaps.set(check, { type: 'no-verdict', message });
    return !isGap;
  };
  return { ...check, problems: (state) => check.problems(state).filter(counts) };
}

function checksJobs({ invariants }: Scenario): boolean {
  return invariants.some(({ type }) => type === 'jobs-succeed');
}

async function waitForJobs(jobs: JobWatch, { clock }: LabWorld, signal: AbortSignal): Promise<void> {
  const deadline = clock.monotonic() + JOBS_MS;
  // The index may not have the Job of the last step yet.
  do await clock.sleep(POLL_MS, signal);
  while (jobs.isAnyRunning && !signal.aborted && clock.monotonic() < deadline);
}

function failedSetup(world: LabWorld, problem: Problem, withinMs: number): Outcome {
  const within = shortDuration(withinMs);
  const message = `the manifests did not settle within ${within}, before any fault: ${problem.message}`;
  const violation = { id: 'setup', invariant: 'converges', ...problem, message, sinceMs: 0, atMs: 0 };
  return {
    endMs: 0,
    steps: [],
    timeline: { pods: [], services: [], isTruncated: false },
    violation: withRootCause(violation, world),
    findings: [],
    gaps: [],
    warnings: [],
  };
}

/** Ends a run at its first violation or error. */
class RunControl {
  readonly #controller = sharedAbortController();
  readonly #onCheckpoint: RunOptions['onCheckpoint'];
  readonly errors: unknown[] = [];
  violation: Violation | undefined;

  constructor(onCheckpoint: RunOptions['onCheckpoint']) {
    this.#onCheckpoint = onCheckpoint;
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  readonly abort = (): void => this.#controller.abort();

  readonly onError = (error: unknown): void => {
    this.errors.push(error);
    this.abort();
  };

  readonly onViolation = (violation: Violation): void => {
    if (this.violation) return;
    this.violation = violation;
    this.#onCheckpoint?.();
    this.abort();
  };
}

async function recover(
  world: LabWorld,
  monitor: Monitor,
  jobs: JobWatch | undefined,
  signal: AbortSignal,
): Promise<void> {
  monitor.startRecovery();
  if (jobs) await waitForJobs(jobs, world, signal);
  await settle(world, RECOVERY_MS, signal);
  while (!signal.aborted && !monitor.isSatisfied) await world.clock.sleep(POLL_MS, signal);
}

async function runFaults(
  world: LabWorld,
  options: RunOptions,
  kinds: KindTable,
  jobs: JobWatch,
): Promise<Outcome> {
  const { scenario, seed, invariants = [], skip = [], signal, onPhase, onCheckpoint } = options;
  const { clock, objects } = world;
  const { durationMs } = scenario;
  const startedAt = clock.monotonic();
  const elapsedMs = (): number => clock.monotonic() - startedAt;
  const lookups = new LookupWatch(objects, invariants);
  const state = (): ClusterState => new ClusterState(world, kinds, elapsedMs(), lookups.note);
  const [phase, run] = [sharedAbortController(), new RunControl(onCheckpoint)];
  const { onError } = run;
  const onViolation = (violation: Violation): void =>
    run.onViolation(run.violation ?? withRootCause(violation, world));
  signal?.addEventListener('abort', run.abort);
  onPhase?.('faults');
  const stopClients = world.startClients?.();
  const accepted = new Map<string, RunProblem>();
  const builtIn = builtInChecks(scenario, world, jobs).map((one) => withAccepted(one, scenario, accepted));
  const unjudged = new Map<Check, RunProblem>();
  const checks = [...builtIn, ...lookups.checks.map((one) => withGaps(one, unjudged))];
  const monitor = new Monitor({ world, checks, state, onViolation, onError });
  const random = seededRandom(seed).fork('scenario');
  const plan = planSchedule(scenario, random);
  const scheduler = new Scheduler({
    world,
    random,
    skip,
    durationMs,
    elapsedMs,
    signal: phase.signal,
    onError,
    problemOf: (root) => convergenceProblem(state(), objects, root),
    onTimeout: onViolation,
  });
  scheduler.add(plan);
  const healed = run.signal.aborted ? undefined : scheduler.run(plan);
  const timeUp = clock.sleep(durationMs, run.signal);
  await (scenario.endAfterSteps ? Promise.race([timeUp, healed]) : timeUp);
  if (!run.violation) onCheckpoint?.();
  phase.abort();
  await healed;
  if (!run.signal.aborted) {
    onPhase?.('recovery');
    await recover(world, monitor, checksJobs(scenario) ? jobs : undefined, run.signal);
  }
  monitor.stop();
  lookups.stop();
  run.abort();
  const services = stopClients?.();
  signal?.removeEventListener('abort', run.abort);
  signal?.throwIfAborted();
  if (run.errors.length > 0) throw run.errors[0];
  const endMs = run.violation?.atMs ?? Math.round(elapsedMs());
  const [steps, { timeline }] = [scheduler.results(endMs), monitor];
  const violation =
    run.violation ?? unfinishedExec(steps, endMs) ?? errorRateViolation(scenario, services ?? [], endMs);
  const [findings, warnings] = [[...accepted.values()], [...scheduler.warnings]];
  const outcome = { endMs, steps, timeline, findings, warnings, ...(services && { services }) };
  if (violation) return { ...outcome, gaps: [], violation };
  const gaps = [...scheduler.gaps, ...coverageGaps(world, options, outcome), ...lookups.gaps()];
  return { ...outcome, gaps: [...gaps, ...unjudged.values()] };
}
