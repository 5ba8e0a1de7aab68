// A lab: machines on one Linux box, each with a network namespace, processes, mounts and a disk of its own.
// Everything is kept in files and in names on the box, nothing in a process: whoever knows the directory
// can go on with it.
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

/** What is done to machines that are there needs no more. */
type Timed = Pick<LabTools, 'clock'>;

export interface MachineState extends MachinePlan {
  readonly power: Power;
  /** Those of which it is one end. */
  readonly cuts: readonly Cut[];
  readonly slow?: Slowness;
  /** Its processes that stand still while others go on. */
  readonly paused?: readonly ProcessName[];
  /** By how much its clock is ahead. */
  readonly clockOffsetMs?: number;
  /** Whether the disk of its nats-server is full. */
  readonly isDiskFull?: boolean;
}

/** The lab in a directory; undefined when there is none. Errors: `SETUP` when the file is none of ours. */
export function readLab(directory: string): LabPlan | undefined {
  const { plan: path } = placesOf(directory);
  if (!existsSync(path)) return undefined;
  try {
    const plan = JSON.parse(readFileSync(path, 'utf8')) as LabPlan;
    if (typeof plan.name === 'string' && Array.isArray(plan.machines)) return { ...plan, directory };
  } catch {
    // Told below.
  }
  throw new TroupeError('SETUP', `${path} cannot be read; it was not written by troupe lab up`);
}

/** Makes all that the switch connects; resolves when all nodes of the cluster take pods. Errors: `SETUP`, `TIMEOUT`. */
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

/** Power on, after a power cut or a first time. Errors: `SETUP` when it is on. */
export async function startMachine(plan: LabPlan, machine: MachinePlan, tools: Timed): Promise<void> {
  if (powerOf(placesOf(plan.directory).machine(machine.name)) !== 'off') return;
  await boot(plan, machine, tools);
}

/** The power is cut: all processes and the machine's own network are gone at once; its disk stays. */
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

/** What these machines send and receive is held back for so long, and some of it lost. */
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

/** The clocks of these machines are ahead by so much from now on. */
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

/** Nothing more can be stored by the nats-servers of these machines. */
export async function fillDisks(plan: LabPlan, machines: readonly string[], { clock }: Timed): Promise<void> {
  const faults = faultsOf(plan);
  const full = [...new Set([...faults.full, ...machines])];
  await setFaults(plan, { ...faults, full }, clock);
}

/** All faults are taken away, and what is off or stands still goes on; none named: on all machines. */
export async function heal(plan: LabPlan, machines: readonly string[], tools: Timed): Promise<void> {
  await setFaults(plan, healedFaults(faultsOf(plan), machines), tools.clock);
  for (const machine of plan.machines) {
    if (machines.length > 0 && !machines.includes(machine.name)) continue;
    const directory = placesOf(plan.directory).machine(machine.name);
    // Also those of its processes that stood still by themselves.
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

/** Gives a machine these parts, and starts it when it is off; one that is on finds them by itself. */
async function begin(plan: LabPlan, machine: MachinePlan, tools: Timed): Promise<void> {
  writeMachineFiles(plan, machine);
  await startMachine(plan, machine, tools);
}

async function boot(plan: LabPlan, machine: MachinePlan, { clock }: Timed): Promise<void> {
  const { name } = machine;
  // A relay of its former life holds on to a link that is gone.
  await unwire(plan, machine, clock);
  await plug(plan, machine);
  await restoreFaults(plan, machine, clock);
  await powerOn(placesOf(plan.directory).machine(name), name, namespaceOf(plan.name, name), clock);
}
