// Cuts the power of lab machines. The moment of the cut is when their processes are stopped, which is one synchronous
// loop for all machines. The slower steps follow while nothing runs. The link goes before the processes, because the
// kernel would tell peers that their connections have closed. The disk does too, because the kernel would sync the
// volumes that it unmounts.
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Clock } from '../../messaging/ports.ts';
import { signalProcess } from '../../messaging/system/processes.ts';
import { cutDiskPower, powerCutWarning, remountDisk } from './node-disk.ts';
import { type LabPlan, labPaths, type MachinePlan } from './plan.ts';
import { powerOf, powerOff, processesOf } from './power.ts';
import { disconnectMachine } from './switch.ts';
import { allFinished } from './tools.ts';

/** Exists from the start of a power cut until the machine can boot again. */
const markerOf = (directory: string) => join(directory, 'losing-power');

export function isCutUnfinished(directory: string): boolean {
  return existsSync(markerOf(directory));
}

/**
 * Cuts the power of all these machines at the same moment. Resolves to a warning for each node that keeps its unsynced
 * data. Idempotent. Errors: `SETUP`.
 */
export async function killMachines(
  plan: LabPlan,
  machines: readonly MachinePlan[],
  { clock }: { readonly clock: Clock },
): Promise<string[]> {
  const directoryOf = labPaths(plan.directory).machine;
  const targets = plan.machines.filter(({ name }) => machines.some((machine) => machine.name === name));
  const directories = targets.map(({ name }) => directoryOf(name));
  const running = directories.filter((directory) => powerOf(directory) !== 'off');
  for (const directory of running) writeFileSync(markerOf(directory), '');
  // The second round catches the processes that were forked during the first.
  for (let round = 0; round < 2; round += 1)
    for (const pid of running.flatMap(processesOf)) signalProcess(pid, 'SIGSTOP');
  await allFinished(targets.map(({ name }) => disconnectMachine(plan, name)));
  await allFinished(directories.filter(isCutUnfinished).map((directory) => finishCut(directory, clock)));
  const nodes = targets.filter(({ roles }) => roles.includes('node'));
  return nodes.flatMap(({ name }) => powerCutWarning(directoryOf(name)) ?? []);
}

async function finishCut(directory: string, clock: Clock): Promise<void> {
  await cutDiskPower(directory);
  await powerOff(directory, clock);
  await remountDisk(directory, clock);
  rmSync(markerOf(directory), { force: true });
}
