// A lab: several machines on one Linux system, each with its own network namespace, processes, mounts and disk. All
// state is in files and named kernel objects, not in a process, so any command that knows the directory can operate it.
import { existsSync, readFileSync } from 'node:fs';
import type { Progress } from '../../daemon/reporting.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { type Cut, withCuts } from './cuts.ts';
import { makeDisk } from './disk.ts';
import { faultsOf, healedFaults, restoreFaults, setFaults } from './faults.ts';
import { type LabImage, serveImages } from './images.ts';
import { writeMachineFiles, writeSwitchFiles } from './machine-files.ts';
import { writeNatsParts } from './nats-part.ts';
import { firstHost, type LabPlan, type MachinePlan, namespaceOf, placesOf, SWITCH } from './plan.ts';
import { type Power, pause, powerOf, powerOff, powerOn, resume } from './power.ts';
import { type ProcessName, pausedProcesses } from './processes.ts';
import { untilHosted, untilReached, untilReady, untilServed } from './ready.ts';
import type { Slowness } from './relay.ts';
import { unwire } from './slow.ts';
import { plug, unplug } from './switch.ts';
import { foundTrust, handOutTokens } from './trust.ts';
import { markWhole } from './whole.ts';

export interface LabTools {
  readonly clock: Clock;
  readonly progress: Progress;
  readonly signal: AbortSignal;
}

/** Operations on existing machines need only a clock. */
type Timed = Pick<LabTools, 'clock'>;

export interface MachineState extends MachinePlan {
  readonly power: Power;
  /** The cuts from or to this machine. */
  readonly cuts: readonly Cut[];
  readonly slow?: Slowness;
  /** The processes that are paused while the machine itself is running. */
  readonly paused?: readonly ProcessName[];
  /** How far its clock is ahead. */
  readonly clockOffsetMs?: number;
  /** Whether the disk of its nats-server is full. */
  readonly isDiskFull?: boolean;
}

/**
 * Reads the plan of the lab in a directory, or returns undefined if there is none. Errors: `SETUP` if the file is
 * invalid.
 */
export function readLab(directory: string): LabPlan | undefined {
  const { plan: path } = placesOf(directory);
  if (!existsSync(path)) return undefined;
  try {
    const plan = JSON.parse(readFileSync(path, 'utf8')) as LabPlan;
    if (typeof plan.name === 'string' && Array.isArray(plan.machines)) return { ...plan, directory };
  } catch {
    // Reported below.
  }
  throw new TroupeError('SETUP', `${path} cannot be read; it was not written by troupe lab up`);
}

/** Starts the switch and all machines, and resolves when all nodes are Ready. Errors: `SETUP`, `TIMEOUT`. */
export async function raiseLab(plan: LabPlan, images: readonly LabImage[], tools: LabTools): Promise<void> {
  const { clock, progress } = tools;
  const step = progress.step('starting the switch');
  const places = placesOf(plan.directory);
  try {
    for (const { name, parts } of plan.machines) {
      if (parts.includes('nats')) await makeDisk(places.machine(name));
    }
    writeSwitchFiles(plan);
    await powerOn(places.machine(SWITCH), SWITCH, namespaceOf(plan.name, SWITCH), clock);
    step.note('starting nats-server');
    const servers = plan.machines.filter(({ parts }) => parts.includes('nats'));
    await foundTrust(plan, servers, clock);
    writeNatsParts(plan, servers);
    for (const machine of servers) await begin(plan, { ...machine, parts: ['nats'] }, tools);
    await untilReached(plan, servers, tools);
    const first = firstHost(plan);
    await begin(plan, { ...first, parts: first.parts.filter((part) => part !== 'node') }, tools);
    step.note('serving images');
    await untilServed(plan, tools);
    await serveImages(plan, images, (line) => step.note(line));
    step.note('waiting for the first host');
    await untilHosted(plan, tools);
    await handOutTokens(plan, tools);
    step.note('starting machines');
    for (const machine of plan.machines) await begin(plan, machine, tools);
    await untilReady(plan, tools, step);
    markWhole(plan);
  } finally {
    step.done();
  }
}

/** Powers the machine on, unless it is already on or paused. Errors: `SETUP`. */
export async function startMachine(plan: LabPlan, machine: MachinePlan, tools: Timed): Promise<void> {
  if (powerOf(placesOf(plan.directory).machine(machine.name)) !== 'off') return;
  await boot(plan, machine, tools);
}

/** Simulates a power failure: kills all processes and removes the machine's network at once. The disk is kept. */
export async function killMachine(plan: LabPlan, { name }: MachinePlan, { clock }: Timed): Promise<void> {
  await powerOff(placesOf(plan.directory).machine(name), clock);
  await unplug(plan, name);
}

export async function pauseMachine(plan: LabPlan, { name }: MachinePlan, { clock }: Timed): Promise<void> {
  await pause(placesOf(plan.directory).machine(name), clock);
}

export function resumeMachine(plan: LabPlan, { name }: MachinePlan): void {
  resume(placesOf(plan.directory).machine(name));
}

export async function cut(plan: LabPlan, cuts: readonly Cut[], { clock }: Timed): Promise<void> {
  const faults = faultsOf(plan);
  await setFaults(plan, { ...faults, cuts: withCuts(faults.cuts, cuts) }, clock);
}

/** Adds delay and packet loss to the traffic that these machines send and receive. */
export async function slow(
  plan: LabPlan,
  machines: readonly string[],
  slowness: Slowness,
  { clock }: Timed,
): Promise<void> {
  const faults = faultsOf(plan);
  const more = Object.fromEntries(machines.map((name) => [name, slowness]));
  await setFaults(plan, { ...faults, slow: { ...faults.slow, ...more } }, clock);
}

/** Sets the clocks of these machines ahead by `offsetMs`. */
export async function shiftClocks(
  plan: LabPlan,
  machines: readonly string[],
  offsetMs: number,
  { clock }: Timed,
): Promise<void> {
  const faults = faultsOf(plan);
  const more = Object.fromEntries(machines.map((name) => [name, offsetMs]));
  await setFaults(plan, { ...faults, clocks: { ...faults.clocks, ...more } }, clock);
}

/** Fills the disks of the nats-servers on these machines. */
export async function fillDisks(plan: LabPlan, machines: readonly string[], { clock }: Timed): Promise<void> {
  const faults = faultsOf(plan);
  const full = [...new Set([...faults.full, ...machines])];
  await setFaults(plan, { ...faults, full }, clock);
}

/** Removes all faults from these machines, and starts or resumes them. An empty list heals all machines. */
export async function heal(plan: LabPlan, machines: readonly string[], tools: Timed): Promise<void> {
  await setFaults(plan, healedFaults(faultsOf(plan), machines), tools.clock);
  for (const machine of plan.machines) {
    if (machines.length > 0 && !machines.includes(machine.name)) continue;
    const directory = placesOf(plan.directory).machine(machine.name);
    // This also resumes processes that were paused individually.
    resume(directory);
    await startMachine(plan, machine, tools);
  }
}

export function statesOf(plan: LabPlan): MachineState[] {
  const { cuts, slow, clocks, full } = faultsOf(plan);
  return plan.machines.map((machine) => {
    const { name } = machine;
    const directory = placesOf(plan.directory).machine(name);
    const power = powerOf(directory);
    const paused = power === 'on' ? pausedProcesses(directory) : [];
    return {
      ...machine,
      power,
      cuts: cuts.filter(({ from, to }) => from === name || to === name),
      slow: slow[name],
      ...(paused.length > 0 && { paused }),
      ...(clocks[name] && { clockOffsetMs: clocks[name] }),
      ...(full.includes(name) && { isDiskFull: true }),
    };
  });
}

export function needsRoot(): void {
  if (process.getuid?.() === 0) return;
  throw new TroupeError('SETUP', 'creating machines needs root. Run as root, or with sudo.');
}

/** Writes the machine's units, and starts it if it is off. A running machine picks up new units by itself. */
async function begin(plan: LabPlan, machine: MachinePlan, tools: Timed): Promise<void> {
  writeMachineFiles(plan, machine);
  await startMachine(plan, machine, tools);
}

async function boot(plan: LabPlan, machine: MachinePlan, { clock }: Timed): Promise<void> {
  const { name } = machine;
  // A relay from before the power-off still uses a link that no longer exists.
  await unwire(plan, machine, clock);
  await plug(plan, machine);
  await restoreFaults(plan, machine, clock);
  await powerOn(placesOf(plan.directory).machine(name), name, namespaceOf(plan.name, name), clock);
}
