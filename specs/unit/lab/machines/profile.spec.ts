// The profile of a lab's machines, and what a run says on a lab that has another.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { statePaths } from '../../../../daemon/state/state-directory.ts';
import { writeMachineFiles } from '../../../../lab/machines/machine-files.ts';
import { type LabPlanOptions, labPaths, labPlan } from '../../../../lab/machines/plan.ts';
import { checkProfile } from '../../../../lab/machines/profile.ts';

const directory = mkdtempSync(join(tmpdir(), 'tlab-'));
afterAll(() => rmSync(directory, { recursive: true }));

const planOf = (options?: Partial<LabPlanOptions>) =>
  labPlan({
    ...{ name: 'lab', cluster: 'lab', directory, nodes: 1, hosts: 1, nats: 1, segments: 1, isShared: false },
    isRouted: () => false,
    systemCapacity: { cpuMillis: 1_000, memoryBytes: 2 ** 30 },
    ...options,
  });

test.each<[Partial<LabPlanOptions>, object | undefined]>([
  [{}, { heartbeatMs: 10_000, disconnectThresholdMs: 30_000, drainMs: 0, rulesDebounceMs: 1_000 }],
  [{ hostArgs: ['--node-monitor-grace-period', '5s'] }, { drainMs: 0, rulesDebounceMs: 1_000 }],
  [{ profile: 'troupe' }, undefined],
])('with the options %j, a node has the limits %j', (options, limits) => {
  const plan = planOf(options);
  writeMachineFiles(plan, plan.machines[0]!);
  const file = statePaths(labPaths(directory).machine('n1')).plan;
  expect(JSON.parse(readFileSync(file, 'utf8')).limits).toEqual(limits);
});

test('a run has the profile of a new lab, and a lab with another is refused with the remedy', () => {
  checkProfile(planOf());
  expect(() => checkProfile(planOf(), 'troupe')).toThrow('create it with --profile troupe');
  const ofEarlierRelease = { ...planOf(), profile: undefined };
  checkProfile(ofEarlierRelease, 'troupe');
  expect(() => checkProfile(ofEarlierRelease)).toThrow(
    'lab "lab" has the profile troupe and not kubernetes: pass --profile troupe, or remove it first (troupe lab down',
  );
  expect(() => checkProfile(planOf({ members: 1 }))).toThrow(
    'pass --profile troupe, or choose another --name',
  );
});
