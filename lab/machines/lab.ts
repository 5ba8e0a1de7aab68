// A lab: several machines on one Linux system, each with its own network namespace, processes, mounts and disk. All
// state is in files and named kernel objects, not in a process, so any command that knows the directory can operate it.
import { existsSync, readFileSync } from 'node:fs';
import type { Progress, Step } from '../../daemon/reporting.ts';
import type { Clock } from '../../messaging/ports.ts';
import { currentLabPlan } from '../../migrations/state-directory/lab.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { markLabComplete } from './completeness.ts';
import { createLabCredentials, issueLabAdministrator, writeJoinTokens } from './credentials.ts';
import { createNatsDisk } from './disk.ts';
import { changeFaults, faultsAfterHealing, readFaults, restoreFaults } from './faults.ts';
import { type LabImage, serveImages } from './images.ts';
import { applicationFaultsOf } from './leased-faults.ts';
import { removeRelay } from './link-impairment.ts';
import { hasLog, INIT_LOG, keepLogs } from './logs.ts';
import { writeMachineFiles, writeSwitchFiles } from './machine-files.ts';
import { expose } from './machine-state.ts';
import { removeManualFaults } from './manual-faults.ts';
import { formCluster } from './members.ts';
import { writeNatsSettings } from './nats-unit.ts';
import { createNodeDisk, diskFaultsOf, isDiskMissing, remountDisk, setDiskFaults } from './node-disk.ts';
import { type Cut, mergeCuts } from './partitions.ts';
import {
  firstHost,
  type LabPlan,
  labPaths,
  type MachinePlan,
  membersOf,
  namespaceOf,
  SWITCH,
} from './plan.ts';
import { type Power, pause, powerOf, powerOn, resume } from './power.ts';
import { isCutUnfinished, killMachines } from './power-cut.ts';
import { type ProcessName, pausedProcesses } from './processes.ts';
import { waitForFirstHost, waitForLabNodes, waitForNatsServers, waitForRegistry } from './ready.ts';
import type { LinkImpairment } from './relay.ts';
import { connectMachine, disconnectMachine } from './switch.ts';
import { allFinished } from './tools.ts';

export { killMachines };

export interface LabTools {
  readonly clock: Clock;
  readonly progress: Progress;
  readonly signal: AbortSignal;
}

/** How Troupe's own specs start a lab of exposed members, which machine-state.ts describes. */
export interface ExposedMembers {
  readonly count: number;
  /** Creates the cluster on the first member. The other machines are on, and the spec lets them join later. */
  startFirst(plan: LabPlan): Promise<void>;
}

interface StartTools extends LabTools {
  readonly exposed?: ExposedMembers;
}

/** Operations on existing machines need only a clock. */
type ClockTools = Pick<LabTools, 'clock'>;

/** A machine as `troupe lab status -o json` prints it. */
export interface MachineState extends Omit<MachinePlan, 'roles'> {
  /** Its roles. */
  readonly parts: MachinePlan['roles'];
  readonly power: Power;
  /** The one-way network partitions from or to this machine. */
  readonly cuts: readonly Cut[];
  /** Its network delay and packet loss. */
  readonly slow?: LinkImpairment;
  /** The pod pauses and traffic faults of a scenario or test that involve this machine, as text. */
  readonly applicationFaults?: readonly string[];
  /** The processes that are paused while the machine itself is running. */
  readonly paused?: readonly ProcessName[];
  /** How far its clock is ahead. */
  readonly clockOffsetMs?: number;
  /** Whether the disk of its node or of its nats-server is full. */
  readonly isDiskFull?: boolean;
  readonly isDiskStalled?: boolean;
}

/**
 * Reads the plan of the lab in a directory, or returns undefined if there is none. Errors: `SETUP` if the file is
 * invalid.
 */
export function readLab(directory: string): LabPlan | undefined {
  const { plan: path } = labPaths(directory);
  if (!existsSync(path)) return undefined;
  try {
    const plan = JSON.parse(readFileSync(path, 'utf8')) as LabPlan;
    if (typeof plan.name === 'string' && Array.isArray(plan.machines))
      return { ...currentLabPlan(plan), directory };
  } catch {
    // Reported below.
  }
  throw new TroupeError('SETUP', `${path} cannot be read; it was not written by troupe lab up`);
}

/**
 * Starts the switch and all machines, and resolves when all nodes are Ready. Errors: `SETUP`, `TIMEOUT`. Callers remove
 * a lab that failed to start, so the error names a directory with copies of its logs.
 */
export async function startLab(plan: LabPlan, images: readonly LabImage[], tools: StartTools): Promise<void> {
  const step = tools.progress.step('starting machines');
  const failed = new AbortController();
  const stageTools = { ...tools, signal: AbortSignal.any([tools.signal, failed.signal]) };
  try {
    const stages = [membersOf(plan).length > 0 ? startWithMembers : startWithServers, startRegistry];
    // The first error ends the other stage, which must finish before the caller removes the lab.
    await Promise.all(
      stages.map((stage) =>
        stage(plan, stageTools, step, images).catch((error: unknown) => failed.abort(error)),
      ),
    );
    failed.signal.throwIfAborted();
    await waitForLabNodes(tools.exposed ? { ...plan, machines: [firstHost(plan)] } : plan, tools, step);
    markLabComplete(plan);
  } catch (error) {
    const kept = tools.signal.aborted ? undefined : keepLogs(plan);
    if (kept && error instanceof Error) error.message += `\nThe logs of all machines are in ${kept}`;
    throw error;
  } finally {
    step.done();
  }
}

async function startRegistry(
  plan: LabPlan,
  tools: LabTools,
  step: Step,
  images: readonly LabImage[],
): Promise<void> {
  writeSwitchFiles(plan);
  await powerOn(
    labPaths(plan.directory).machine(SWITCH),
    SWITCH,
    namespaceOf(plan.name, SWITCH),
    tools.clock,
  );
  await waitForRegistry(plan, tools);
  await serveImages(plan, images, (line) => step.update(line));
}

async function startWithMembers(plan: LabPlan, tools: StartTools, step: Step): Promise<void> {
  const prepare = tools.exposed ? expose : createNatsDisk;
  for (const { name } of membersOf(plan)) await prepare(labPaths(plan.directory).machine(name));
  await configureAndStart(plan, plan.machines, tools);
  await (tools.exposed ? tools.exposed.startFirst(plan) : formCluster(plan, tools, step));
  await issueLabAdministrator(plan);
  await writeJoinTokens(plan, tools);
}

/** The machines boot while the control plane starts, and then wait for their tokens. */
async function startWithServers(plan: LabPlan, tools: LabTools, step: Step): Promise<void> {
  const servers = plan.machines.filter(({ roles }) => roles.includes('nats'));
  for (const { name } of servers) await createNatsDisk(labPaths(plan.directory).machine(name));
  await createLabCredentials(plan, servers, tools.clock);
  writeNatsSettings(plan, servers);
  if (servers.length > 1) {
    // The first host chooses the number of replicas by the servers that it finds.
    await configureAndStart(plan, servers, tools, ['nats']);
    await waitForNatsServers(plan, servers, tools);
  }
  const controlPlane = [...new Set([...servers, firstHost(plan)])];
  await configureAndStart(plan, controlPlane, tools);
  await configureAndStart(
    plan,
    plan.machines.filter((machine) => !controlPlane.includes(machine)),
    tools,
  );
  step.update('starting nats-server');
  await waitForNatsServers(plan, servers, tools);
  step.update('waiting for the first host');
  await waitForFirstHost(plan, tools);
  await writeJoinTokens(plan, tools);
}

/** Powers the machine on, unless it is already on or paused. Errors: `SETUP`. */
export async function startMachine(plan: LabPlan, machine: MachinePlan, tools: ClockTools): Promise<void> {
  const directory = labPaths(plan.directory).machine(machine.name);
  if (isCutUnfinished(directory)) await killMachine(plan, machine, tools);
  if (powerOf(directory) !== 'off') return;
  if (isDiskMissing(directory)) await remountDisk(directory, tools.clock);
  // A relay from before the power-off still uses a link that no longer exists.
  await removeRelay(plan, machine, tools.clock);
  await disconnectMachine(plan, machine.name);
  await boot(plan, machine, tools);
}

export async function killMachine(plan: LabPlan, machine: MachinePlan, tools: ClockTools): Promise<void> {
  await killMachines(plan, [machine], tools);
}

export async function pauseMachine(
  plan: LabPlan,
  { name }: MachinePlan,
  { clock }: ClockTools,
): Promise<void> {
  await pause(labPaths(plan.directory).machine(name), clock);
}

export function resumeMachine(plan: LabPlan, { name }: MachinePlan): void {
  resume(labPaths(plan.directory).machine(name));
}

export async function partitionMachines(
  plan: LabPlan,
  cuts: readonly Cut[],
  { clock }: ClockTools,
): Promise<void> {
  await changeFaults(
    plan,
    (faults) => ({ ...faults, partitions: mergeCuts(faults.partitions, cuts) }),
    clock,
  );
}

/** Adds delay and packet loss to the traffic that these machines send and receive. */
export async function slow(
  plan: LabPlan,
  machines: readonly string[],
  slowness: LinkImpairment,
  { clock }: ClockTools,
): Promise<void> {
  const more = Object.fromEntries(machines.map((name) => [name, slowness]));
  await changeFaults(
    plan,
    (faults) => ({ ...faults, impairments: { ...faults.impairments, ...more } }),
    clock,
  );
}

/** Sets the clocks of these machines ahead by `offsetMs`. */
export async function shiftClocks(
  plan: LabPlan,
  machines: readonly string[],
  offsetMs: number,
  { clock }: ClockTools,
): Promise<void> {
  const more = Object.fromEntries(machines.map((name) => [name, offsetMs]));
  await changeFaults(
    plan,
    (faults) => ({ ...faults, clockOffsetsMs: { ...faults.clockOffsetsMs, ...more } }),
    clock,
  );
}

/** Fills the disks of the nats-servers on these machines. */
export async function fillDisks(
  plan: LabPlan,
  machines: readonly string[],
  { clock }: ClockTools,
): Promise<void> {
  await changeFaults(
    plan,
    (faults) => ({ ...faults, fullDisks: [...new Set([...faults.fullDisks, ...machines])] }),
    clock,
  );
}

/** Removes all faults from these machines, and starts or resumes them. An empty list heals all machines. */
export async function heal(plan: LabPlan, machines: readonly string[], tools: ClockTools): Promise<void> {
  await changeFaults(plan, (faults) => faultsAfterHealing(faults, machines), tools.clock);
  for (const machine of plan.machines) {
    if (machines.length > 0 && !machines.includes(machine.name)) continue;
    const directory = labPaths(plan.directory).machine(machine.name);
    removeManualFaults(directory);
    await setDiskFaults(directory, { isFull: false, isStalled: false });
    // This also resumes processes that were paused individually.
    resume(directory);
    await startMachine(plan, machine, tools);
  }
}

export function machineStates(plan: LabPlan): MachineState[] {
  const faults = readFaults(plan);
  const { partitions, impairments, clockOffsetsMs, fullDisks } = faults;
  return plan.machines.map(({ name, roles, ...machine }) => {
    const directory = labPaths(plan.directory).machine(name);
    const applicationFaults = applicationFaultsOf(faults, name);
    const power = powerOf(directory);
    const paused = power === 'on' ? pausedProcesses(directory) : [];
    const disk = diskFaultsOf(directory);
    return {
      name,
      parts: roles,
      ...machine,
      power,
      cuts: partitions.filter(({ from, to }) => from === name || to === name),
      slow: impairments[name],
      ...(applicationFaults.length > 0 && { applicationFaults }),
      ...(paused.length > 0 && { paused }),
      ...(clockOffsetsMs[name] && { clockOffsetMs: clockOffsetsMs[name] }),
      ...((disk.isFull || fullDisks.includes(name)) && { isDiskFull: true }),
      ...(disk.isStalled && { isDiskStalled: true }),
    };
  });
}

export function requireRoot(): void {
  if (process.getuid?.() === 0) return;
  throw new TroupeError('SETUP', 'creating machines needs root. Run as root, or with sudo.');
}

/** Writes the machines' units, and boots the new ones. A running machine picks up new units by itself. */
function configureAndStart(
  plan: LabPlan,
  machines: readonly MachinePlan[],
  tools: ClockTools,
  onlyRoles?: MachinePlan['roles'],
): Promise<void> {
  return allFinished(
    machines.map(async (machine) => {
      const directory = labPaths(plan.directory).machine(machine.name);
      const isNew = !hasLog(directory, INIT_LOG);
      if (isNew && machine.roles.includes('node')) await createNodeDisk(directory);
      writeMachineFiles(plan, { ...machine, roles: onlyRoles ?? machine.roles });
      if (isNew) await boot(plan, machine, tools);
    }),
  );
}

async function boot(plan: LabPlan, machine: MachinePlan, { clock }: ClockTools): Promise<void> {
  const { name } = machine;
  await connectMachine(plan, machine);
  await restoreFaults(plan, clock);
  await powerOn(labPaths(plan.directory).machine(name), name, namespaceOf(plan.name, name), clock);
}
