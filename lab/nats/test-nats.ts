// Tests a NATS program: undisturbed runs, then one run for each fault, whose results are compared with theirs.
import { systemClock } from '../../messaging/system/clock.ts';
import { refuse } from '../../schemas/options.ts';
import { canSeeThreads } from '../programs/process.ts';
import { NothingToTest, runAll, unselectedTexts } from '../programs/runs.ts';
import { type NatsEvidence, natsReport, type ReplayLine } from '../reports/nats-report.ts';
import { type Outcome, passedResult } from '../reports/test-error.ts';
import { judge, judgementOf } from '../reports/verdict.ts';
import { Baseline } from './baseline.ts';
import type { Expectation } from './expectation.ts';
import { evidence, runFault } from './fault-run.ts';
import { includedTypes, type NatsFault, type NatsFaultSubtype, outageOf, sampleFaults } from './faults.ts';
import { hasInput, type NatsTestOptions, type Settings, settingsOf } from './options.ts';
import { summaryOf, unseenText } from './outside.ts';
import type { NatsReport, NatsRunResult } from './result.ts';
import { NatsRun } from './run.ts';
import { Scope } from './scope.ts';
import { runWithoutFaults } from './undisturbed.ts';

const NO_FAULT = {
  id: 'none',
  type: 'none',
  description: 'no fault is injected, and the program already fails',
} as const;

/**
 * Runs a NATS program, written in any language, on a real nats-server with one fault at each step. Rejects with a
 * `TestError` unless the test passes. Other errors: `BAD_REQUEST` for an invalid option; `SETUP` or `TIMEOUT` if a
 * command does not start, or the program is never idle without faults.
 *
 * @example
 * ```ts
 * await testNats({
 *   command: ['node', 'worker.js'],
 *   streams: [{ name: 'ORDERS', subjects: ['orders.*'], consumers: [{ durable_name: 'worker' }] }],
 *   messages: [{ publish: 'orders.new', data: { id: 1 } }],
 * });
 * ```
 */
export async function testNats(options: NatsTestOptions<NatsFaultSubtype>): Promise<NatsReport> {
  return passedResult(
    await natsOutcome(options, (id) => (id ? `add only: ['${id}']` : 'run the test again')),
  );
}

export async function natsOutcome(
  options: NatsTestOptions<NatsFaultSubtype>,
  replay: ReplayLine,
): Promise<Outcome<NatsReport>> {
  const settings = settingsOf(options);
  const scope = new Scope(settings);
  const found = await runTest(settings, scope).catch((error: unknown) => {
    if (!(error instanceof NothingToTest)) throw error;
    scope.addGap(error.message);
    return { runs: [], notSampled: [], notCompared: [], warnings: [] };
  });
  const { unexpectedExit, values } = scope;
  const all = {
    seed: settings.seed,
    ...found,
    ...(unexpectedExit && { unexpectedExit }),
    notCompared: found.notCompared.map((text) => values.withoutSecrets(text)),
    warnings: found.warnings.map((text) => values.withoutSecrets(text)),
  };
  const report = judge(natsReport(all, scope.gaps, replay), settings);
  return { report, result: { ...judgementOf(report), ...all, warnings: report.warnings } };
}

async function runTest(settings: Settings, scope: Scope): Promise<Omit<NatsEvidence, 'seed'>> {
  const { seed, onProgress } = settings;
  onProgress?.('running without faults');
  // The control run is older than every other run, so it has seen each timer that they see.
  const buckets = settings.buckets?.map((bucket) => ({ ...bucket, values: {} }));
  await using control = hasInput(settings)
    ? new NatsRun({ ...settings, buckets }, scope, { isControl: true })
    : undefined;
  await control?.start();
  // The other runs report a program that cannot be started.
  control?.restartFailed().catch(() => {});
  if (control && settings.parallel === 1) {
    await systemClock().sleep(settings.settleMs, settings.signal);
    await Promise.all(control.instances.map((instance) => instance.kill()));
  }
  const undisturbed = await runWithoutFaults(settings, scope);
  const broken = undisturbed.find(({ problems }) => problems.length > 0);
  if (broken) {
    const run = {
      fault: NO_FAULT,
      outcome: 'failed',
      exits: 0,
      ...evidence(broken.problems, broken.journal, scope),
    } as const;
    return { runs: [run], notSampled: [], notCompared: [], warnings: [] };
  }
  const baseline = new Baseline(undisturbed, scope, settings);
  const selected = [...selectFaults(baseline.faults, settings, scope), ...selectOutages(settings)];
  for (const text of unselectedTexts(settings.only ?? [], selected)) scope.addGap(text);
  const faults = sampleFaults(selected, settings.runs, seed);
  const runs = await runFaults(faults, baseline, settings, scope);
  const { expectation } = baseline.references.at(-1)!;
  noteUncompared(expectation, settings, scope);
  const varying = [...expectation.varying].map((name) => `${name}: varies without faults`);
  return {
    runs,
    notSampled: selected.filter((fault) => !faults.includes(fault)).map(({ id }) => id),
    notCompared: [...varying, ...scope.notes, ...scope.backgroundNotes].sort(),
    warnings: [
      ...(canSeeThreads() ? [] : ['without /proc, a program that waits for a CPU counts as idle']),
      ...[...scope.warnings].sort(),
      ...scope.unusedPatterns.map((pattern) => `the pattern "${pattern}" matched nothing`),
    ],
  };
}

/** The faults that take real time start first, so that the others run meanwhile. */
async function runFaults(
  faults: readonly NatsFault[],
  baseline: Baseline,
  settings: Settings,
  scope: Scope,
): Promise<NatsRunResult[]> {
  const rankOf = ({ type }: NatsFault): number => (type === 'outage' || type === 'slow-dependency' ? 0 : 1);
  const queue = faults.toSorted((a, b) => rankOf(a) - rankOf(b));
  const counts = { done: 0, failed: 0 };
  const showProgress = (): void =>
    settings.onProgress?.(`${counts.done} of ${faults.length} faults, ${counts.failed} failed`);
  showProgress();
  const results = await runAll(queue, settings, async (fault, own) => {
    const result = await runFault(fault, baseline, own, scope);
    counts.done += 1;
    if (result.outcome === 'failed') counts.failed += 1;
    showProgress();
    return result;
  });
  return faults.map((fault) => results[queue.indexOf(fault)]!);
}

function noteUncompared({ varying, uncounted }: Expectation, { dump }: Settings, scope: Scope): void {
  if (dump && [...varying].some((name) => /^dump($|, the value)/.test(name)))
    scope.addGap('the rows of the dump vary without faults; give each run its own data with {run-name}');
  for (const [label, place] of uncounted)
    if (place.sort !== 'dump' && !scope.isIgnored(place))
      scope.addGap(
        `${label} was not compared, because its number of results varies without faults; fix the race, or ignore it`,
      );
  if (scope.targetsAfterFaults.size > 0)
    scope.addGap(`after a fault, ${unseenText(summaryOf(scope.targetsAfterFaults))}`);
}

function selectOutages(settings: Settings): NatsFault[] {
  const { only = [], skip = [] } = settings;
  const names = only.length > 0 || skip.includes('outage') ? only : ['outage'];
  const outages = hasInput(settings) ? names.flatMap((one) => outageOf(one) ?? []) : [];
  return [...new Map(outages.map((one) => [one.id, one])).values()];
}

function selectFaults(
  planned: readonly NatsFault[],
  { only = [], skip = [] }: Settings,
  scope: Scope,
): NatsFault[] {
  const unknown = only.find(
    (one) => one.includes(':') && !outageOf(one) && !planned.some(({ id }) => id === one),
  );
  if (unknown) {
    const similar = planned.filter(({ type }) => unknown.startsWith(`${type}:`)).map(({ id }) => id);
    refuse(
      'options.only',
      `the program has no fault ${unknown}; of this type, it has ${similar.slice(0, 10).join(', ') || 'none'}`,
    );
  }
  if (only.length > 0) return planned.filter(({ id, type }) => only.includes(id) || only.includes(type));
  return planned.filter((fault) => {
    if (skip.includes(fault.type)) return false;
    const skipped = includedTypes(fault).find((type) => skip.includes(type));
    if (skipped)
      scope.warnings.add(
        `skipping ${skipped} also left out faults of the type ${fault.type}; run them with --only`,
      );
    return !skipped;
  });
}
