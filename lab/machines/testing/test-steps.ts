// Runs the steps that a test passes to `lab.inject` and `lab.run`. Each is parsed like a step of a scenario file, and
// runs in a fault phase of its own, so that ending the phase heals only that step.
import { readFileSync } from 'node:fs';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { causesText, Findings } from '../../../schemas/findings.ts';
import { BUILT_IN } from '../../../schemas/kinds.ts';
import { decodeText } from '../../../schemas/yaml/encoding.ts';
import { convergenceProblem } from '../../engine/convergence.ts';
import { checkReferences, invalidField } from '../../engine/input-errors.ts';
import type { JobWatch } from '../../engine/jobs.ts';
import { stepForKubernetes } from '../../engine/kubernetes-profile.ts';
import { stepGaps } from '../../engine/no-effect.ts';
import { labelOf, type ObjectIndex } from '../../engine/objects.ts';
import { durationOf, isFault, planSchedule } from '../../engine/plan.ts';
import type { StepResult, Violation } from '../../engine/result.ts';
import { Scheduler } from '../../engine/scheduler.ts';
import type { ClusterState } from '../../engine/state.ts';
import { isTrafficFault } from '../../engine/targets.ts';
import type { LabWorld } from '../../engine/world.ts';
import { shortList } from '../../reports/report.ts';
import { checkScenario } from '../../scenarios/rules.ts';
import { appliedObjects, flattenSteps, type Scenario, type Step } from '../../scenarios/scenario.ts';
import { stepReader } from '../../scenarios/step-schema.ts';
import { checkMachineSupport, MACHINE_FAULTS } from '../scenario/support.ts';
import { firstHit } from './first-hit.ts';
import type { InjectedFault } from './types.ts';

/** `inject` waits this long for a target to enter its `state`. */
const STATE_WAIT_MS = 120_000;

const readStep = stepReader((file) => decodeText(readFileSync(file), file));

export interface TestStepsOptions {
  readonly world: LabWorld & { hasHit(stepId: string): Promise<boolean> };
  readonly jobs: JobWatch;
  readonly scenario: Scenario;
  readonly seed: number;
  readonly elapsedMs: () => number;
  readonly state: () => ClusterState;
  /** Aborted when the lab stops, which ends all steps. */
  readonly signal: AbortSignal;
  readonly redactor: () => (text: string) => string;
  readonly onViolation: (violation: Violation) => void;
}

interface StartedStep {
  readonly step: Step;
  readonly scheduler: Scheduler;
  readonly phase: AbortController;
  /** Rejects if the step has failed, or a fault of it has hit nothing. */
  readonly ended: Promise<void>;
}

export function violationAt(atMs: number, id: string, invariant: string, message: string): Violation {
  return { id, invariant, subject: id, message, related: [], sinceMs: atMs, atMs };
}

export class TestSteps {
  readonly #options: TestStepsOptions;
  readonly #started: StartedStep[] = [];
  /** The injected faults whose end the test has not asked for. */
  readonly #unwatched = new Set<StartedStep>();
  readonly #warned = new Set<string>();
  #count = 0;

  constructor(options: TestStepsOptions) {
    this.#options = options;
  }

  get scenario(): Scenario {
    return { ...this.#options.scenario, steps: this.#started.map(({ step }) => step) };
  }

  get warnings(): string[] {
    return this.#started.flatMap(({ scheduler }) => [...scheduler.warnings]);
  }

  /** The warnings that the test has been given so far. */
  get emitted(): string[] {
    return [...this.#warned];
  }

  results(endMs: number): StepResult[] {
    return this.#started.flatMap(({ scheduler }) => scheduler.results(endMs));
  }

  async inject(spec: unknown): Promise<InjectedFault> {
    const { world, signal } = this.#options;
    const step = await this.#parse(spec, MACHINE_FAULTS);
    if (!isFault(step)) throw invalidField(`${step.id}.type`, `${step.type} is not a fault: use lab.run`);
    let onInjected = (): void => {};
    const injected = new Promise<void>((resolve) => (onInjected = resolve));
    const started = this.#start(step, onInjected);
    const { scheduler, phase, ended } = started;
    const waitsForState = 'target' in step && step.target.state !== undefined;
    const limit = waitsForState ? world.clock.after(STATE_WAIT_MS, () => phase.abort()) : undefined;
    await Promise.race([injected, ended]).finally(() => limit?.cancel());
    const { spans, hits, hitCounts } = scheduler.results(0)[0]!;
    const hasHit = countsPackets(step) ? spans.length > 0 : hits > 0;
    if (!hasHit || phase.signal.aborted) {
      phase.abort();
      await ended;
      signal.throwIfAborted();
      throw new TroupeError('NOT_FOUND', `${step.type} (${step.id}) found fewer targets than its count`);
    }
    this.#warnOf(step, scheduler);
    this.#unwatched.add(started);
    const watch = (): Promise<void> => {
      this.#unwatched.delete(started);
      return ended;
    };
    const named = spans.flatMap(({ target }) => target ?? []);
    return {
      targets: named.length > 0 ? named : Object.keys(hitCounts),
      get healed() {
        return watch();
      },
      hit: async () => {
        if (!countsPackets(step) || (await firstHit(() => world.hasHit(step.id), ended, world.clock))) return;
        await watch();
        const reason =
          'it affected only probes and packets without data. To let requests through, set port and direction';
        throw new TroupeError('NOT_FOUND', `${step.type} (${step.id}) ended without a hit: ${reason}`);
      },
      heal() {
        phase.abort();
        return watch();
      },
    };
  }

  async run(spec: unknown): Promise<void> {
    const step = await this.#parse(spec);
    for (const one of flattenSteps([step]).filter(isFault)) {
      if (durationOf(one) === Number.POSITIVE_INFINITY)
        throw invalidField(`${one.id}.duration`, 'set it, or use lab.inject and heal the fault yourself');
      if ('target' in one && one.target.state !== undefined)
        throw invalidField(`${one.id}.target.state`, 'use lab.inject to wait for a state');
    }
    this.#options.jobs.follow(appliedObjects([step]));
    await this.#start(step).ended;
    this.#options.signal.throwIfAborted();
  }

  /** Waits until all steps have ended, and resolves to the errors that no call of the test has received. */
  async unseenErrors(): Promise<unknown[]> {
    await Promise.allSettled(this.#started.map(({ ended }) => ended));
    const outcomes = await Promise.allSettled([...this.#unwatched].map(({ ended }) => ended));
    return outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [outcome.reason] : []));
  }

  /** A test may write no report, and must still learn that a power cut has lost no data, for example. */
  warn(warning: string): void {
    if (this.#warned.has(warning)) return;
    this.#warned.add(warning);
    process.emitWarning(this.#options.redactor()(warning), { code: 'TROUPE_LAB' });
  }

  /** The error for an unknown type lists `suggested`, if it is given. */
  async #parse(spec: unknown, suggested?: readonly string[]): Promise<Step> {
    const { world, signal } = this.#options;
    signal.throwIfAborted();
    let findings = new Findings();
    const path = `steps[${this.#count++}]`;
    const step = readStep(spec, path, findings);
    if (suggested && findings.causes.some(({ field }) => field === `${path}.type`)) {
      findings = new Findings();
      findings.unsupported(`${path}.type`, Object(spec).type ?? '', suggested);
    }
    const scenario = { ...this.#options.scenario, steps: [step] };
    if (findings.clean) refuseUndefinedSides(spec as GivenStep, step.id, findings);
    if (findings.clean) checkScenario(scenario, findings);
    const { causes } = findings;
    if (causes.length > 0) throw new TroupeError('INVALID', causesText(causes), { details: { causes } });
    checkMachineSupport(scenario);
    try {
      checkReferences(scenario, world, BUILT_IN);
    } catch (error) {
      // The API is asked only for a user's kind, because another fault may have stopped it.
      if (!(error instanceof TroupeError && error.details.isUnknownKind)) throw error;
      checkReferences(scenario, world, await world.client.kinds.refresh());
    }
    return scenario.cluster.profile === 'kubernetes' ? stepForKubernetes(step) : step;
  }

  #start(step: Step, onInjected?: () => void): StartedStep {
    const { world, seed, elapsedMs, state, signal, redactor, onViolation } = this.#options;
    signal.throwIfAborted();
    const phase = sharedAbortController();
    signal.addEventListener('abort', () => phase.abort(), { signal: phase.signal });
    const errors: unknown[] = [];
    const onError = (error: unknown): void => {
      errors.push(error);
      phase.abort();
    };
    const random = seededRandom(seed).fork('scenario');
    const scheduler = new Scheduler({
      world,
      random,
      durationMs: Number.POSITIVE_INFINITY,
      elapsedMs,
      signal: phase.signal,
      onError,
      onInjected,
      problemOf: (root) => convergenceProblem(state(), world.objects, root),
      onTimeout: ({ id, invariant, message, details }) =>
        onError(
          new TroupeError(
            details?.isTimeout ? 'TIMEOUT' : 'RUNTIME',
            `${invariant} (${id}): ${redactor()(message)}`,
          ),
        ),
    });
    // Without spare time, the seed delays no step.
    const plan = planSchedule({ steps: [{ ...step, atMs: step.atMs ?? 0 }], durationMs: 0 }, random);
    scheduler.add(plan);
    const ended = scheduler.run(plan).then(() => {
      phase.abort();
      if (errors.length > 0) throw errors[0];
      requireHits(step, scheduler, world.objects);
      this.#warnOf(step, scheduler);
    });
    ended.catch(({ message }: Error) =>
      onViolation(violationAt(Math.round(elapsedMs()), step.id, step.name ?? step.type, message)),
    );
    const started = { step, scheduler, phase, ended };
    this.#started.push(started);
    return started;
  }

  #warnOf(step: Step, scheduler: Scheduler): void {
    const scenario = { ...this.#options.scenario, steps: [step] };
    const steps = scheduler.results(0);
    const warnings = [
      ...scheduler.warnings,
      ...[...scheduler.gaps, ...stepGaps(scenario, [{ steps }], 'machines')].map(({ message }) => message),
    ];
    for (const warning of warnings) this.warn(warning);
  }
}

/** The hits of such a fault depend on packets, which are counted when it ends. */
function countsPackets(step: Step): boolean {
  if (step.type === 'connection-reset') return false;
  return step.type === 'partition' || ('target' in step && isTrafficFault(step));
}

type GivenStep = Record<string, unknown> & { readonly steps?: readonly GivenStep[] };

/** If a test's search for a leader finds none, the default would let the seed pick any other target. */
function refuseUndefinedSides(spec: GivenStep, path: string, findings: Findings): void {
  for (const side of ['target', 'peers'].filter((key) => key in spec)) {
    const fields = Object(spec[side]);
    const isUndefined = (key: string): boolean => key in fields && fields[key] === undefined;
    if (spec[side] === undefined || ['name', 'selector'].some(isUndefined))
      findings.required(
        `${path}.${side}`,
        'it or its name or selector is undefined: omit that field to match all',
      );
  }
  for (const [index, one] of (spec.steps ?? []).entries())
    refuseUndefinedSides(one, `${path}.steps[${index}]`, findings);
}

function requireHits(root: Step, scheduler: Scheduler, objects: ObjectIndex): void {
  const missed = scheduler.results(0).find((result) => result.isFault && result.hits === 0);
  if (!missed) return;
  const step = flattenSteps([root]).find(({ id }) => id === missed.stepId)!;
  const title = `${step.type} (${step.id})`;
  const warning = [...scheduler.gaps.map(({ message }) => message), ...scheduler.warnings].find((text) =>
    text.startsWith(title),
  );
  const reason = warning ? `it${warning.slice(title.length)}` : reasonOfMiss(step, missed, objects);
  throw new TroupeError('NOT_FOUND', `${title} hit nothing: ${reason}`);
}

function reasonOfMiss(step: Step, { spans }: StepResult, objects: ObjectIndex): string {
  if (!('target' in step)) return 'it found no machine';
  if (spans.length === 0) {
    const existing = objects.list(step.target.kind).map(labelOf);
    const among = existing.length > 0 ? ` among ${shortList(existing)}` : '';
    return `its count and the target ${JSON.stringify(step.target)} select nothing${among}`;
  }
  const onPort =
    'port' in step && step.port ? ` on port ${step.port}, which must be the pod's and not a Service's` : '';
  if (step.type === 'connection-reset') return `it found no open connection${onPort}`;
  if (step.type === 'connection-refusal') return `it met no new connection${onPort}`;
  return countsPackets(step) ? `it affected no packet${onPort}` : 'its target is not running';
}
