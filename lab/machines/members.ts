// The members of a lab. They are created with the commands that a user runs: `troupe up`, `troupe member invite` and
// `troupe up --join`.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import type { Step } from '../../daemon/reporting.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { programPath, roleArguments, SUPERVISE } from '../../daemon/supervision/roles.ts';
import { KEEP_STOPPED } from '../../daemon/supervision/watchdog.ts';
import { INJECTED_KILLS } from '../../drivers/runtime/injected-kills.ts';
import type { Clock } from '../../messaging/ports.ts';
import { retry } from '../../messaging/retry.ts';
import { systemPath } from '../../messaging/system/processes.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { installClock } from './clock.ts';
import { stateDirectoryOf } from './machine-state.ts';
import { type LabPlan, labPaths, type MachinePlan, membersOf, NATS_PORT, registryUrl } from './plan.ts';
import { enterMachineCommand } from './power.ts';

/** For each member's start, and then for the replicas. */
const WAIT_SECONDS = 300;
const POLL_MS = 1_000;

/**
 * Runs the supervisor at boot if the machine has the plan $1, with its log in $2. It is never restarted, because
 * `troupe stop` and `troupe down` cannot stop the unit.
 */
const BOOT = `plan=$1 log=$2
shift 2
if [ -e "$plan" ]; then "$@" 2>> "$log"; fi
exec sleep infinity`;

interface WaitOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** The variables from which a member's processes get the machine's clock and the lab's nats-server, and stay paused. */
export function memberEnvironment(plan: LabPlan, name: string): Record<string, string> {
  const flags = installClock(labPaths(plan.directory).machine(name));
  return {
    NODE_OPTIONS: flags.map((flag) => JSON.stringify(flag)).join(' '),
    [KEEP_STOPPED]: '1',
    [INJECTED_KILLS]: labPaths(plan.directory).kills(name),
    ...(plan.natsServer && { NATS_SERVER: plan.natsServer }),
  };
}

export function memberUnit(plan: LabPlan, name: string): string[] {
  const paths = statePaths(stateDirectoryOf(labPaths(plan.directory).machine(name)));
  const variables = Object.entries(memberEnvironment(plan, name)).map((pair) => pair.join('='));
  const supervisor = [process.execPath, ...roleArguments('up', paths.directory, [SUPERVISE])];
  return [...variables, 'sh', '-c', BOOT, 'sh', paths.plan, paths.log('up'), ...supervisor];
}

/** Forms the cluster on machines that are on, and resolves when all members are healthy. Errors: `SETUP`. */
export async function formCluster(plan: LabPlan, { clock, signal }: WaitOptions, step: Step): Promise<void> {
  const [first, ...others] = membersOf(plan) as [MachinePlan, ...MachinePlan[]];
  const onFirst = (...args: string[]) => runTroupe(plan, first, args, signal);
  step.update(`starting member ${first.name}`);
  await onFirst(...upArguments(plan, first), '--cluster', plan.cluster, ...(plan.hostArgs ?? []));
  if (others.length === 0) return;
  const invitation = await onFirst('member', 'invite', '--uses', String(others.length));
  const token = /TROUPE_TOKEN=(\S+)/.exec(invitation)![1]!;
  for (const member of others) {
    step.update(`joining member ${member.name}`);
    await runTroupe(plan, member, [...upArguments(plan, member), '--join'], signal, token);
  }
  step.update('waiting for the members to be healthy');
  await retry({ clock, delayMs: POLL_MS, withinMs: WAIT_SECONDS * 1_000 }, signal, () =>
    onFirst('member', 'list'),
  );
}

export function upArguments(plan: LabPlan, { address }: MachinePlan): string[] {
  const addresses = ['--listen', `${address}:${NATS_PORT}`, '--api-listen', address];
  return [
    'up',
    '--detach',
    '--wait',
    `${WAIT_SECONDS}s`,
    '--registry-mirror',
    registryUrl(plan),
    ...addresses,
  ];
}

/** Resolves to the command's standard output. */
export async function runTroupe(
  plan: LabPlan,
  { name }: MachinePlan,
  args: readonly string[],
  signal: AbortSignal,
  token?: string,
): Promise<string> {
  const directory = labPaths(plan.directory).machine(name);
  const [program, ...enter] = enterMachineCommand(directory) ?? [];
  if (!program) throw new TroupeError('SETUP', `machine ${name} is off`);
  const env = { PATH: systemPath(), HOME: '/root', TROUPE_TOKEN: token, ...memberEnvironment(plan, name) };
  const command = [
    ...enter,
    process.execPath,
    programPath(),
    ...args,
    '--directory',
    stateDirectoryOf(directory),
  ];
  const child = spawn(program, command, { env, signal, stdio: ['ignore', 'pipe', 'pipe'] });
  const ended = Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')]);
  const [output, errors] = await ended.catch((error: unknown) => {
    throw signal.aborted ? new TroupeError('TIMEOUT', 'interrupted') : error;
  });
  if (child.exitCode === 0) return output;
  throw new TroupeError('SETUP', `the command "${args[0]}" failed on ${name}:\n${output}${errors}`.trim());
}
