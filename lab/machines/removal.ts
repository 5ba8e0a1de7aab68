// Removes a lab: processes, namespaces, links, mounts, control groups and its own files. Works from whatever
// state the lab was left in, and can be repeated after an interruption.
import { rm, rmdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { removeCniCache } from '../../actors/node/drivers/network/cni.ts';
import { cgroupFolders, removeCgroup } from '../../actors/node/drivers/runtime/cgroups.ts';
import { unmountAll } from '../../actors/node/drivers/runtime/mounts.ts';
import { holdsWithin, signalProcess } from '../../actors/node/drivers/runtime/processes.ts';
import { runProgram } from '../../actors/node/drivers/runtime/programs.ts';
import { freeDevices } from '../../actors/node/drivers/storage/real-images.ts';
import { namesOf } from '../../daemon/place.ts';
import { namesIn, removeIfEmpty } from '../../daemon/state-files.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { readLab } from './lab.ts';
import { labFiles, machineNames } from './lab-files.ts';
import { isNamespaceOf, type LabPlan, placesOf } from './plan.ts';
import { machineDirectories, powerOff } from './power.ts';
import { removeBoxLink } from './switch.ts';
import { must, namespaces } from './tools.ts';
import { unmarkWhole } from './whole.ts';

const GONE_WITHIN_MS = 10_000;
const ROUNDS = 10;
const NAMESPACES = '/run/netns';

export interface RemovalOptions {
  readonly name: string;
  readonly directory: string;
  readonly clock: Clock;
}

/**
 * Resolves to false when there was nothing. A lab that runs is found by its name, and leaves nothing in the directory
 * that it was made in, whichever is given. Errors: `SETUP` with what does not go.
 */
export async function removeLab(options: RemovalOptions): Promise<boolean> {
  let found = false;
  for (const directory of new Set([...(await directoriesOf(options.name)), options.directory])) {
    found = (await removeFrom({ ...options, directory })) || found;
  }
  return found;
}

/** Where the machines of the lab run from. */
async function directoriesOf(name: string): Promise<string[]> {
  const pids = await Promise.all((await spacesOf(name)).map(processesIn));
  return machineDirectories(pids.flat()).map((machine) => dirname(machine));
}

async function removeFrom(options: RemovalOptions): Promise<boolean> {
  const { directory, clock } = options;
  // A directory without a plan is none of ours, or has been removed.
  const plan = readLab(directory);
  if (plan) unmarkWhole(directory);
  const machines = plan ? machineNames(plan).map(placesOf(directory).machine) : [];
  const running = new Set<string>();
  let found = plan !== undefined;
  // A command that was killed while it made the lab may have left a program that still makes its last piece.
  for (let round = 0; round < ROUNDS; round += 1) {
    const there = await removeMachines(options);
    for (const machine of there.machines) running.add(machine);
    if (there.machines.length + there.spaces.length === 0) break;
    found = true;
  }
  for (const machine of new Set([...machines, ...running])) {
    await unmountAll(machine);
    await removeTraces(machine, clock);
  }
  // Includes the loop devices of hostPath block volumes beside the machines' folders.
  if (plan || running.size > 0) await freeDevices(directory);
  if (plan) await removeFiles(plan);
  await removeNamespaceFolder();
  return found;
}

/** What runs and what is plugged in goes; resolves to what there was. */
async function removeMachines({ name, directory, clock }: RemovalOptions) {
  const machines = machineDirectories().filter((machine) => dirname(machine) === directory);
  for (const machine of machines) await powerOff(machine, clock);
  await removeBoxLink(name);
  const spaces = await spacesOf(name);
  for (const space of spaces) await removeNamespace(space, clock);
  return { machines, spaces };
}

async function spacesOf(name: string): Promise<string[]> {
  return (await namespaces()).filter((space) => isNamespaceOf(name, space));
}

async function processesIn(space: string): Promise<number[]> {
  const { stdout } = await runProgram('ip', ['netns', 'pids', space]);
  return stdout.split('\n').filter(Boolean).map(Number);
}

/** What is still in it, such as a command that somebody runs there, ends with it. */
async function removeNamespace(space: string, clock: Clock): Promise<void> {
  for (const pid of await processesIn(space)) signalProcess(pid, 'SIGKILL');
  if (!(await holdsWithin(clock, GONE_WITHIN_MS, async () => (await processesIn(space)).length === 0))) {
    throw new TroupeError(
      'SETUP',
      `processes in ${space} did not exit: ${(await processesIn(space)).join(' ')}`,
    );
  }
  await must('ip', ['netns', 'delete', space]);
}

/** Control groups and what libcni remembers lie outside of the machine's directory. */
async function removeTraces(machine: string, clock: Clock): Promise<void> {
  const { bridge, cgroupRoot } = namesOf(machine);
  await removeCniCache(bridge);
  const isGone = await holdsWithin(clock, GONE_WITHIN_MS, async () => {
    await removeCgroup(cgroupRoot);
    return (await cgroupFolders(cgroupRoot)).length === 0;
  });
  if (!isGone) throw new TroupeError('SETUP', `the control groups ${cgroupRoot} cannot be removed`);
}

/** The plan goes last, so that this can be done again. */
async function removeFiles(lab: LabPlan): Promise<void> {
  const { directory } = lab;
  const { plan } = placesOf(directory);
  for (const name of labFiles(lab)) {
    if (name !== basename(plan)) await rm(join(directory, name), { recursive: true, force: true });
  }
  await rm(plan, { force: true });
  await removeIfEmpty(directory);
}

/** ip(8) makes and mounts it with the first namespace of a box. One that is in use cannot be unmounted. */
async function removeNamespaceFolder(): Promise<void> {
  if (namesIn(NAMESPACES).length > 0) return;
  await runProgram('umount', [NAMESPACES]);
  await rmdir(NAMESPACES).catch(() => {});
}
