// The flags that a joining member or host takes from the cluster, so that its hosts behave alike.
import { mkdirSync } from 'node:fs';
import { format, join, parse } from 'node:path';
import type { AuditPolicy } from '../../actors/access/audit/policy.ts';
import { bindAddress } from '../../drivers/network/in-docker.ts';
import { hostPort, isLoopback } from '../../messaging/nats-server/configuration.ts';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import { isPortFree } from '../../messaging/nats-server/process.ts';
import type { ClusterPlan, StateDirectory } from '../state/state-directory.ts';
import { AUDIT_POLICY } from '../state/state-files.ts';

type Flags = NonNullable<ClusterPlan['flags']>;

const CONTROL_PLANE_FLAGS = [
  'nodeMonitorGracePeriod',
  'nodeEvictionRate',
  'maxReplicas',
  'maxClusterPods',
  'terminatedPodGcThreshold',
];

/** The flags of `troupe up` that configure the whole cluster. A joining member cannot have other values. */
export const CLUSTER_FLAGS = [
  ...CONTROL_PLANE_FLAGS,
  ...['historyRetention', 'historyMaxBytes', 'factRetention'],
  ...['clusterCidr', 'serviceClusterIpRange', 'serviceNodePortRange', 'loadBalancerPool'],
];

/** The flags that each host applies by itself. The cluster stores the effect of the other `CLUSTER_FLAGS`. */
export const HOST_FLAGS = [
  ...CONTROL_PLANE_FLAGS,
  ...['auditLogPath', 'auditLogMaxsize', 'auditLogMaxbackup', 'auditNats'],
];

/** The flags whose values a joining member inherits, unless it has its own. */
export const MEMBER_FLAGS = [
  ...new Set([...CLUSTER_FLAGS, ...HOST_FLAGS]),
  ...['backupInterval', 'backupRetention', 'backupDirectory', 'backupKeys', 'backupRepositoryConfig'],
];

/** A joining member serves these at its own address. */
export const LISTENER_FLAGS = ['apiListen', 'websocketListen', 'leafnodePort'] as const;

const API_PORT = 6443;

interface Listener {
  /** Set only for loopback, which a joining member must not expose. */
  readonly address?: string;
  readonly port: number;
}

export interface InheritedSettings {
  /** As they were typed. */
  readonly flags: Flags;
  /** The content of `--audit-policy-file`. */
  readonly auditPolicy?: AuditPolicy;
  readonly listeners?: Partial<Record<(typeof LISTENER_FLAGS)[number], Listener>>;
}

function settingsOf({ flags = {}, audit }: ClusterPlan, names: readonly string[]): InheritedSettings {
  return {
    flags: Object.fromEntries(Object.entries(flags).filter(([name]) => names.includes(name))),
    auditPolicy: audit?.policy,
  };
}

export const settingsForHost = (plan: ClusterPlan): InheritedSettings => settingsOf(plan, HOST_FLAGS);

export function settingsForMember(plan: ClusterPlan): InheritedSettings {
  const { flags, auditPolicy } = settingsOf(plan, MEMBER_FLAGS);
  const listenerOf = (given: ClusterPlan['apiListen']): Listener | undefined => {
    if (!given) return undefined;
    const { address, port = API_PORT } = given;
    return isLoopback(address) && address !== plan.listen?.address ? { address, port } : { port };
  };
  return {
    flags: plan.backups && !plan.backups.streams ? { ...flags, backupStreams: false } : flags,
    auditPolicy,
    listeners: {
      apiListen: listenerOf(plan.apiListen),
      websocketListen: listenerOf(plan.websocketListen),
      leafnodePort: plan.leafnodePort === undefined ? undefined : { port: plan.leafnodePort },
    },
  };
}

/** Saves the audit policy in the state directory, and resolves to the flags with its path. */
export async function adoptSettings(
  paths: StateDirectory,
  { flags, auditPolicy }: InheritedSettings,
): Promise<Flags> {
  if (!auditPolicy) return flags;
  const auditPolicyFile = join(paths.directory, AUDIT_POLICY);
  mkdirSync(paths.nats, { recursive: true, mode: 0o700 });
  await writeDurably(auditPolicyFile, `${JSON.stringify(auditPolicy, null, 2)}\n`);
  return { ...flags, auditPolicyFile };
}

/** A host can share its computer with another, and two processes must not rotate one file. */
export async function adoptHostSettings(
  paths: StateDirectory,
  host: string,
  settings: InheritedSettings,
): Promise<Flags> {
  const flags = await adoptSettings(paths, settings);
  if (typeof flags.auditLogPath !== 'string') return flags;
  const { dir, name, ext } = parse(flags.auditLogPath);
  return { ...flags, auditLogPath: format({ dir, name: `${name}-${host}`, ext }) };
}

/** The flags of the listeners that `own` lacks, for a member at this address. A taken port does not fail the join. */
export async function listenerFlags(
  { listeners = {} }: InheritedSettings,
  memberAddress: string,
  own: object,
  onTaken: (name: string, where: string) => void,
): Promise<Flags> {
  const flags: Record<string, string> = {};
  for (const name of LISTENER_FLAGS) {
    if (!listeners[name] || name in own) continue;
    const { address = memberAddress, port } = listeners[name];
    if (!(await isPortFree(bindAddress() ?? address, port))) onTaken(name, hostPort(address, port));
    else flags[name] = name === 'leafnodePort' ? String(port) : hostPort(address, port);
  }
  return flags;
}
