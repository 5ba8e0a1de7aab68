// `troupe lab run` on real machines: verdicts from real requests, every supported fault, and fault leases that expire
// automatically.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatFaults } from '../../cli/lab/print.ts';
import { programPath } from '../../daemon/supervision/roles.ts';
import { machineStates } from '../../lab/machines/lab.ts';
import { MACHINE_FAULTS } from '../../lab/machines/scenario/support.ts';
import type { Report } from '../../lab/reports/report.ts';
import type { ScenarioSpec, StepSpec } from '../../lab/scenarios/spec.ts';
import { type SpecLab, startLab } from '../support/lab.ts';
import { troupe } from '../support/real-cluster.ts';

const EXAMPLES = resolve(import.meta.dirname, '../../examples/simulation');
const work = mkdtempSync('/tmp/troupe-lab-run-');
let lab: SpecLab;

jest.setTimeout(180_000);
beforeAll(async () => {
  lab = await startLab('--nodes', '2', '--image', 'nginx', '--profile', 'kubernetes');
});
afterAll(async () => {
  rmSync(work, { recursive: true });
  expect(await lab?.remove()).toEqual([]);
});

function commandLine(manifest: string, spec: ScenarioSpec): string[] {
  const file = join(work, 'scenario.json');
  const header = { apiVersion: 'lab.troupe.dev/v1', kind: 'Scenario', metadata: { name: 'real' } };
  writeFileSync(file, JSON.stringify({ ...header, spec: { cluster: { nodes: 2, hosts: 1 }, ...spec } }));
  return [
    'lab',
    'run',
    '-f',
    join(EXAMPLES, manifest),
    '--scenario',
    file,
    '--name',
    lab.name,
    '--directory',
    lab.plan.directory,
  ];
}

async function run(exitCode: number, args: string[]): Promise<Report> {
  const result = await troupe([...args, '-o', 'json']);
  if (result.code !== exitCode) throw new Error(`exit code ${result.code}\n${result.stdout}${result.stderr}`);
  return JSON.parse(result.stdout);
}

const faultyMachines = (): string =>
  machineStates(lab.plan)
    .filter((machine) => machine.power !== 'on' || formatFaults(machine) !== '<none>')
    .map(({ name }) => name)
    .join();

const NODE_LOSS: ScenarioSpec = {
  duration: '7s',
  faults: [{ type: 'node-kill' }, { type: 'message-loss', percent: 2 }],
  invariants: [{ type: 'service-available', service: 'shop', maxGap: '3s' }],
};

test('a single replica fails the node-loss scenario, and the run cleans up', async () => {
  const report = await run(1, commandLine('single.yaml', NODE_LOSS));
  expect(report.seeds[0]!.violation).toMatchObject({
    invariant: 'service-available',
    subject: 'Service default/shop',
  });
  expect(faultyMachines()).toBe('');
  expect((await lab.client.list('deployments')).items).toEqual([]);
});

test('replicas spread across nodes pass the node-loss scenario', async () => {
  const report = await run(0, commandLine('spread.yaml', NODE_LOSS));
  expect(report.faults.map(({ hits }) => hits)).toEqual([1, 1]);
  expect(
    report.passingExample!.timeline.pods.flatMap(({ spans }) => spans.map(({ state }) => state)),
  ).toContain('NotServing');
});

test('the other faults of machines and packets are injected and healed, even when they overlap', async () => {
  const types = MACHINE_FAULTS.filter((type) => !/^(node-kill|message-loss|connection-)/.test(type));
  const fields: Record<string, object> = {
    // Its only target could be the pod that pod-kill removes first.
    'container-kill': { at: '0s', count: 'all' },
    'pod-kill': { at: '0s' },
    'pod-pause': { at: '0s', count: 'all' },
    'network-delay': { at: '0s', target: { kind: 'Node' }, count: 'all', delay: '10ms' },
    'network-loss': { at: '0s', target: { kind: 'Node' }, count: 'all', percent: 20 },
    'node-drain': { at: '0s', duration: '1s' },
    // A fault does not hit a machine that is off.
    'host-crash': { at: '4s' },
    'zone-outage': { at: '4s' },
    partition: { at: '1s' },
    'store-restart': { at: '3s' },
    'clock-skew': { at: '2s', offset: '5s' },
  };
  const faults = types.map((type) => ({ type, ...(fields[type] ?? { at: '2s' }) }) as StepSpec);
  const spec = { duration: '5s', faults, invariants: [{ type: 'converges', within: '2m' }] } as const;
  // Faults that overlap limit each other, as a stalled disk does a power cut. Those gaps are warnings here.
  const report = await run(0, [...commandLine('spread.yaml', spec), '--no-strict']);
  expect(report.faults.filter(({ hits }) => hits > 0).map(({ type }) => type)).toEqual(types);
  expect(report.warnings.filter((text) => /ended early|interrupted/.test(text))).toEqual([]);
  expect(faultyMachines()).toBe('');
});

test("a fault's lease expires while the runner is frozen, and all faults heal when the runner is killed", async () => {
  const faults: ScenarioSpec['faults'] = [
    { type: 'node-drain', target: 'n1' },
    { type: 'partition', target: 'n1' },
    { type: 'node-kill', target: 'n1' },
    { type: 'node-pause', target: 'n2', at: '1s', duration: '2s' },
  ];
  const runner = spawn(process.execPath, [
    programPath(),
    ...commandLine('single.yaml', { duration: '1h', faults, invariants: [] }),
  ]);
  // The lease server inherits standard error, which therefore closes when both have exited.
  const closed = once(runner.stderr.resume(), 'close');
  const untilFaulty = async (names: string): Promise<void> => {
    for (let left = 600; left > 0 && faultyMachines() !== names; left -= 1) await sleep(100);
    expect(faultyMachines()).toBe(names);
  };
  const node = lab.client.resource('nodes').ref('n1');
  try {
    await untilFaulty('n1,n2');
    runner.kill('SIGSTOP');
    await untilFaulty('n1');
    expect((await node.get()).spec?.unschedulable).toBe(true);
  } finally {
    runner.kill('SIGKILL');
    await closed;
  }
  expect(faultyMachines()).toBe('');
  expect((await node.get()).spec?.unschedulable).toBeUndefined();
});
