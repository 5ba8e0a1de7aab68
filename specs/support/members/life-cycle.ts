// Growth, a rolling restart, the loss of each member, replacement, reset and key rotation, on three machines.
import { until } from '../real-cluster.ts';
import { type Machine, WAIT } from './machine.ts';
import { Observer } from './observer.ts';
import { newStoreKey, restoreWithKeys, rotateClusterKeys, rotateStoreKeys } from './rotation.ts';

const QUORUM_MS = 240_000;

export interface Site {
  readonly machines: readonly [Machine, Machine, Machine];
  /** A directory outside the machines. */
  readonly folder: string;
  /** Runs `troupe lab`. */
  lab(...words: string[]): Promise<unknown>;
}

export const PARTS = ['restart', 'failures', 'keys'];

const start = (machine: Machine) => machine.must(['up', '--detach', ...WAIT]);
const flagsOf = (machine: Machine) => [...machine.apiListen, ...newStoreKey(machine, 'first')];

async function join(machine: Machine, invitation: string): Promise<void> {
  const { code, stderr } = await machine.join(invitation, flagsOf(machine));
  if (code !== 0) throw new Error(`${machine.name} did not join: ${stderr}`);
}

const untilQuorum = (machine: Machine) =>
  until('a quorum', async () => (await machine.members()).quorum || undefined, QUORUM_MS);

/** Grows a cluster, and runs the given {@link PARTS} on it. Resolves to the number of stages that failed. */
export async function runLifeCycle(site: Site, parts: readonly string[]): Promise<number> {
  const { machines, folder } = site;
  const [first, second, third] = machines;
  const own = ['--node', first.name, '--runtime', 'simulated', ...flagsOf(first)];
  await first.must(['up', '--detach', ...own, ...WAIT]);
  const invitation = await first.must(['member', 'invite']);
  await using observer = await Observer.of(first, folder);
  await observer.stage('growth to three members', async () => {
    await Promise.all([join(second, invitation), join(third, invitation)]);
    await first.untilHealthy(3);
  });
  if (parts.includes('restart')) await runRestart(site, observer);
  if (parts.includes('failures')) await runFailures(site, observer);
  if (parts.includes('keys')) {
    await rotateClusterKeys(machines, observer);
    await observer.stage(`replacement of ${second.name} after the rotation`, async () => {
      await second.must(['down', '--yes']);
      await untilQuorum(first);
      await first.must(['member', 'remove', second.name]);
      await join(second, await third.must(['member', 'invite']));
      await first.untilHealthy(3);
    });
    await rotateStoreKeys(machines, observer);
    await restoreWithKeys(machines, folder);
  }
  return observer.failures;
}

function runRestart({ machines }: Site, observer: Observer): Promise<void> {
  const restartEach = async () => {
    for (const machine of machines) {
      await machine.must(['systemd-unit', '--stop']);
      await start(machine);
      await machine.untilHealthy(3);
    }
  };
  return observer.stage('rolling restart', restartEach, { planned: true });
}

async function runFailures({ machines, lab }: Site, observer: Observer): Promise<void> {
  const [first, second] = machines;
  for (const [index, machine] of machines.entries()) {
    await observer.stage(`loss of ${machine.name}`, async () => {
      await lab('kill', machine.name);
      await untilQuorum(machines[(index + 1) % machines.length]!);
      await observer.untilWritable();
      await lab('start', machine.name);
      await start(machine);
      await machine.untilHealthy(3);
    });
  }
  await observer.stage(`replacement of ${first.name}`, async () => {
    await lab('kill', first.name);
    await untilQuorum(second);
    await second.must(['member', 'remove', first.name]);
    await lab('start', first.name);
    await first.must(['down', '--yes']);
    await join(first, await second.must(['member', 'invite']));
    await first.untilHealthy(3);
  });
  // Only the leader is certain to have every acknowledged write.
  const leader = (await first.members()).members.find(({ store }) => store === 'leader')!;
  const survivor = machines.find(({ name }) => name === leader.name)!;
  const lost = machines.filter((machine) => machine !== survivor);
  await observer.stage(`reset of ${survivor.name}`, async () => {
    await lab('kill', ...lost.map(({ name }) => name));
    await survivor.must(['member', 'reset', '--yes']);
    await survivor.untilHealthy(1);
  });
  await observer.stage('growth after the reset', async () => {
    const again = await survivor.must(['member', 'invite']);
    for (const machine of lost) {
      await lab('start', machine.name);
      await machine.must(['down', '--yes']);
      await join(machine, again);
    }
    await survivor.untilHealthy(3);
  });
}
