// Parses the arguments and flags of `troupe lab`, and validates them against the target lab. Read-only.
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { defaultStateDirectory } from '../../daemon/context.ts';
import { MAX_MEMBERS } from '../../daemon/members/list.ts';
import { findServer } from '../../daemon/nats-server/index.ts';
import { labRemovalHint } from '../../lab/machines/completeness.ts';
import { LAB_IMAGES, type LabImage } from '../../lab/machines/images.ts';
import { readLab } from '../../lab/machines/lab.ts';
import {
  LAB_NAME,
  type LabCapacity,
  type LabPlan,
  type LabPlanOptions,
  MAX_LAB_HOSTS,
  MAX_LAB_NODES,
  type MachinePlan,
  type MachineRole,
  membersOf,
} from '../../lab/machines/plan.ts';
import { PROCESSES, type ProcessName, processNames } from '../../lab/machines/processes.ts';
import type { LinkImpairment } from '../../lab/machines/relay.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { bytesOf, cpuMillis, parseQuantity } from '../../schemas/quantity.ts';
import { UsageError } from '../errors.ts';
import { parseDuration } from '../print/time.ts';
import type { Session } from '../session.ts';
import { profileFlag } from '../sim/flags.ts';
import { type LivenessFlags, parseLivenessFlags } from '../up/liveness-flags.ts';
import {
  parseLoadBalancerPool,
  parseServiceRangeFlags,
  type ServiceFlags,
  serviceArguments,
} from '../up/service-flags.ts';

export interface LabFlags extends LivenessFlags, ServiceFlags {
  readonly name?: string;
  readonly directory?: string;
  readonly nodes?: string;
  readonly members?: string;
  readonly hosts?: string;
  readonly nats?: string;
  readonly segments?: string;
  readonly shared?: boolean;
  readonly leaf?: string[];
  readonly image?: string[];
  readonly from?: string[];
  readonly oneWay?: string;
  readonly delay?: string;
  readonly loss?: string;
  readonly process?: string[];
  readonly offset?: string;
  readonly full?: boolean;
  readonly cpu?: string;
  readonly memory?: string;
  readonly profile?: string;
  readonly output?: string;
}

/** The flags that set a count in the lab's topology. */
type CountFlag = 'nodes' | 'members' | 'hosts' | 'nats' | 'segments';

/** `troupe up` decides where a member's processes run, and what capacity its node reports. */
const NOT_WITH_MEMBERS = ['hosts', 'nats', 'segments', 'shared', 'leaf', 'cpu', 'memory'] as const;
const MAX_SEGMENTS = 8;
const MAX_DELAY_MS = 10_000;
const DEFAULT_NAME = 'lab';

export interface LabLocation {
  readonly name: string;
  readonly directory: string;
}

export function locateLab({ io }: { readonly io: Pick<Session['io'], 'env'> }, flags: LabFlags): LabLocation {
  const name = flags.name ?? DEFAULT_NAME;
  if (!LAB_NAME.test(name)) {
    throw new UsageError(
      `invalid --name "${name}": use up to 20 characters from a-z, 0-9 and '-', starting with a letter`,
      'lab',
    );
  }
  return { name, directory: resolve(flags.directory ?? defaultStateDirectory(name, io.env)) };
}

/** Reads the plan of the lab that the command targets. Errors: `SETUP` if there is no such lab. */
export function requireLab(session: Session, flags: LabFlags): LabPlan {
  const { name, directory } = locateLab(session, flags);
  const plan = readLab(directory);
  if (plan) return plan;
  throw new TroupeError('SETUP', `there is no lab "${name}" in ${directory} - is it up? (troupe lab up)`);
}

/**
 * Parses the requested topology. Errors: a UsageError; `SETUP` if NATS_SERVER is not an executable.
 */
export function parseLabTopology(
  session: Session,
  flags: LabFlags,
): Omit<LabPlanOptions, 'isRouted' | 'systemCapacity'> {
  const { name, directory } = locateLab(session, flags);
  const members = parseMembers(flags);
  const nodes = parseCountFlag('nodes', flags.nodes, members || 3, MAX_LAB_NODES);
  if (nodes < members)
    throw new UsageError(`--nodes includes the members, so it must be at least ${members}`, 'lab');
  return {
    name,
    directory,
    cluster: session.globals.cluster ?? name,
    nodes,
    members,
    leaves: parseLeaves(flags, nodes),
    hosts: parseCountFlag('hosts', flags.hosts, 1, MAX_LAB_HOSTS),
    nats: parseNatsCount(flags.nats),
    segments: parseCountFlag('segments', flags.segments, 1, MAX_SEGMENTS),
    isShared: flags.shared ?? false,
    capacityOverride: parseCapacity(flags),
    hostArgs: hostArguments(flags),
    profile: profileFlag(flags),
    natsServer: session.io.env.NATS_SERVER && findServer(session.io.env),
  };
}

function parseMembers(flags: LabFlags): number {
  const members = parseCountFlag('members', flags.members, 0, MAX_MEMBERS);
  const other = NOT_WITH_MEMBERS.find((flag) => flags[flag] !== undefined);
  if (members > 0 && other) throw new UsageError(`--members cannot be combined with --${other}`, 'lab');
  if (members > 0 && flags.profile === 'kubernetes')
    throw new UsageError('--members cannot be combined with --profile kubernetes', 'lab');
  return members;
}

function parseLeaves({ leaf }: LabFlags, nodes: number): string[] | undefined {
  const leaves = leaf?.flatMap((text) => text.split(','));
  const unknown = leaves?.find((name) => !/^n[1-9]\d*$/.test(name) || Number(name.slice(1)) > nodes);
  if (unknown === undefined) return leaves;
  throw new UsageError(`invalid --leaf "${unknown}": use the name of a node, n1 to n${nodes}`, 'lab');
}

/** Checks that the counts set by flags match the running lab. Errors: `SETUP`. */
export function checkSameTopology(
  plan: LabPlan,
  requested: Pick<LabPlanOptions, CountFlag | 'leaves'>,
  flags: LabFlags,
): void {
  const roles = plan.machines.flatMap((machine) => machine.roles);
  const count = (role: MachineRole) => roles.filter((one) => one === role).length;
  const actual = {
    nodes: count('node'),
    members: membersOf(plan).length,
    hosts: count('host'),
    nats: count('nats'),
    segments: plan.segments.length,
  };
  for (const countFlag of Object.keys(actual) as CountFlag[]) {
    if (flags[countFlag] === undefined || requested[countFlag] === actual[countFlag]) continue;
    const word = countFlag === 'nats' ? 'nats-servers' : countFlag;
    const found = `lab "${plan.name}" has ${actual[countFlag]} ${word} and not ${requested[countFlag]}`;
    throw new TroupeError('SETUP', `${found}: ${labRemovalHint(plan)}, or choose another --name`);
  }
  const direct = requested.leaves?.find((name) => !plan.leaves?.includes(name));
  if (direct === undefined) return;
  const found = `${direct} of lab "${plan.name}" has no leaf node`;
  throw new TroupeError('SETUP', `${found}: ${labRemovalHint(plan)}, or choose another --name`);
}

/** Parses each node's capacity: `--cpu 500m --memory 2Gi`. */
function parseCapacity({ cpu, memory }: LabFlags): Partial<LabCapacity> {
  const capacity: { cpuMillis?: number; memoryBytes?: number } = {};
  if (cpu !== undefined) capacity.cpuMillis = parseAmount('cpu', cpu, cpuMillis);
  if (memory !== undefined) capacity.memoryBytes = parseAmount('memory', memory, bytesOf);
  return capacity;
}

function parseAmount(flag: string, text: string, read: (text: string) => number): number {
  const parsed = parseQuantity(text);
  const reason = parsed.ok ? 'must be greater than 0' : parsed.message;
  if (parsed.ok && read(text) > 0) return read(text);
  throw new UsageError(`invalid argument "${text}" for "--${flag}" flag: ${reason}`, 'lab');
}

/** Returns the flags that are passed on to each `troupe host`. */
function hostArguments(flags: LabFlags): string[] {
  // Validate here, so that an error reaches the user instead of a machine's log.
  parseLivenessFlags(flags, 'lab');
  parseServiceRangeFlags(flags, 'lab');
  parseLoadBalancerPool(flags, 'lab');
  const { nodeMonitorGracePeriod: period, nodeEvictionRate: rate } = flags;
  const args = serviceArguments(flags);
  if (period !== undefined) args.push('--node-monitor-grace-period', period);
  if (rate !== undefined) args.push('--node-eviction-rate', rate);
  return args;
}

/** Parses `--process agent,host --process nats`. Undefined means the whole machine. */
export function parseProcessNames({ process }: LabFlags): ProcessName[] | undefined {
  return process
    ?.flatMap((text) => text.split(','))
    .map((name) => {
      const known = PROCESSES.find((one) => one === name);
      if (known) return known;
      throw new UsageError(`invalid --process "${name}": use one of ${PROCESSES.join(', ')}`, 'lab');
    });
}

/** Checks that every machine runs all of the named processes. */
export function checkRunsProcesses(machines: readonly MachinePlan[], names: readonly ProcessName[]): void {
  for (const machine of machines) {
    const absent = names.find((name) => !processNames(machine).includes(name));
    if (absent)
      throw new UsageError(`${machine.name} runs no ${absent}: it runs ${machine.roles.join(', ')}`);
  }
}

/** Parses a clock offset: `10m` is ahead and `-10m` is behind. */
export function parseClockOffset({ offset }: LabFlags): number {
  if (offset === undefined) throw new UsageError('lab clock needs --offset', 'lab');
  const [, sign, text] = /^([+-]?)(.*)$/.exec(offset)!;
  const ms = parseDuration(text!);
  if (ms !== undefined) return sign === '-' ? -ms : ms;
  throw new UsageError(`invalid argument "${offset}" for "--offset" flag: must be a duration`, 'lab');
}

/** Looks up machines by name, in the order given. */
export function findLabMachines(plan: LabPlan, names: readonly string[]): MachinePlan[] {
  return names.map((name) => {
    const machine = plan.machines.find((one) => one.name === name);
    if (machine) return machine;
    const all = plan.machines.map((one) => one.name).join(', ');
    throw new UsageError(`machines "${name}" not found in lab "${plan.name}": it has ${all}`);
  });
}

/** Like `findLabMachines`, but requires at least one name. */
export function requireLabMachines(plan: LabPlan, names: readonly string[], word: string): MachinePlan[] {
  if (names.length === 0) throw new UsageError(`lab ${word} needs at least one machine`, 'lab');
  return findLabMachines(plan, names);
}

/** Parses `--from n2,n3 --from n4`. */
export function parseFromFlag(flags: LabFlags): string[] {
  return (flags.from ?? []).flatMap((text) => text.split(',')).filter((name) => name !== '');
}

export function parseOneWay({ oneWay }: LabFlags): 'in' | 'out' | undefined {
  if (oneWay === undefined || oneWay === 'in' || oneWay === 'out') return oneWay;
  throw new UsageError(
    `invalid --one-way "${oneWay}": use in (incoming traffic) or out (outgoing traffic)`,
    'lab',
  );
}

/** Parses `--delay 50 --loss 2`. At least one of the two is required. */
export function parseSlowFlags({ delay, loss }: LabFlags): LinkImpairment {
  if (delay === undefined && loss === undefined)
    throw new UsageError('lab slow needs --delay or --loss', 'lab');
  const delayMs = parseInRange('delay', delay, MAX_DELAY_MS);
  return { delayMs, lossPercent: parseInRange('loss', loss, 100) };
}

function parseInRange(flag: string, text: string | undefined, max: number): number {
  if (text === undefined) return 0;
  if (/^\d+(\.\d+)?$/.test(text) && Number(text) <= max) return Number(text);
  throw new UsageError(`invalid argument "${text}" for "--${flag}" flag: must be in range [0-${max}]`, 'lab');
}

export function parseLabImages({ image }: LabFlags): LabImage[] {
  const requested = image ?? [...LAB_IMAGES];
  return requested.map((name) => {
    if (LAB_IMAGES.some((one) => one === name) || existsSync(name)) return name;
    throw new UsageError(
      `invalid --image "${name}": use one of ${LAB_IMAGES.join(', ')}, or the path of an image archive`,
      'lab',
    );
  });
}

export function parseCountFlag(
  flag: string,
  text: string | undefined,
  fallback: number,
  max: number,
): number {
  if (text === undefined) return fallback;
  const number = Number(text);
  if (/^\d+$/.test(text) && number >= 1 && number <= max) return number;
  throw new UsageError(`invalid argument "${text}" for "--${flag}" flag: must be in range [1-${max}]`, 'lab');
}

function parseNatsCount(text: string | undefined): number {
  if (text === undefined || text === '1') return 1;
  if (text === '3') return 3;
  throw new UsageError(`invalid argument "${text}" for "--nats" flag: must be 1 or 3`, 'lab');
}
