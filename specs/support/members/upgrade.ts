// A rolling upgrade from an earlier release. That release sets up three servers with `troupe nats create`, and each
// machine runs a server, a host and an agent.
import { spawn } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { roleProcesses } from '../../../daemon/supervision/roles.ts';
import { newerServer } from '../newer-server.ts';
import { MAIN } from '../real-cluster.ts';
import type { Site } from './life-cycle.ts';
import { type Machine, WAIT } from './machine.ts';
import { Observer } from './observer.ts';
import { rotateClusterKeys } from './rotation.ts';

const INSTALLED = '/var/lib/troupe-nats';
const SIMULATED = ['--runtime', 'simulated'];

/** Long enough for a client to send its writes again. */
const STALL_MS = 2_500;

const serverDirectory = ({ directory }: Machine) => `${directory}-nats`;
const nodeDirectory = ({ directory }: Machine) => `${directory}-node`;

/** `checkout` holds a build of the earlier release. Resolves to the number of stages that failed. */
export async function runUpgrade(site: Site, checkout: string): Promise<number> {
  const { machines, folder } = site;
  const [first] = machines;
  await installEarlierRelease(site, checkout);
  await using observer = await Observer.of(first, folder);
  // The control, which shows the findings that the earlier release causes by itself.
  await observer.stage('stalled hosts before the upgrade', () => stall(machines), {});
  for (const machine of machines)
    await observer.stage(`upgrade of ${machine.name}`, () => upgrade(machine, machine === first), {
      planned: true,
    });
  await observer.stage('stalled hosts after the upgrade', () => stall(machines));
  await rotateClusterKeys([first], observer);
  return observer.failures;
}

async function stall(machines: readonly Machine[]): Promise<void> {
  for (const { directory } of machines) {
    const { pid } = roleProcesses(directory).find(({ role }) => role === 'host')!;
    process.kill(pid, 'SIGSTOP');
    await sleep(STALL_MS);
    process.kill(pid, 'SIGCONT');
  }
}

async function installEarlierRelease({ machines, folder }: Site, checkout: string): Promise<void> {
  const [first, ...others] = machines;
  for (const machine of machines) machine.main = join(checkout, 'dist/bin/main.js');
  const generated = join(folder, 'servers');
  await first.must(['nats', 'create', ...machines.map(({ address }) => address)], {}, generated);
  for (const machine of machines) {
    // The machines of a lab share their file system.
    const [directory, name] = [serverDirectory(machine), 'nats-server.conf'];
    cpSync(join(generated, machine.address), directory, { recursive: true });
    writeFileSync(
      join(directory, name),
      readFileSync(join(directory, name), 'utf8').replaceAll(INSTALLED, directory),
    );
    const [program, ...args] = [
      ...machine.enter(),
      newerServer.NATS_SERVER,
      '--config',
      join(directory, name),
    ];
    spawn(program!, args, { stdio: 'ignore' }).unref();
  }
  await first.must([
    'up',
    '--detach',
    '--nats-keys',
    join(generated, 'keys'),
    '--node',
    first.name,
    ...SIMULATED,
    ...first.apiListen,
    ...WAIT,
  ]);
  const tokenFor = async (...flags: string[]) => ({
    TROUPE_TOKEN: (await first.must(['token', 'create', ...flags])).trim(),
  });
  for (const machine of others) {
    const { name } = machine;
    await machine.must(
      ['host', 'join', '--name', `${name}-host`, ...WAIT],
      await tokenFor('--role', 'host', '--signs'),
    );
    await machine.must(
      ['node', 'join', '--name', name, ...SIMULATED, ...WAIT],
      await tokenFor(),
      nodeDirectory(machine),
    );
  }
}

async function upgrade(machine: Machine, isFirst: boolean): Promise<void> {
  machine.main = MAIN;
  await machine.must(['systemd-unit', '--stop']);
  await machine.must([...(isFirst ? ['up', '--detach'] : ['host', 'join']), ...WAIT]);
  if (isFirst) return;
  await machine.must(['systemd-unit', '--stop'], {}, nodeDirectory(machine));
  await machine.must(['node', 'join', ...WAIT], {}, nodeDirectory(machine));
}
