// Removes a lab: its processes, namespaces, links, mounts, cgroups and files. It works from any state that the lab was
// left in, and can be repeated after an interruption.
import { rm, rmdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { namesIn, removeIfEmpty } from '../../daemon/state/state-files.ts';
import { removeCniCache } from '../../drivers/network/cni.ts';
import { cgroupFolders, removeCgroup } from '../../drivers/runtime/cgroups/cgroups.ts';
import { detachLoopDevicesBelow } from '../../drivers/storage/real-images.ts';
import type { Clock } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { unmountAll } from '../../messaging/system/mounts.ts';
import { realPath } from '../../messaging/system/process-paths.ts';
import { processPolling, signalProcess } from '../../messaging/system/processes.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { withAllocationLock } from './allocation-lock.ts';
import { markLabIncomplete } from './completeness.ts';
import { readLab } from './lab.ts';
import { labFiles, machineNames } from './lab-files.ts';
import { stateDirectoryOf } from './machine-state.ts';
import { shutDownDisk, unmountDisk } from './node-disk.ts';
import { isNamespaceOf, type LabPlan, labPaths } from './plan.ts';
import { machineDirectories, powerOff } from './power.ts';
import { removeUplink } from './switch.ts';
import { allFinished, listNetworkNamespaces, runChecked } from './tools.ts';

const REMOVAL_TIMEOUT_MS = 10_000;
const ROUNDS = 10;
const NAMESPACES = '/run/netns';

export interface RemovalOptions {
  readonly name: string;
  readonly directory: string;
  readonly clock: Clock;
}

/**
 * Resolves to false if there was nothing to remove. A running lab is found by name, and its own directory is cleaned up
 * even if `options` gives a different one. Errors: `SETUP`, naming the resource that could not be removed.
 */
export async function removeLab(options: RemovalOptions): Promise<boolean> {
  let found = false;
  for (const directory of new Set([...(await directoriesOf(options.name)), options.directory])) {
    found = (await removeFrom({ ...options, directory })) || found;
  }
  return found;
}

/** The lab directories of the machines that run in the lab's network namespaces. */
async function directoriesOf(name: string): Promise<string[]> {
  const pids = await Promise.all((await labNamespaces(name)).map(processesIn));
  return machineDirectories(pids.flat()).map((machine) => dirname(machine));
}

async function removeFrom(options: RemovalOptions): Promise<boolean> {
  const { directory, clock } = options;
  // A directory without a plan is not a lab, or has already been removed.
  const plan = readLab(directory);
  if (plan) markLabIncomplete(directory);
  const machines = plan ? machineNames(plan).map(labPaths(directory).machine) : [];
  // The names can depend on a file of the machine's disk.
  const names = new Map(machines.map((machine) => [machine, nodeResourceNames(stateDirectoryOf(machine))]));
  const running = new Set<string>();
  let found = plan !== undefined;
  // A killed `lab up` may have left a child process that is still creating a resource.
  for (let round = 0; round < ROUNDS; round += 1) {
    const removed = await removeMachines(options);
    for (const machine of removed.machines) running.add(machine);
    if (removed.machines.length + removed.spaces.length === 0) break;
    found = true;
  }
  for (const machine of new Set([...machines, ...running])) {
    // The disk of a machine that was off can be stalled too.
    if (!running.has(machine)) await shutDownDisk(machine);
    await unmountDisk(machine);
    await unmountAll(realPath(machine));
    await removeExternalState(names.get(machine) ?? nodeResourceNames(machine), clock);
  }
  // Includes the loop devices of hostPath block volumes beside the machines' folders.
  if (plan || running.size > 0) await detachLoopDevicesBelow(directory);
  if (plan) await removeFiles(plan);
  // Another lab may be adding the first namespace to the folder.
  await withAllocationLock(removeNamespaceFolder);
  return found;
}

/**
 * Powers off the machines, and removes the uplink and the namespaces. Resolves to the machines and namespaces found.
 */
async function removeMachines({ name, directory, clock }: RemovalOptions) {
  const machines = machineDirectories().filter((machine) => dirname(machine) === directory);
  await allFinished(machines.map((machine) => shutDownDisk(machine).finally(() => powerOff(machine, clock))));
  await removeUplink(name);
  const spaces = await labNamespaces(name);
  for (const namespace of spaces) await removeNamespace(namespace, clock);
  return { machines, spaces };
}

async function labNamespaces(name: string): Promise<string[]> {
  return (await listNetworkNamespaces()).filter((namespace) => isNamespaceOf(name, namespace));
}

async function processesIn(namespace: string): Promise<number[]> {
  const { stdout } = await runProgram('ip', ['netns', 'pids', namespace]);
  return stdout.split('\n').filter(Boolean).map(Number);
}

/** Kills the processes that are still in the namespace, such as a user's shell, and deletes it. */
async function removeNamespace(namespace: string, clock: Clock): Promise<void> {
  for (const pid of await processesIn(namespace)) signalProcess(pid, 'SIGKILL');
  if (
    !(await poll(
      processPolling(clock, REMOVAL_TIMEOUT_MS),
      undefined,
      async () => (await processesIn(namespace)).length === 0,
    ))
  ) {
    throw new TroupeError(
      'SETUP',
      `processes in ${namespace} did not exit: ${(await processesIn(namespace)).join(' ')}`,
    );
  }
  await runChecked('ip', ['netns', 'delete', namespace]);
}

/** Removes the machine's cgroups and libcni cache, which are outside its directory. */
async function removeExternalState(
  { bridge, cgroupRoot }: ReturnType<typeof nodeResourceNames>,
  clock: Clock,
): Promise<void> {
  await removeCniCache(bridge);
  const isGone = await poll(processPolling(clock, REMOVAL_TIMEOUT_MS), undefined, async () => {
    await removeCgroup(cgroupRoot);
    return (await cgroupFolders(cgroupRoot)).length === 0;
  });
  if (!isGone) throw new TroupeError('SETUP', `the control groups ${cgroupRoot} cannot be removed`);
}

/** Removes the plan last, so that an interrupted removal can be repeated. */
async function removeFiles(lab: LabPlan): Promise<void> {
  const { directory } = lab;
  const { plan } = labPaths(directory);
  for (const name of labFiles(lab)) {
    if (name !== basename(plan)) await rm(join(directory, name), { recursive: true, force: true });
  }
  await rm(plan, { force: true });
  await removeIfEmpty(directory);
}

/** ip(8) creates and mounts this directory for the system's first namespace. It cannot be unmounted while in use. */
async function removeNamespaceFolder(): Promise<void> {
  if (namesIn(NAMESPACES).length > 0) return;
  await runProgram('umount', [NAMESPACES]);
  await rmdir(NAMESPACES).catch(() => {});
}
