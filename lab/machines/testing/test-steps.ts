// Runs the steps that a test passes to `lab.inject` and `lab.run`. Each is parsed like a step of a scenario file, and
// runs in a fault phase of its own, so that ending the phase heals only that step.
import { readStepFile } from '../../../daemon/manifest-files.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { causesText, Findings } from '../../../schemas/findings.ts';
import { BUILT_IN } from '../../../schemas/kinds.ts';
import { convergenceProblem } from '../../engine/convergence.ts';
import { checkReferences, invalidField } from '../../engine/input-errors.ts';
import type { JobWatch } from '../../engine/jobs.ts';
import { stepForKubernetes } from '../../engine/kubernetes-profile.ts';
import { stepGap, unmatchedField } from '../../engine/no-effect.ts';
import { labelOf, type ObjectIndex } from '../../engine/objects.ts';
import { durationOf, isFault, planSchedule } from '../../engine/plan.ts';
import type { RunProblem, StepResult, Violation } from '../../engine/result.ts';
import { Scheduler } from '../../engine/scheduler.ts';
import type { ClusterState } from '../../engine/state.ts';
import { isTrafficFault } from '../../engine/targets.ts';
import type { LabWorld } from '../../engine/world.ts';
import { shortList } from '../../reports/report.ts';
import { checkScenario } from '../../scenarios/rules.ts';
import { appliedObjects, flattenSteps, type Scenario, type Step } from '../../scenarios/scenario.ts';
import { stepReader } from '../../scenarios/step-schema.ts';
import { checkMachineSupport, MACHINE_FAULTS, MACHINE_STEPS } from '../scenario/support.ts';
import { firstHit } from './first-hit.ts';
import type { InjectedFault } from './types.ts';

/** `inject` waits this long for a target to enter its `state`. */
const STATE_WAIT_MS = 120_000;

const readStep = stepReader((file) => readStepFile(file));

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
  readonly #gaps: RunProblem[] = [];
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

  get gaps(): RunProblem[] {
    return [...this.#gaps, ...this.#started.flatMap(({ scheduler }) => scheduler.gaps)];
  }

  results(endMs: number): StepResult[] {
    return this.#started.flatMap(({ scheduler }) => scheduler.results(endMs));
  }

  async inject(spec: unknown): Promise<InjectedFault> {
    const { world, signal } = this.#options;
    const step = await this.#admit(spec, requireFault, MACHINE_FAULTS);
    let onInjected = (): void => {};
    const injected = new Promise<void>((resolve) => (onInjected = resolve));
    const { scheduler, phase, ended } = this.#start(step, onInjected);
    const waitsForState = isFault(step) && 'target' in step && step.target.state !== undefined;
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
    const named = spans.flatMap(({ target }) => target ?? []);
    return {
      targets: named.length > 0 ? named : Object.keys(hitCounts),
      healed: ended,
      hit: async () => {
        if (!countsPackets(step) || (await firstHit(() => world.hasHit(step.id), ended, world.clock))) return;
        await ended;
        const reason =
          'it affected only probes and packets without data. To let requests through, set port and direction';
        throw new TroupeError('NOT_FOUND', `${step.type} (${step.id}) ended without a hit: ${reason}`);
      },
      heal() {
        phase.abort();
        return ended;
      },
    };
  }

  async run(spec: unknown): Promise<void> {
    const step = await this.#admit(spec, requireEnd, MACHINE_STEPS);
    this.#options.jobs.follow(appliedObjects([step]));
    await this.#start(step).ended;
    this.#options.signal.throwIfAborted();
  }

  async allEnded(): Promise<void> {
    await Promise.allSettled(this.#started.map(({ ended }) => ended));
  }

  /** A step that is refused has not been tested, even if the test goes on. */
  async #admit(spec: unknown, check: (step: Step) => void, suggested: readonly string[]): Promise<Step> {
    try {
      const step = await this.#parse(spec, suggested);
      check(step);
      return step;
    } catch (error) {
      const [first, ...details] = (error as Error).message.split('\n');
      this.#gaps.push({ type: 'invalid-step', message: `a step was refused: ${first}`, details });
      throw error;
    }
  }

  /** The error for an unknown type lists `suggested`. */
  async #parse(spec: unknown, suggested: readonly string[]): Promise<Step> {
    const { world, signal } = this.#options;
    signal.throwIfAborted();
    let findings = new Findings();
    const path = `steps[${this.#count++}]`;
    const step = readStep(spec, path, findings);
    const unknown = givenTypes(spec, path).find(([at]) => findings.causes.some(({ field }) => field === at));
    if (unknown) {
      findings = new Findings();
      findings.unsupported(...unknown, suggested);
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
      if (errors.length > 0) {
        const { id, name = id, type } = step;
        const { message } = errors[0] as Error;
        const violation = violationAt(Math.round(elapsedMs()), id, step.name ?? type, message);
        onViolation({ ...violation, name: `step:${name}` });
        throw errors[0];
      }
      const miss = missOf(step, scheduler, world.objects);
      if (!miss) return;
      this.#gaps.push(miss);
      throw new TroupeError('NOT_FOUND', miss.message);
    });
    // The report has the error, so a test need not await the end of an injected fault.
    ended.catch(() => {});
    const started = { step, scheduler, phase, ended };
    this.#started.push(started);
    return started;
  }
}

function requireFault(step: Step): void {
  if (!isFault(step)) throw invalidField(`${step.id}.type`, `${step.type} is not a fault: use lab.run`);
}

function requireEnd(step: Step): void {
  for (const one of flattenSteps([step]).filter(isFault)) {
    if (durationOf(one) === Number.POSITIVE_INFINITY)
      throw invalidField(`${one.id}.duration`, 'set it, or use lab.inject and heal the fault yourself');
    if ('target' in one && one.target.state !== undefined)
      throw invalidField(`${one.id}.target.state`, 'use lab.inject to wait for a state');
  }
}

/** The hits of such a fault depend on packets, which are counted when it ends. */
function countsPackets(step: Step): boolean {
  if (step.type === 'connection-reset') return false;
  return step.type === 'partition' || ('target' in step && isTrafficFault(step));
}

type GivenStep = Record<string, unknown> & { readonly steps?: readonly GivenStep[] };

/** The path and the value of `type` in a step and its members. */
function givenTypes(spec: unknown, path: string): [string, string][] {
  const { type = '', steps } = Object(spec);
  const members: unknown[] = Array.isArray(steps) ? steps : [];
  return [
    [`${path}.type`, type],
    ...members.flatMap((one, index) => givenTypes(one, `${path}.steps[${index}]`)),
  ];
}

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

function missOf(root: Step, scheduler: Scheduler, objects: ObjectIndex): RunProblem | undefined {
  const missed = scheduler.results(0).find((result) => result.isFault && result.hits === 0);
  if (!missed) return undefined;
  const step = flattenSteps([root]).find(({ id }) => id === missed.stepId)!;
  const remarks = [...scheduler.gaps.map(({ message }) => message), ...scheduler.warnings];
  const [remark] = [step.id, step.name].flatMap((label) => {
    const title = `${step.type} (${label})`;
    return remarks.flatMap((text) => (text.startsWith(title) ? `it${text.slice(title.length)}` : []));
  });
  return stepGap('no-hit', step, `hit nothing: ${remark ?? reasonOfMiss(step, missed, objects)}`);
}

function reasonOfMiss(step: Step, { spans, noEffect }: StepResult, objects: ObjectIndex): string {
  if (noEffect) return noEffect;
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
  return countsPackets(step)
    ? `it affected no packet${onPort}`
    : (unmatchedField(step) ?? 'its target is not running');
}
