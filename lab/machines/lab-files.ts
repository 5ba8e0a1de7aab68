// The files that a lab creates in its directory. Everything else there is the user's. The file `whole` marks a lab that
// started successfully.
import { fileNames, namesIn } from '../../daemon/state/state-files.ts';
import { type LabPlan, SWITCH } from './plan.ts';

const FILES = fileNames('lab.json whole faults.json context.json admin.creds system.creds');

/** Each machine has a folder of this name, which is its disk. */
export function machineNames({ machines }: LabPlan): string[] {
  return [SWITCH, ...machines.map(({ name }) => name)];
}

/** The existing entries of the lab's directory that have one of the lab's names. */
export function labFiles(plan: LabPlan): string[] {
  return namesIn(plan.directory).filter((name) => FILES.test(name) || machineNames(plan).includes(name));
}
