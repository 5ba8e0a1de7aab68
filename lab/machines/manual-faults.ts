// Records which faults of a machine's power, processes and disk a command has caused. The machine looks the same under
// a lease, so without this record the end of a lease would heal them. Each is an empty file, which needs no lock.
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROCESSES } from './processes.ts';

/** The name of a process means that it is paused. */
export const MANUAL_PAUSES = ['pause', ...PROCESSES] as const;
const ALL = ['off', 'disk-full', ...MANUAL_PAUSES] as const;

type ManualFault = (typeof ALL)[number];

const fileOf = (directory: string, fault: ManualFault) => join(directory, `manual-${fault}`);

export function manualFaults(directory: string): ManualFault[] {
  return ALL.filter((fault) => existsSync(fileOf(directory, fault)));
}

export function addManualFaults(directory: string, faults: readonly ManualFault[]): void {
  for (const fault of faults) writeFileSync(fileOf(directory, fault), '');
}

export function removeManualFaults(directory: string, faults: readonly ManualFault[] = ALL): void {
  for (const fault of faults) rmSync(fileOf(directory, fault), { force: true });
}
