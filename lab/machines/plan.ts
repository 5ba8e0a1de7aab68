// The plan of a lab: its machines with their roles, names and addresses. It is computed before anything is created. All
// resource names contain the lab's name, so that several labs can share a system and cleanup can find their resources.
// All functions are pure.
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { TroupeError } from '../../schemas/errors.ts';
import type { ProfileName } from '../scenarios/scenario.ts';

/** A role that a machine runs. */
export type MachineRole = 'nats' | 'host' | 'node';

export interface MachinePlan {
  /** Such as `n1`, `h1` or `s1`. It is also the name of the machine's port on the switch. */
  readonly name: string;
  readonly roles: readonly MachineRole[];
  /** The index of the network segment that the machine is connected to. */
  readonly segment: number;
  readonly address: string;
  /** Set if `troupe up` runs all three roles, under one supervisor. */
  readonly isMember?: true;
}

export interface LabPlan {
  readonly name: string;
  readonly cluster: string;
  readonly directory: string;
  /** The CIDR of each segment. A router connects the segments. */
  readonly segments: readonly string[];
  readonly machines: readonly MachinePlan[];
  /** The capacity that each node reports. Default: that of the whole system. */
  readonly capacity?: LabCapacity;
  /** Extra flags for the hosts, which set the node liveness timeouts. */
  readonly hostArgs?: readonly string[];
  /** The path of the nats-server binary. Default: the system's. */
  readonly natsServer?: string;
  /** The nodes that reach the cluster through a leaf node on their own machine. */
  readonly leaves?: readonly string[];
  /** Absent for a lab with members, and one that 0.11 created. Those have the profile `troupe`. */
  readonly profile?: ProfileName;
}

export interface LabCapacity {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
}

export interface LabPlanOptions {
  readonly name: string;
  readonly cluster: string;
  readonly directory: string;
  readonly nodes: number;
  readonly hosts: number;
  readonly nats: number;
  readonly segments: number;
  /** How many of the nodes are members. With members, `hosts`, `nats` and the capacities do not apply. */
  readonly members?: number;
  /** Runs hosts and nats-servers on the nodes' machines instead of on separate machines. */
  readonly isShared: boolean;
  /** The system's capacity, which is divided among the nodes. */
  readonly systemCapacity: LabCapacity;
  /** Overrides the capacity that each node reports. */
  readonly capacityOverride?: Partial<LabCapacity>;
  /** Extra flags for the hosts. */
  readonly hostArgs?: readonly string[];
  readonly natsServer?: string;
  readonly leaves?: readonly string[];
  /** Default: `kubernetes`. It does not apply with members. */
  readonly profile?: ProfileName;
  /** Whether the system already has a route to a range. The lab avoids such ranges. */
  readonly isRouted: (cidr: string) => boolean;
}

/** Limited by the addresses that a segment reserves for each role. */
export const MAX_LAB_NODES = 50;
export const MAX_LAB_HOSTS = 20;
/** Network namespace names contain the lab's name, and an interface name contains its hash. */
export const LAB_NAME = /^[a-z][a-z0-9-]{0,19}$/;
export const NATS_PORT = 4222;
export const ROUTE_PORT = 6222;
export const LEAFNODE_PORT = 7422;
export const REGISTRY_PORT = 5000;
/** The switch, which also routes between segments and runs the image registry. */
export const SWITCH = 'sw';
const MEBIBYTE = 2 ** 20;
const FIRST_SEGMENT = 77;
const FIRST_ADDRESS = { node: 11, host: 61, nats: 81 } as const;
const NAME_PREFIX = { node: 'n', host: 'h', nats: 's' } as const;

/** Errors: `SETUP` if the system has routes for every range that a lab could use. */
export function labPlan(options: LabPlanOptions): LabPlan {
  const { name, cluster, directory } = options;
  const segments = segmentsFor(options);
  const machines: MachinePlan[] = [];
  const add = (machineRole: MachineRole, count: number) => {
    for (let index = 1; index <= count; index += 1) {
      const sharedMachine = options.isShared ? machines.find((one) => one.name === `n${index}`) : undefined;
      if (sharedMachine)
        machines[machines.indexOf(sharedMachine)] = {
          ...sharedMachine,
          roles: [machineRole, ...sharedMachine.roles],
        };
      else
        machines.push(
          machineOf(machineRole, index, machineRole === 'node' ? segments : segments.slice(0, 1)),
        );
    }
  };
  add('node', options.nodes);
  const { hostArgs, natsServer, leaves, members, profile = 'kubernetes' } = options;
  if (members) {
    const withMembers = machines.map((machine, index) => (index < members ? asMember(machine) : machine));
    return { name, cluster, directory, segments, machines: withMembers, hostArgs, natsServer };
  }
  add('host', options.hosts);
  add('nats', options.nats);
  const capacity = capacityOf(options);
  return { name, cluster, directory, segments, machines, capacity, hostArgs, natsServer, leaves, profile };
}

function asMember(machine: MachinePlan): MachinePlan {
  return { ...machine, roles: ['nats', 'host', 'node'], isMember: true };
}

export function membersOf({ machines }: LabPlan): MachinePlan[] {
  return machines.filter(({ isMember }) => isMember);
}

/** Divides the system's CPU and memory evenly among the nodes. */
function capacityOf({ systemCapacity, capacityOverride, nodes }: LabPlanOptions): LabCapacity {
  const memoryBytes = Math.floor(systemCapacity.memoryBytes / nodes / MEBIBYTE) * MEBIBYTE;
  return { cpuMillis: Math.floor(systemCapacity.cpuMillis / nodes), memoryBytes, ...capacityOverride };
}

function machineOf(machineRole: MachineRole, index: number, segments: readonly string[]): MachinePlan {
  const segment = (index - 1) % segments.length;
  const address = addressIn(segments[segment]!, FIRST_ADDRESS[machineRole] + index - 1);
  return { name: `${NAME_PREFIX[machineRole]}${index}`, roles: [machineRole], segment, address };
}

function segmentsFor({ segments, isRouted }: LabPlanOptions): string[] {
  const found: string[] = [];
  for (let third = FIRST_SEGMENT; third < 256 && found.length < segments; third += 1) {
    const cidr = `192.168.${third}.0/24`;
    if (!isRouted(cidr)) found.push(cidr);
  }
  if (found.length === segments) return found;
  throw new TroupeError('SETUP', 'this machine has routes for all of 192.168.77.0 to 192.168.255.0');
}

/** `192.168.77.0/24`, 11 → `192.168.77.11` */
export function addressIn(segment: string, last: number): string {
  return segment.replace(/\.0\/24$/, `.${last}`);
}

/** The switch's address in a segment, which is the segment's gateway. */
export function gatewayOf(segment: string): string {
  return addressIn(segment, 1);
}

/** The address of the outer system in the lab's network, from which commands reach NATS. */
export function uplinkAddress({ segments }: Pick<LabPlan, 'segments'>): string {
  return addressIn(segments[0]!, 2);
}

export function registryUrl({ segments }: Pick<LabPlan, 'segments'>): string {
  return `http://${gatewayOf(segments[0]!)}:${REGISTRY_PORT}`;
}

/** The name of the host that runs on a machine. */
export function hostNameOf({ name, isMember }: MachinePlan): string {
  return isMember ? `${name}-host` : `h${name.replace(/^\D+/, '')}`;
}

/** The machine that initializes the cluster and creates its keys. */
export function firstHost({ machines }: LabPlan): MachinePlan {
  return machines.find(({ roles }) => roles.includes('host'))!;
}

export function namespaceOf(lab: string, machine: string): string {
  return `troupe-lab-${lab}-${machine}`;
}

/** Whether a network namespace belongs to the lab. */
export function isNamespaceOf(lab: string, namespace: string): boolean {
  const start = namespaceOf(lab, '');
  return namespace.startsWith(start) && /^[a-z]+\d*$/.test(namespace.slice(start.length));
}

/** The name of the lab whose switch uses this network namespace, or undefined. */
export function labOfSwitch(namespace: string): string | undefined {
  const [, lab] = /^troupe-lab-(.+)-sw$/.exec(namespace) ?? [];
  return lab !== undefined && LAB_NAME.test(lab) ? lab : undefined;
}

/** The name of the interface that connects the outer system to the lab. At most 15 bytes. */
export function uplinkName(lab: string): string {
  return `tlab${createHash('sha256').update(lab).digest('hex').slice(0, 9)}`;
}

/** Derives a MAC address from an IP address, so that rules can match frames by sender. */
export function macOf(address: string): string {
  const bytes = address.split('.').map((machineRole) => Number(machineRole).toString(16).padStart(2, '0'));
  return ['0a', '4c', ...bytes].join(':');
}

export function labPaths(directory: string) {
  return {
    plan: join(directory, 'lab.json'),
    /** A marker that exists from the end of a successful start until the lab is removed. */
    completeMarker: join(directory, 'whole'),
    faults: join(directory, 'faults.json'),
    context: join(directory, 'context.json'),
    machine: (name: string) => join(directory, name),
    /** The token with which a host or node joins when its machine first starts. */
    token: (name: string, role: 'host' | 'node') => join(directory, name, `join-${role}.token`),
    units: (name: string) => join(directory, name, 'units'),
    /** Has an empty file for each container that the lab has killed, named by its ID. */
    kills: (name: string) => join(directory, name, 'kills'),
    logs: (name: string) => join(directory, name, 'logs'),
  };
}
