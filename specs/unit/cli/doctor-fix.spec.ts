// `troupe doctor --fix` on a fake machine.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { installMissingPackages } from '../../../cli/doctor/fix.ts';
import type { Io } from '../../../cli/io.ts';
import type { ComputerProbe } from '../../../daemon/checks/check.ts';
import { findProgram } from '../../../messaging/system/processes.ts';

const APT_GET = 'env DEBIAN_FRONTEND=noninteractive apt-get -q -o DPkg::Lock::Timeout=120';
const install = (name: string) => `${APT_GET} install -y --no-install-recommends --no-remove ${name}`;
const COMMANDS = [
  `${APT_GET} update`,
  install('containerd'),
  'systemctl disable --now containerd',
  install('nftables'),
];

interface Machine {
  readonly absent?: readonly string[];
  readonly release?: string;
  readonly uid?: number;
  /** `NATS_SERVER`. Node.js passes for one, because it prints a version too. */
  readonly server?: string;
  readonly unit?: string;
  readonly failing?: string;
  /** Starts the commands as processes. */
  readonly spawns?: boolean;
  /** What the user types. Without it there is no terminal. */
  readonly answer?: string;
  /** Default: true without a terminal. */
  readonly yes?: boolean;
}

async function fix(machine: Machine) {
  const {
    absent = ['containerd', 'nft', 'crun', 'dig'],
    release = 'ID=ubuntu\n',
    uid = 0,
    unit = 'not-found',
  } = machine;
  const probe = {
    read: async () => release,
    mode: async () => 0o755,
    program: async (name: string) => (absent.includes(name) ? undefined : `/bin/${name}`),
    run: async () => ({ exitCode: 0, stdout: `LoadState=${unit}\n`, stderr: '' }),
  } as unknown as ComputerProbe;
  let output = '';
  let shownFirst = '';
  const isTty = machine.answer !== undefined;
  const stream = { isTty, write: (text: string) => (output += text) };
  const stdin = { isTty, read: () => [Buffer.from(machine.answer ?? '')] };
  const io = {
    stdin,
    stdout: stream,
    stderr: stream,
    env: { NATS_SERVER: machine.server ?? process.execPath },
    signal: new AbortController().signal,
  } as unknown as Io;
  const ran: string[] = [];
  const run: ComputerProbe['run'] = async (program, args) => {
    shownFirst ||= output;
    ran.push([program, ...args].join(' '));
    return { exitCode: ran.at(-1) === machine.failing ? 100 : 0, stdout: '', stderr: 'E: no such package' };
  };
  const result = await installMissingPackages({
    probe,
    io,
    uid,
    yes: machine.yes ?? !isTty,
    run: machine.spawns ? undefined : run,
  }).catch((error) => error.message);
  return { result, ran, output, shownFirst };
}

test.each([{}, { answer: 'y\n' }, { release: 'ID=linuxmint\nID_LIKE="ubuntu debian"\n' }])(
  'prints every command before it runs the first: %j',
  async (machine) => {
    const { result, ran, shownFirst } = await fix(machine);
    expect([result, ran]).toEqual([true, COMMANDS]);
    expect(shownFirst).toContain(COMMANDS.map((command) => `  ${command}\n`).join(''));
  },
);

test.each([
  [{ absent: [] }, true],
  [{ absent: ['restic'], uid: 1000, server: process.execPath }, true],
  [{ absent: ['restic', 'ssh'], release: 'ID=fedora\n' }, true],
  [{ answer: '\n' }, 'cancelled'],
  [{ yes: false }, 'this runs these commands: pass --yes'],
  [{ uid: 1000, server: process.execPath }, true],
  [{ uid: 1000, server: '/none' }, '/none is not a working nats-server: correct or unset NATS_SERVER'],
  [
    { release: 'ID=fedora\n' },
    '--fix supports only Debian and Ubuntu. Install the equivalents of: containerd, nftables',
  ],
])('runs nothing on %j', async (machine, result) => {
  expect(await fix(machine)).toMatchObject({ result, ran: [] });
});

test('leaves a service that existed before alone', async () => {
  expect((await fix({ unit: 'loaded' })).ran).toEqual(
    COMMANDS.filter((line) => !line.startsWith('systemctl')),
  );
});

test('reports a package that cannot be installed, and installs the others', async () => {
  const { result, ran, output } = await fix({ failing: install('containerd') });
  expect([result, ran.at(-1), ran.length]).toEqual([false, install('nftables'), 3]);
  expect(output).toContain('failed with exit code 100: E: no such package');
});

test('only reports an optional package that cannot be installed', async () => {
  const { result, ran, output } = await fix({ absent: ['restic'], failing: install('restic') });
  expect([result, ran.at(-1)]).toEqual([true, install('restic')]);
  expect(output).toContain('failed with exit code 100');
});

test('starts apt-get without prompts', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-apt-'));
  const [mock, calls] = [join(directory, 'apt-get'), join(directory, 'calls')];
  writeFileSync(mock, `#!/bin/sh\necho "env DEBIAN_FRONTEND=$DEBIAN_FRONTEND apt-get $*" >> '${calls}'\n`, {
    mode: 0o755,
  });
  const { PATH } = process.env;
  process.env.PATH = `${directory}:${PATH}`;
  try {
    // The machine's own apt-get must never run.
    expect(await findProgram('apt-get')).toBe(mock);
    expect((await fix({ absent: ['nft'], spawns: true })).result).toBe(true);
    expect(readFileSync(calls, 'utf8')).toBe(`${APT_GET} update\n${install('nftables')}\n`);
  } finally {
    process.env.PATH = PATH;
    rmSync(directory, { recursive: true, force: true });
  }
});
