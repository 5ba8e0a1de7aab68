// Runs one seed of a scenario in the simulation.

import type { KubeObject } from '../../schemas/object.ts';
import { checkArgument, fields, mandatory, must, ofType, refuse } from '../../schemas/options.ts';
import { shortDuration } from '../../schemas/time.ts';
import { explain } from '../engine/explanation.ts';
import type {
  ClusterSnapshot,
  Divergence,
  Recording,
  ReplayFile,
  Seed,
  SimResult,
} from '../engine/result.ts';
import { type RunOptions, runScenario } from '../engine/run.ts';
import { stepsWithoutSecretValues, withoutSecretValues } from '../engine/secrets.ts';
import type { Scenario } from '../scenarios/scenario.ts';
import { causalChainOf, describeEvent } from './chain.ts';
import { exitFindings, simulationGaps } from './problems.ts';
import { withProfile } from './profiles.ts';
import { checkSimulationSupport } from './support.ts';
import type { SimTrace } from './trace.ts';
import { CODE_RULES, checkKindSteps, checkTargetStates, codeForRun, type UserCode } from './user-code.ts';
import { SimWorld } from './world.ts';

export interface SeedOptions extends UserCode {
  /** The run applies these objects, after it has replaced the values of Secrets with placeholders. */
  readonly objects: readonly KubeObject[];
  /** Describes the cluster, its faults and the steps of its users. */
  readonly scenario: Scenario;
  /** The same seed repeats the same run. */
  readonly seed: Seed;
  /** The run leaves out the steps with these IDs, which you find in the `steps` of a result. Default: none. */
  readonly skip?: readonly string[];
  /** If true, the result also has `recording` and `replay`. Default: false. */
  readonly record?: boolean;
  /** If true, the result also has `snapshot` and `replay`. Default: false. */
  readonly snapshot?: boolean;
}

export const isSeed = (seed: unknown): boolean => typeof seed === 'string' || Number.isFinite(seed);

export const SEED_OPTIONS = fields<SeedOptions>({
  ...CODE_RULES,
  objects: mandatory(must('an array of objects', Array.isArray)),
  scenario: mandatory(
    must('a result of parseScenario', (value) => {
      const { cluster, images, steps, invariants, durationMs } = (value ?? {}) as Scenario;
      return [cluster?.nodes, images, steps, invariants].every(Array.isArray) && durationMs > 0;
    }),
  ),
  seed: mandatory(must('a number or a string', isSeed)),
  skip: must('an array of step ids', Array.isArray),
  record: ofType('boolean'),
  snapshot: ofType('boolean'),
});

/**
 * It gives no verdict: the result has the violation, the findings and the gaps.
 * Errors: `BAD_REQUEST` for an option; those of the API for a manifest,
 * with `details.objectIndex`; `INVALID` for the scenario, with `details.causes`.
 */
export async function runSeed(options: SeedOptions): Promise<SimResult> {
  return (await execute(options)).result;
}

/** Runs a seed, and compares it with the `expected` run if there is one. */
export async function execute(
  options: SeedOptions,
  expected?: ReplayFile,
): Promise<{ result: SimResult; file: ReplayFile }> {
  for (const [name, rule] of Object.entries(SEED_OPTIONS.fields))
    if (rule.isRequired) checkArgument(rule, options?.[name as keyof SeedOptions], `options.${name}`);
  checkArgument(SEED_OPTIONS, options, 'options');
  const { seed, skip = [], record } = options;
  const objects = withoutSecretValues(options.objects);
  const scenario = { ...options.scenario, steps: stepsWithoutSecretValues(options.scenario.steps) };
  const code = await codeForRun(options);
  const { definitions, invariants, releases } = code;
  const requires = {
    kinds: definitions.map(({ kind }) => kind.kind),
    invariants: invariants.map(({ name }) => name),
  };
  if (expected) checkRequired(expected.requires, requires);
  checkSimulationSupport(scenario);
  checkTargetStates(scenario, [definitions, ...Object.values(releases)].flat());
  checkKindSteps(scenario, code);
  const world = new SimWorld(scenario, seed, definitions, objects, releases);
  const { timeline, trace } = world;
  const inputs = { ...withProfile(scenario, objects), seed, invariants, skip };
  const { run, zeroMs, snapshot } = await runInWorld(world, inputs, options.snapshot === true);
  const { steps, violation } = run;
  const hashes = { traceHash: trace.hash, stepHashes: packHashes(trace).toString('base64') };
  const file: ReplayFile = {
    apiVersion: 'lab.troupe.dev/v1',
    kind: 'Replay',
    seed,
    scenario,
    objects,
    skip,
    requires,
    ...hashes,
  };
  const result: SimResult = {
    ...run,
    services: run.services ?? [],
    ...(snapshot && { snapshot }),
    findings: [...run.findings, ...(violation ? [] : exitFindings(world))],
    gaps: [...run.gaps, ...simulationGaps(world, scenario, run)],
    warnings: [...run.warnings, ...world.warnings],
    traceHash: trace.hash,
    stats: {
      virtualMs: Math.round(timeline.elapsedMs),
      skippedMs: Math.round(timeline.skippedMs),
      messages: trace.messages,
      commits: trace.commits,
    },
    ...(violation && {
      explanation: explain(steps, violation, causalChainOf(trace, zeroMs, steps, violation)),
    }),
    ...((violation || record || snapshot) && { replay: file }),
    ...(record && { recording: recordingOf(trace, zeroMs) }),
    ...(expected &&
      expected.traceHash !== trace.hash && { divergence: divergenceOf(trace, expected, zeroMs) }),
  };
  return { result, file };
}

/** `zeroMs` is the start of the fault phase on the timeline. */
async function runInWorld(world: SimWorld, options: RunOptions, takesSnapshot: boolean) {
  const { timeline } = world;
  let faultsStartMs: number | undefined;
  let snapshot: ClusterSnapshot | undefined;
  const onPhase = (): void => {
    faultsStartMs ??= timeline.elapsedMs;
  };
  const onCheckpoint = (): void => {
    if (takesSnapshot) snapshot = snapshotOf(world, faultsStartMs ?? timeline.elapsedMs);
  };
  await world.start();
  const run = await timeline.until(runScenario(world, { ...options, onPhase, onCheckpoint }));
  return { run, snapshot, zeroMs: faultsStartMs ?? timeline.elapsedMs };
}

function snapshotOf({ timeline, objects, events, runtimes }: SimWorld, zeroMs: number): ClusterSnapshot {
  return {
    atMs: Math.round(timeline.elapsedMs - zeroMs),
    objects: objects.all().map(({ object }) => object),
    events: events.list(),
    exits: runtimes.exits.map((exit) => ({ ...exit, atMs: Math.round(exit.atMs - zeroMs) })),
  };
}

function checkRequired(expected: ReplayFile['requires'], given: ReplayFile['requires']): void {
  for (const what of ['kinds', 'invariants'] as const) {
    const missing = expected[what].filter((name) => !given[what].includes(name));
    if (missing.length > 0)
      refuse('replay', `the run had ${what} that were not given again: ${missing.join(', ')}`);
  }
}

function packHashes({ stepHashes }: SimTrace): Buffer {
  const bytes = Buffer.alloc(2 * stepHashes.length);
  for (const [index, hash] of stepHashes.entries()) bytes.writeUInt16BE(hash, 2 * index);
  return bytes;
}

function divergenceOf(trace: SimTrace, expected: ReplayFile, zeroMs: number): Divergence {
  const [before, now] = [Buffer.from(expected.stepHashes, 'base64'), packHashes(trace)];
  const offset = now.findIndex((byte, index) => byte !== before[index]);
  const step = ((offset < 0 ? now.length : offset) >> 1) + 1;
  const event = trace.eventAt(step);
  const when = event && event.atMs >= zeroMs ? `at ${shortDuration(event.atMs - zeroMs)}` : 'during setup';
  const what = event ? `, ${when}: ${describeEvent(event, trace)}` : offset < 0 ? ', where it ended' : '';
  const causes =
    'Either code has changed, or it uses real time, randomness, I/O or state from an earlier run';
  return {
    step,
    message: `seed ${expected.seed} first differs from its earlier run at step ${step}${what}. ${causes}.`,
  };
}

function recordingOf({ events }: SimTrace, zeroMs: number): Recording {
  const shifted = events.map((event) => ({
    ...event,
    atMs: Math.round((event.atMs - zeroMs) * 1_000) / 1_000,
  }));
  return { events: shifted, discarded: (events[0]?.step ?? 1) - 1 };
}
