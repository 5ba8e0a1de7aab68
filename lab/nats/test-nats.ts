// Tests a NATS program: undisturbed runs, then one run for each fault, whose results are compared with theirs.
import { systemClock } from '../../messaging/system/clock.ts';
import { refuse } from '../../schemas/options.ts';
import { canSeeThreads } from '../programs/process.ts';
import { runAll, verdictOf } from '../programs/runs.ts';
import { Baseline } from './baseline.ts';
import { evidence, runFault } from './fault-run.ts';
import { includedTypes, type NatsFault, type NatsFaultSubtype, outageOf, sampleFaults } from './faults.ts';
import { hasInput, type NatsTestOptions, type Settings, settingsOf } from './options.ts';
import { summaryOf, unseenText } from './outside.ts';
import type { NatsReport, NatsRunResult } from './result.ts';
import { NatsRun } from './run.ts';
import { Scope } from './scope.ts';
import { runWithoutFaults } from './undisturbed.ts';

/** A test waits for a longer `ack_wait` only on request, because its caller may have a timeout. */
const SHORT_ACK_WAIT_MS = 10_000;
const NO_FAULT = {
  id: 'none',
  type: 'none',
  description: 'no fault is injected, and the program already fails',
} as const;
const STRICT = { id: 'strict', type: 'none', description: 'the test is strict, and has gaps' } as const;

/**
 * Runs a NATS program, written in any language, on a real nats-server with one fault at each step. Errors:
 * `BAD_REQUEST` for an invalid option; `SETUP` or `TIMEOUT` if the program does not work without faults.
 *
 * @example
 * ```ts
 * const report = await testNats({
 *   command: ['node', 'worker.js'],
 *   streams: [{ name: 'ORDERS', subjects: ['orders.*'], consumers: [{ durable_name: 'worker' }] }],
 *   messages: [{ publish: 'orders.new', data: { id: 1 } }],
 * });
 * expect(report.verdict).toBe('passed');
 * ```
 */
export async function testNats(options: NatsTestOptions<NatsFaultSubtype>): Promise<NatsReport> {
  const settings = settingsOf(options);
  const { seed, onProgress } = settings;
  const scope = new Scope(settings);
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
    return { verdict: 'failed', seed, runs: [run], notSampled: [], notCompared: [], warnings: [] };
  }
  const baseline = new Baseline(undisturbed, scope, settings);
  const selected = [...selectFaults(baseline.faults, settings, scope), ...selectOutages(settings, scope)];
  const faults = sampleFaults(selected, settings.runs, seed);
  const counts = { done: 0, failed: 0 };
  const showProgress = (): void =>
    onProgress?.(`${counts.done} of ${faults.length} faults, ${counts.failed} failed`);
  showProgress();
  const runs = await runAll(faults, settings, async (fault, own) => {
    const result = await runFault(fault, baseline, own, scope);
    counts.done += 1;
    if (result.outcome === 'failed') counts.failed += 1;
    showProgress();
    return result;
  });
  const varying = [...baseline.references.at(-1)!.expectation.varying].map(
    (name) => `${name}: varies without faults`,
  );
  if (settings.dump && varying.some((text) => /^dump(:|, the value)/.test(text)))
    scope.gaps.add('the rows of the dump vary without faults; give each run its own data with {run-name}');
  if (scope.targetsAfterFaults.size > 0)
    scope.gaps.add(`after a fault, ${unseenText(summaryOf(scope.targetsAfterFaults))}`);
  const gaps = [...scope.gaps].sort().map((text) => scope.values.withoutSecrets(text));
  if (settings.strict && gaps.length > 0) runs.push(strictFailure(gaps));
  const warnings = [
    ...gaps.map((gap) => `${gap} [gap: fails --strict]`),
    ...(canSeeThreads() ? [] : ['without /proc, a program that waits for a CPU counts as idle']),
    ...(faults.length > 0 ? [] : ['none of the selected faults applies to this program']),
    ...[...scope.warnings].sort(),
    ...scope.unusedPatterns.map((pattern) => `the pattern "${pattern}" matched nothing`),
  ];
  return {
    verdict: verdictOf(runs),
    seed,
    runs,
    notSampled: selected.filter((fault) => !faults.includes(fault)).map(({ id }) => id),
    notCompared: [...varying, ...scope.notes, ...scope.backgroundNotes]
      .sort()
      .map((text) => scope.values.withoutSecrets(text)),
    warnings: warnings.map((text) => scope.values.withoutSecrets(text)),
  };
}

function strictFailure(gaps: readonly string[]): NatsRunResult {
  const differences = gaps.map(
    (message) => ({ type: 'command-failed', object: 'the strict check', message }) as const,
  );
  return { fault: STRICT, outcome: 'failed', exits: 0, differences, events: [] };
}

function selectOutages(settings: Settings, scope: Scope): NatsFault[] {
  const outages = settings.only?.flatMap((one) => outageOf(one) ?? []) ?? [];
  if (hasInput(settings)) return [...new Map(outages.map((one) => [one.id, one])).values()];
  if (outages.length > 0) scope.gaps.add('outage was not tested, because it needs messages or a driver');
  return [];
}

function selectFaults(
  planned: readonly NatsFault[],
  { only = [], skip = [], strict }: Settings,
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
    if (skipped) return false;
    if (strict || fault.type !== 'slow-dependency' || fault.point.ackWaitMs! <= SHORT_ACK_WAIT_MS)
      return true;
    scope.warnings.add(
      `slow-dependency was not tested, because it takes the ack_wait of ${fault.point.ackWaitMs! / 1_000} s; ` +
        'run it with --strict or --only slow-dependency',
    );
    return false;
  });
}
