// Process and clock faults: identifying a process by its command line, and what healing removes.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { installClock, setClock } from '../../../../lab/machines/clock.ts';
import { faultsAfterHealing } from '../../../../lab/machines/faults.ts';
import { machineStates, readLab } from '../../../../lab/machines/lab.ts';
import { labPaths } from '../../../../lab/machines/plan.ts';
import { processName, processNames } from '../../../../lab/machines/processes.ts';

const DIRECTORY = '/var/lib/troupe/lab/n1';
const node = [process.execPath, '--require', `${DIRECTORY}/clock/preload.cjs`, '/x/dist/cli/main.js'];

test.each([
  ['agent', [...node, 'node', '--directory', DIRECTORY, '--name', 'n1']],
  ['host', [...node, 'host', '--directory', DIRECTORY, '--name', 'h1']],
  ['nats', ['/usr/sbin/nats-server', '--config', `${DIRECTORY}/nats/nats-server.conf`]],
  ['containerd', ['/usr/bin/containerd', '--config', `${DIRECTORY}/node/containerd/config.toml`]],
  [undefined, [...node, 'lab', 'serve-nats', '--directory', DIRECTORY]],
  [undefined, [...node, 'host', '--directory', '/var/lib/troupe/lab/n2']],
  [undefined, ['/usr/sbin/nats-server', '--config', '/var/lib/troupe/lab/n2/nats/nats-server.conf']],
  [undefined, ['/usr/bin/containerd-shim-runc-v2', '-address', `${DIRECTORY}/node/containerd/config.toml`]],
  [undefined, []],
])('identifies a command line as %s', (name, args) => {
  expect(processName(args, DIRECTORY)).toBe(name);
});

test("lists the processes of a machine's roles", () => {
  expect(processNames({ roles: ['nats'] })).toEqual(['nats']);
  expect(processNames({ roles: ['host', 'node'] })).toEqual(['agent', 'containerd', 'host']);
});

test('heals every kind of fault on the given machines, or on all machines', () => {
  const faults = {
    partitions: [
      { from: 'n1', to: 'n2' },
      { from: 'n3', to: '*' },
    ],
    impairments: { n1: { delayMs: 1, lossPercent: 0 }, n3: { delayMs: 2, lossPercent: 0 } },
    clockOffsetsMs: { n1: 600_000, n3: 1 },
    fullDisks: ['n1', 'n3'],
  };
  expect(faultsAfterHealing(faults, ['n1'])).toEqual({
    partitions: [{ from: 'n3', to: '*' }],
    impairments: { n3: { delayMs: 2, lossPercent: 0 } },
    clockOffsetsMs: { n3: 1 },
    fullDisks: ['n3'],
  });
  expect(faultsAfterHealing(faults, [])).toEqual({
    partitions: [],
    impairments: {},
    clockOffsetsMs: {},
    fullDisks: [],
  });
});

test('a clock offset shifts every wall clock read in a Node.js process, but not explicit times', () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-clock-'));
  try {
    const args = installClock(directory);
    const expression = `JSON.stringify([Date.now(), new Date().getTime(), Date.parse(Date()),
      new Date(5).getTime(), new Date() instanceof Date, Date.UTC(1970, 0, 1), performance.now() < 60_000])`;
    const readClocks = () =>
      JSON.parse(execFileSync(process.execPath, [...args, '-p', expression]).toString());
    const [now, constructed, parsed, ...rest] = readClocks();
    expect(Math.abs(now - Date.now())).toBeLessThan(60_000);
    setClock(directory, -600_000);
    const [later, laterConstructed, laterParsed, ...laterRest] = readClocks();
    for (const [before, after] of [
      [now, later],
      [constructed, laterConstructed],
      [parsed, laterParsed],
    ]) {
      expect(Math.abs(after - before + 600_000)).toBeLessThan(60_000);
    }
    for (const same of [rest, laterRest]) expect(same).toEqual([5, true, 0, true]);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test('reads the plan and the faults of a lab that 0.3.0 created, and prints them as it did', () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-lab-'));
  const machine = { name: 'n1', parts: ['host', 'node'], segment: 0, address: '10.77.0.11' };
  const hostWords = ['--node-grace', '5s'];
  const cuts = [{ from: 'n1', to: '*' }];
  const slow = { delayMs: 50, lossPercent: 2 };
  try {
    const paths = labPaths(directory);
    writeFileSync(paths.plan, JSON.stringify({ name: 'lab', machines: [machine], hostWords }));
    writeFileSync(
      paths.faults,
      JSON.stringify({ cuts, slow: { n1: slow }, clocks: { n1: 7 }, full: ['n1'] }),
    );
    const plan = readLab(directory)!;
    expect(plan).toMatchObject({ hostArgs: hostWords, machines: [{ roles: ['host', 'node'] }] });
    expect(machineStates(plan)).toEqual([
      { ...machine, power: 'off', cuts, slow, clockOffsetMs: 7, isDiskFull: true },
    ]);
  } finally {
    rmSync(directory, { recursive: true });
  }
});
