// A lab's active faults. They are stored in a file, so that later commands find them and a restarted machine gets them
// again. Changes take a lock, and a change that fails or is interrupted is undone.
import { readFileSync } from 'node:fs';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import type { Clock } from '../../messaging/ports.ts';
import { retry } from '../../messaging/retry.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { currentLabFaults } from '../../migrations/state-directory/lab.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import { withLock } from './allocation-lock.ts';
import { setClock } from './clock.ts';
import { fillDisk, freeDisk } from './disk.ts';
import { combinedFaults, type LeasedFault, machinesOf } from './leased-faults.ts';
import { type ImpairmentsByMachine, setLinkImpairment } from './link-impairment.ts';
import { type Cut, cutsAfterHealing, cutTable } from './partitions.ts';
import { type LabPlan, labPaths, namespaceOf, SWITCH } from './plan.ts';
import { freezerOf } from './pod-pause.ts';
import { powerOf } from './power.ts';
import { isCutUnfinished } from './power-cut.ts';
import { connectedMachines } from './switch.ts';
import { namespacePath } from './tools.ts';
import { applyTraffic, packetCounts } from './traffic/tables.ts';

export interface Faults {
  /** Network partitions, each in one direction. */
  readonly partitions: readonly Cut[];
  /** Network delay and loss, by machine name. */
  readonly impairments: ImpairmentsByMachine;
  /** By machine name. */
  readonly clockOffsetsMs: Readonly<Record<string, number>>;
  /** Machines whose nats-server has a full disk. */
  readonly fullDisks: readonly string[];
  /** The faults of scenarios and tests. They are kept apart, so that a lease heals only its own. */
  readonly leased?: readonly LeasedFault[];
}

interface FaultsFile extends Faults {
  /** The faults that a change has begun to apply. */
  readonly pending?: Faults;
}

/** A machine can lose power, and with it its links, while they are being configured. */
const NETWORK_ATTEMPTS = 3;
const NETWORK_RETRY_MS = 200;
const NONE: Faults = { partitions: [], impairments: {}, clockOffsetsMs: {}, fullDisks: [] };

/** The faults in force, those of commands and of leases together. */
export function readFaults(plan: LabPlan): Faults {
  return combinedFaults(readFile(plan));
}

function writeFile(plan: LabPlan, file: FaultsFile): void {
  writeDurablySync(labPaths(plan.directory).faults, `${JSON.stringify(file)}\n`);
}

function readFile(plan: LabPlan): FaultsFile {
  let text: string;
  try {
    text = readFileSync(labPaths(plan.directory).faults, 'utf8');
  } catch {
    return NONE;
  }
  return { ...NONE, ...currentLabFaults(JSON.parse(text) as object) };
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
    leased: faults.leased?.filter((fault) => !machinesOf(fault).some((name) => machines.includes(name))),
  };
}

/** Applies a change of the stored faults, and then lists it. Errors: `SETUP` if the kernel lacks support. */
export function changeFaults(plan: LabPlan, change: (faults: Faults) => Faults, clock: Clock): Promise<void> {
  return withFaults(plan, clock, async (before) => {
    const faults = change(before);
    writeFile(plan, { ...before, pending: faults });
    try {
      await apply(plan, before, faults, clock);
    } catch (error) {
      await undo(plan, faults, before, clock);
      throw error;
    }
    writeFile(plan, faults);
  });
}

/** Applies the stored network faults again. Call it after connecting a machine, and before it boots. */
export async function restoreFaults(plan: LabPlan, clock: Clock): Promise<void> {
  // A change that begins after this read finds the machine connected.
  if (sameJson(readFile(plan), NONE)) return;
  await withFaults(plan, clock, (stored) => {
    const faults = combinedFaults(stored);
    return applyToNetwork(plan, faults, faults, clock);
  });
}

/**
 * Applies the stored faults to new sandboxes, and to paused pods that something else has thawed. Resolves to the pauses
 * whose pods were running.
 */
export function refreshPodFaults(plan: LabPlan, clock: Clock) {
  return withFaults(plan, clock, async (faults) => {
    const interrupted = thawedPods(plan, faults).filter((pause) => freezerOf(plan, pause).runsProcesses);
    await applyPauses(plan, faults, faults, clock);
    await applyTraffic(plan, await connectedMachines(plan), trafficOf(faults), trafficOf(faults), clock);
    return interrupted;
  });
}

/** The paused pods that are not frozen. A machine that is losing power thaws its pods, so that they can exit. */
export function thawedPods(plan: LabPlan, faults: Faults) {
  return pausesOf(faults).filter((pause) => {
    const directory = labPaths(plan.directory).machine(pause.machine);
    return freezerOf(plan, pause).isThawed && !isCutUnfinished(directory) && powerOf(directory) !== 'off';
  });
}

/** The name of the switch's counter for a leased cut. */
export const cutCounterName = (lease: string, machine: string) => `${lease}_${machine}`;

const trafficOf = ({ leased = [] }: Faults) => leased.filter((fault) => fault.type === 'traffic');
const pausesOf = ({ leased = [] }: Faults) => leased.filter((fault) => fault.type === 'pod-pause');

function withFaults<T>(plan: LabPlan, clock: Clock, work: (stored: Faults) => Promise<T>): Promise<T> {
  return withLock(
    labPaths(plan.directory).machine(SWITCH),
    "another command has held the lock of the lab's faults",
    async () => {
      const { pending, ...stored } = readFile(plan);
      if (pending) await undo(plan, pending, stored, clock);
      return work(stored);
    },
  );
}

/** If this fails too, the change stays pending, and the next one tries again. */
function undo(plan: LabPlan, pending: Faults, stored: Faults, clock: Clock): Promise<void> {
  return apply(plan, pending, stored, clock).then(
    () => writeFile(plan, stored),
    () => {},
  );
}

async function apply(plan: LabPlan, from: Faults, to: Faults, clock: Clock): Promise<void> {
  const before = combinedFaults(from);
  const faults = combinedFaults(to);
  await applyPauses(plan, before, faults, clock);
  await applyToMachines(plan, before, faults);
  await applyToNetwork(plan, before, faults, clock);
}

async function applyPauses(plan: LabPlan, before: Faults, faults: Faults, clock: Clock): Promise<void> {
  for (const pause of pausesOf(before))
    if (!pausesOf(faults).some(({ uid }) => uid === pause.uid)) freezerOf(plan, pause).thaw();
  await Promise.all(thawedPods(plan, faults).map((pause) => freezerOf(plan, pause).freeze(clock)));
}

function applyToNetwork(plan: LabPlan, before: Faults, faults: Faults, clock: Clock): Promise<void> {
  return retry({ clock, delayMs: NETWORK_RETRY_MS, maxAttempts: NETWORK_ATTEMPTS }, undefined, async () => {
    const connected = await connectedMachines(plan);
    await applyCuts(plan, faults, connected);
    await applyTraffic(plan, connected, trafficOf(before), trafficOf(faults), clock);
    for (const machine of plan.machines) {
      const { name } = machine;
      if (connected.includes(name) && (name in before.impairments || name in faults.impairments))
        await setLinkImpairment(plan, machine, faults.impairments[name], clock);
    }
  });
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

async function applyCuts(
  plan: LabPlan,
  { partitions, leased = [] }: Faults,
  connected: readonly string[],
): Promise<void> {
  const cuts = leased.filter((fault) => fault.type === 'cut');
  const counts = cuts.length > 0 ? await packetCounts(plan, SWITCH) : undefined;
  const counters = cuts.map(({ lease, machine, oneWay }) => {
    const name = cutCounterName(lease, machine);
    return { name, machine, oneWay, packets: counts?.get(name) ?? 0 };
  });
  const table = cutTable(plan, partitions, connected, counters);
  const where = `--net=${namespacePath(namespaceOf(plan.name, SWITCH))}`;
  const { exitCode, stderr } = await runProgram('nsenter', [where, '--', 'nft', '-f', '-'], table);
  if (exitCode === 0) return;
  const hint = 'The kernel needs nftables with the netdev family and its egress hook (Linux 5.16).';
  throw new TroupeError('SETUP', `cannot partition the network: ${stderr.trim()}. ${hint}`);
}
