// `troupe lab`: runs a cluster on isolated machines inside this one, and injects faults: partitions (`cut`), kills,
// pauses and latency (`slow`). No process holds the lab's state; each command finds the lab by its directory and name.

import { spawn } from 'node:child_process';
import { defaultStateDirectory } from '../../daemon/context.ts';
import { requireCompleteLab } from '../../lab/machines/completeness.ts';
import { createLab } from '../../lab/machines/creation.ts';
import { monitorSpace, startSpaceMonitor } from '../../lab/machines/disk-space.ts';
import { checkImages } from '../../lab/machines/images.ts';
import {
  fillDisks,
  heal,
  killMachines,
  type LabTools,
  machineStates,
  partitionMachines,
  pauseMachine,
  readLab,
  requireRoot,
  resumeMachine,
  shiftClocks,
  slow,
  startLab,
  startMachine,
} from '../../lab/machines/lab.ts';
import { addManualFaults, MANUAL_PAUSES, removeManualFaults } from '../../lab/machines/manual-faults.ts';
import { memberEnvironment } from '../../lab/machines/members.ts';
import { serveNats } from '../../lab/machines/nats-unit.ts';
import { setDiskFaults } from '../../lab/machines/node-disk.ts';
import { partitionCuts } from '../../lab/machines/partitions.ts';
import { type LabPlan, labPaths, type MachinePlan } from '../../lab/machines/plan.ts';
import { enterMachineCommand, powerOf } from '../../lab/machines/power.ts';
import { killProcesses, pauseProcesses, resumeProcesses } from '../../lab/machines/processes.ts';
import { checkProfile } from '../../lab/machines/profile.ts';
import { removeLab } from '../../lab/machines/removal.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import {
  checkRunsProcesses,
  checkSameTopology,
  findLabMachines,
  type LabFlags,
  locateLab,
  parseClockOffset,
  parseFromFlag,
  parseLabImages,
  parseLabTopology,
  parseOneWay,
  parseProcessNames,
  parseSlowFlags,
  requireLab,
  requireLabMachines,
} from '../lab/flags.ts';
import { labTable } from '../lab/print.ts';
import { declareLab } from '../lab/verbs.ts';
import { documentText, parseOutputFormat } from '../print/output.ts';
import type { Session } from '../session.ts';
import { ERROR_EXIT_CODE } from '../sim/flags.ts';
import { Progress } from '../up/progress.ts';
import { commandName } from '../up/summary.ts';

type Verb = (session: Session, names: string[], flags: LabFlags) => Promise<number> | Promise<void>;

const VERBS: Readonly<Record<string, Verb>> = {
  up,
  down,
  status: async (session, _names, flags) => printStatus(session, requireLab(session, flags), flags),
  cut: onMachines('cut', async (plan, names, flags, tools) => {
    const others = parseFromFlag(flags);
    findLabMachines(plan, others);
    await partitionMachines(
      plan,
      partitionCuts({ machines: names, others, oneWay: parseOneWay(flags) }),
      tools,
    );
  }),
  slow: onMachines('slow', async (plan, names, flags, tools) => {
    await slow(plan, names, parseSlowFlags(flags), tools);
  }),
  kill: onMachines('kill', async (plan, names, flags, tools, session) => {
    const machines = findLabMachines(plan, names);
    const processes = parseProcessNames(flags);
    checkRunsProcesses(machines, processes ?? []);
    for (const machine of machines)
      removeManualFaults(directoryOf(plan, machine), processes ?? MANUAL_PAUSES);
    if (processes) {
      for (const machine of machines) killProcesses(directoryOf(plan, machine), processes);
      return;
    }
    for (const machine of machines) addManualFaults(directoryOf(plan, machine), ['off']);
    for (const warning of await killMachines(plan, machines, tools)) session.warn(`Warning: ${warning}`);
  }),
  start: onMachines('start', async (plan, names, _flags, tools) => {
    for (const machine of findLabMachines(plan, names)) {
      removeManualFaults(directoryOf(plan, machine), ['off']);
      await startMachine(plan, machine, tools);
    }
  }),
  pause: onMachines('pause', async (plan, names, flags, tools) => {
    const machines = findLabMachines(plan, names);
    const processes = parseProcessNames(flags);
    checkRunsProcesses(machines, processes ?? []);
    for (const machine of machines) {
      if (processes) await pauseProcesses(directoryOf(plan, machine), processes, tools.clock);
      else await pauseMachine(plan, machine, tools);
      if (powerOf(directoryOf(plan, machine)) !== 'off')
        addManualFaults(directoryOf(plan, machine), processes ?? ['pause']);
    }
  }),
  resume: onMachines('resume', async (plan, names, flags) => {
    const machines = findLabMachines(plan, names);
    const processes = parseProcessNames(flags);
    checkRunsProcesses(machines, processes ?? []);
    for (const machine of machines) {
      removeManualFaults(directoryOf(plan, machine), processes ?? MANUAL_PAUSES);
      if (processes) resumeProcesses(directoryOf(plan, machine), processes);
      else resumeMachine(plan, machine);
    }
  }),
  clock: onMachines('clock', async (plan, names, flags, tools) => {
    await shiftClocks(plan, names, parseClockOffset(flags), tools);
  }),
  disk: onMachines('disk', async (plan, names, flags, tools) => {
    if (!flags.full) throw new UsageError('lab disk needs --full', 'lab');
    const machines = findLabMachines(plan, names);
    const nodes = machines.filter(({ roles }) => roles.includes('node') && !roles.includes('nats'));
    const servers = machines.filter((machine) => !nodes.includes(machine));
    checkRunsProcesses(servers, ['nats']);
    for (const node of nodes) {
      await setDiskFaults(directoryOf(plan, node), { isFull: true });
      addManualFaults(directoryOf(plan, node), ['disk-full']);
    }
    await fillDisks(
      plan,
      servers.map(({ name }) => name),
      tools,
    );
  }),
  heal: async (session, names, flags) => {
    const plan = requireLab(session, flags);
    findLabMachines(plan, names);
    requireRoot();
    requireCompleteLab(plan);
    await heal(plan, names, toolsOf(session));
    return printStatus(session, plan, flags);
  },
  exec,
  run: async (...args) => (await import('../lab/run.ts')).runLabScenario(...args),
  'serve-leases': async (session, [onExit], flags) => {
    const { serveLeases } = await import('../../lab/machines/scenario/lease-server.ts');
    const plan = requireLab(session, flags);
    const ended = new AbortController();
    // This process lives as long as a temporary lab, which therefore needs no `serve-disks`.
    if (onExit === 'remove') void monitorSpace(plan, session.clock, ended.signal);
    await serveLeases(plan, onExit === 'remove', session.clock, session.io.signal).finally(() =>
      ended.abort(),
    );
  },
  'serve-disks': (session, _names, flags) =>
    monitorSpace(requireLab(session, flags), session.clock, session.io.signal),
  'serve-nats': async ({ clock, io }, _names, flags) => {
    if (flags.directory === undefined) throw new UsageError('flag needs an argument: --directory', 'lab');
    await serveNats(flags.directory, clock, io.signal);
    // On failure the supervisor restarts both this process and the server.
    return io.signal.aborted ? 0 : 1;
  },
};

/** The subcommands that users can run. The `serve-` ones are internal. */
const PUBLIC_VERBS = Object.keys(VERBS).filter((word) => !word.startsWith('serve-'));

export const command: CommandDefinition<LabFlags> = {
  declare: declareLab,
  errorExitCode: ([word]) => (word === 'run' ? ERROR_EXIT_CODE : 1),
  async run(session, [word, ...names], flags) {
    const verb = VERBS[word ?? ''];
    if (!verb) {
      const problem = word === undefined ? 'a command is required' : `unknown command "${word}"`;
      throw new UsageError(`${problem}: use one of ${PUBLIC_VERBS.join(', ')}`, 'lab', { verb: word });
    }
    if (word !== 'run') parseOutputFormat(flags.output, ['json']);
    return (await verb(session, names, flags)) ?? 0;
  },
};

async function up(session: Session, names: string[], flags: LabFlags): Promise<void> {
  if (names.length > 0) throw new UsageError(`unexpected arguments: ${names.join(' ')}`, 'lab');
  const images = parseLabImages(flags);
  await checkImages(images);
  const requested = parseLabTopology(session, flags);
  const existing = readLab(requested.directory);
  if (existing) {
    requireCompleteLab(existing);
    checkSameTopology(existing, requested, flags);
    if (requested.profile) checkProfile(existing, requested.profile);
    await (await import('../../lab/machines/image-updates.ts')).updateImages(existing, images, session.clock);
    session.print(`lab "${existing.name}" is already up: ${existing.directory}`);
    return printStatus(session, existing, flags);
  }
  const tools = toolsOf(session);
  const plan = await createLab(requested, session.clock);
  try {
    await startLab(plan, images, tools);
    startSpaceMonitor(plan);
  } catch (error) {
    // Remove a lab that failed to start.
    await removeLab({ ...plan, clock: session.clock });
    throw error;
  }
  if (flags.output === undefined) {
    session.print(`lab "${plan.name}" is up: ${plan.directory}`);
  }
  await printStatus(session, plan, flags);
  if (flags.output === undefined) for (const line of nextStepLines(session, plan)) session.print(line);
}

async function down(session: Session, _names: string[], flags: LabFlags): Promise<void> {
  requireRoot();
  const location = locateLab(session, flags);
  const plan = readLab(location.directory);
  const { name, directory } = plan ?? location;
  const step = new Progress(session.io.stderr, session.clock).step('removing the lab');
  try {
    const existed = await removeLab({ name, directory, clock: session.clock });
    session.print(`lab "${name}" is ${existed ? 'down' : 'not up'}`);
  } finally {
    step.done();
  }
}

/** Runs a command on a lab machine, with the standard streams of this process. */
async function exec(session: Session, words: string[], flags: LabFlags): Promise<number> {
  const plan = requireLab(session, flags);
  requireRoot();
  const [name = '', ...command] = words;
  const [machine] = requireLabMachines(plan, [name], 'exec');
  if (command.length === 0) throw new UsageError('lab exec needs a command after --', 'lab');
  const enterCommand = enterMachineCommand(labPaths(plan.directory).machine(machine!.name));
  if (!enterCommand) throw new TroupeError('SETUP', `machine ${name} is off`);
  const [program, ...more] = [...enterCommand, ...command];
  // Machines share the computer's files, so a `troupe down` there would erase the user's own cluster. /run is private.
  const env = {
    ...process.env,
    XDG_STATE_HOME: '/run',
    ...(machine!.isMember && memberEnvironment(plan, name)),
  };
  const child = spawn(program!, more, { env, stdio: 'inherit' });
  return new Promise((resolve) => {
    child.once('error', () => resolve(127));
    child.once('exit', (code, signal) => resolve(signal ? 128 : (code ?? 0)));
  });
}

function directoryOf(plan: LabPlan, { name }: MachinePlan): string {
  return labPaths(plan.directory).machine(name);
}

type MachineOperation = (
  plan: LabPlan,
  names: string[],
  flags: LabFlags,
  tools: LabTools,
  session: Session,
) => Promise<void>;

/** Builds a subcommand that applies an operation to the named machines and then prints the lab's status. */
function onMachines(word: string, operation: MachineOperation): Verb {
  return async (session, names, flags) => {
    const plan = requireLab(session, flags);
    requireLabMachines(plan, names, word);
    requireRoot();
    requireCompleteLab(plan);
    await operation(plan, names, flags, toolsOf(session), session);
    return printStatus(session, plan, flags);
  };
}

function printStatus({ io }: Session, plan: LabPlan, flags: LabFlags): void {
  const machines = machineStates(plan);
  const { name, cluster, directory, segments } = plan;
  const { context } = labPaths(directory);
  if (flags.output === 'json') {
    io.stdout.write(documentText({ name, cluster, directory, context, segments, machines }, 'json'));
  } else io.stdout.write(`${labTable(machines)}\n`);
}

function toolsOf({ io, clock }: Session): LabTools {
  return { clock, progress: new Progress(io.stderr, clock), signal: io.signal };
}

function nextStepLines({ io }: Session, plan: LabPlan): string[] {
  const command = commandName(process.argv, process.cwd());
  const { context } = labPaths(plan.directory);
  const isDefaultDirectory = plan.directory === defaultStateDirectory(plan.name, io.env);
  const name = plan.name === 'lab' ? '' : ` --name ${plan.name}`;
  const lab = isDefaultDirectory ? name : `${name} --directory ${plan.directory}`;
  const where =
    isDefaultDirectory && plan.cluster === plan.name
      ? `--cluster ${plan.cluster}`
      : `--context-file ${context}`;
  return [
    'Next:',
    `  ${command} ${where} create deployment web --image=nginx`,
    `  ${command} ${where} get pods -o wide`,
    `  ${command} lab cut n1${lab}`,
    `  ${command} lab down${lab}`,
  ];
}
