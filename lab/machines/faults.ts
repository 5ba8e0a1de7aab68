// A lab's active faults. They are stored in a file, so that later commands find them and a restarted machine gets them
// again. Each change applies the whole file.
import { readFileSync } from 'node:fs';
import { runProgram } from '../../actors/node/drivers/runtime/programs.ts';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { setClock } from './clock.ts';
import { fillDisk, freeDisk } from './disk.ts';
import { type ImpairmentsByMachine, setLinkImpairment } from './link-impairment.ts';
import { type Cut, cutsAfterHealing, cutTable } from './partitions.ts';
import { type LabPlan, labPaths, type MachinePlan, namespaceOf, SWITCH } from './plan.ts';
import { connectedMachines } from './switch.ts';
import { namespacePath } from './tools.ts';

export interface Faults {
  /** Network partitions, each in one direction. */
  readonly partitions: readonly Cut[];
  /** Network delay and loss, by machine name. */
  readonly impairments: ImpairmentsByMachine;
  /** By machine name. */
  readonly clockOffsetsMs: Readonly<Record<string, number>>;
  /** Machines whose nats-server has a full disk. */
  readonly fullDisks: readonly string[];
}

const NONE: Faults = { partitions: [], impairments: {}, clockOffsetsMs: {}, fullDisks: [] };

// COMPAT(0.3.0): the former names in the file.
const NEW_NAMES: Readonly<Record<string, keyof Faults>> = {
  cuts: 'partitions',
  slow: 'impairments',
  clocks: 'clockOffsetsMs',
  full: 'fullDisks',
};

export function readFaults(plan: LabPlan): Faults {
  let text: string;
  try {
    text = readFileSync(labPaths(plan.directory).faults, 'utf8');
  } catch {
    return NONE;
  }
  const stored = Object.entries(JSON.parse(text) as object);
  return { ...NONE, ...Object.fromEntries(stored.map(([name, value]) => [NEW_NAMES[name] ?? name, value])) };
}

/** The faults that remain after healing these machines. An empty list heals all machines. */
export function faultsAfterHealing(faults: Faults, machines: readonly string[]): Faults {
  if (machines.length === 0) return NONE;
  const withoutHealed = <T>(byMachine: Readonly<Record<string, T>>) =>
    Object.fromEntries(Object.entries(byMachine).filter(([name]) => !machines.includes(name)));
  return {
    partitions: cutsAfterHealing(faults.partitions, machines),
    impairments: withoutHealed(faults.impairments),
    clockOffsetsMs: withoutHealed(faults.clockOffsetsMs),
    fullDisks: faults.fullDisks.filter((name) => !machines.includes(name)),
  };
}

/** Stores and applies the faults. Errors: `SETUP` if the kernel lacks support. */
export async function setFaults(plan: LabPlan, faults: Faults, clock: Clock): Promise<void> {
  const before = readFaults(plan);
  const { faults: path } = labPaths(plan.directory);
  writeDurablySync(path, `${JSON.stringify(faults)}\n`);
  await applyCuts(plan);
  await applyToMachines(plan, before, faults);
  const connected = await connectedMachines(plan);
  for (const machine of plan.machines) {
    const { name } = machine;
    if (!connected.includes(name) || !(name in before.impairments || name in faults.impairments)) continue;
    await setLinkImpairment(plan, machine, faults.impairments[name], clock);
  }
}

/** Clock and disk faults apply whether or not the machine is connected. */
async function applyToMachines(plan: LabPlan, before: Faults, faults: Faults): Promise<void> {
  for (const { name } of plan.machines) {
    const directory = labPaths(plan.directory).machine(name);
    if (before.clockOffsetsMs[name] !== faults.clockOffsetsMs[name])
      setClock(directory, faults.clockOffsetsMs[name] ?? 0);
    const isFull = faults.fullDisks.includes(name);
    if (isFull === before.fullDisks.includes(name)) continue;
    if (isFull) await fillDisk(directory);
    else await freeDisk(directory);
  }
}

/** Applies the stored network faults to a machine that has just been connected. */
export async function restoreFaults(plan: LabPlan, machine: MachinePlan, clock: Clock): Promise<void> {
  await applyCuts(plan);
  const impairment = readFaults(plan).impairments[machine.name];
  if (impairment) await setLinkImpairment(plan, machine, impairment, clock);
}

async function applyCuts(plan: LabPlan): Promise<void> {
  const { partitions } = readFaults(plan);
  const table = cutTable(plan, partitions, await connectedMachines(plan));
  const where = `--net=${namespacePath(namespaceOf(plan.name, SWITCH))}`;
  const { exitCode, stderr } = await runProgram('nsenter', [where, '--', 'nft', '-f', '-'], table);
  if (exitCode === 0) return;
  const hint = 'The kernel needs nftables with the netdev family and its egress hook (Linux 5.16).';
  throw new TroupeError('SETUP', `cannot partition the network: ${stderr.trim()}. ${hint}`);
}
