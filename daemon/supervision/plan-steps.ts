// Compares two plans, and decides which parts of a running computer start, stop, restart or reload their settings.
import type { Member } from '../../messaging/permissions.ts';
import { sameJson } from '../../schemas/json.ts';
import { type ClusterPlan, wantsSync } from '../state/state-directory.ts';

export type Part = 'nats-server' | 'host' | 'node' | 'backups';

export interface PlanStep {
  readonly part: Part;
  readonly action: 'start' | 'stop' | 'restart' | 'reload';
}

/** `host-live`: the host applies it while it runs. */
type Reader = Part | 'host-live';

const NONE: readonly Reader[] = [];
const SERVER: readonly Reader[] = ['nats-server'];
const HOST: readonly Reader[] = ['host'];
const HOST_LIVE: readonly Reader[] = ['host-live'];
const AGENT: readonly Reader[] = ['node'];
/** These decide the names and the context files. */
const ALL: readonly Reader[] = ['nats-server', 'host', 'node'];

/** The parts that read each field. */
const READERS: Readonly<Record<keyof ClusterPlan, readonly Reader[]>> = {
  ...{ cluster: ALL, node: ALL, joined: ALL, privateServer: ALL, servers: ALL, listen: ALL, apiOnly: ALL },
  ...{ leafnodePort: SERVER, websocketListen: SERVER, syncAlways: SERVER },
  ...{ apiListen: HOST_LIVE, tlsSans: HOST_LIVE, audit: HOST_LIVE },
  ...{ natsSigner: HOST, replicas: HOST, liveness: HOST, historyRetention: HOST, factRetention: HOST },
  ...{ services: NONE, loadBalancerPool: HOST, clusterLimits: HOST },
  ...{ runtime: AGENT, criSocket: AGENT, bridge: AGENT, cgroupRoot: AGENT, volumeDirectory: AGENT },
  ...{ nodeIp: AGENT, nodeLabels: AGENT, nodeTaints: NONE, secretsOnDisk: AGENT, metricsPort: AGENT },
  ...{ capacity: AGENT, maxPods: AGENT, limits: AGENT, evictionHard: AGENT, reserved: AGENT },
  ...{ registryMirrors: AGENT, registriesFile: AGENT, sandboxImage: AGENT, containerdConfig: AGENT },
  ...{ imageThresholds: AGENT, proxy: AGENT, disableForwardChain: AGENT, disableNetworkPolicy: AGENT },
  nodeFileTimes: AGENT,
  backups: ['backups'],
  ...{ flags: NONE, location: NONE, container: NONE, embedded: NONE },
};

/**
 * Returns the members that run on this computer: a host and a node on the first computer, otherwise the joined role.
 */
export function localMembers({ node, joined, apiOnly }: ClusterPlan): readonly Member[] {
  if (joined) return [joined];
  const host = { role: 'host', name: `${node}-host` } as const;
  return apiOnly ? [host] : [host, { role: 'node', name: node }];
}

function partsOf(plan: ClusterPlan): Part[] {
  // An interval without a schedule is 0.
  const hasBackups = plan.backups ?? (plan.privateServer && plan.flags?.backupInterval === undefined);
  return [
    ...(plan.privateServer ? ['nats-server' as const] : []),
    ...localMembers(plan).map(({ role }) => role as Part),
    ...(hasBackups ? ['backups' as const] : []),
  ];
}

function settingsOf(plan: ClusterPlan, reader: Reader): unknown[] {
  // An earlier release may have written the same settings in another way.
  const read = { ...plan, syncAlways: wantsSync(plan), registryMirrors: { ...plan.registryMirrors } };
  const fields = Object.keys(READERS) as (keyof ClusterPlan)[];
  return fields.filter((field) => READERS[field].includes(reader)).map((field) => read[field]);
}

export function planSteps(before: ClusterPlan, after: ClusterPlan): PlanStep[] {
  const differs = (reader: Reader) => !sameJson(settingsOf(before, reader), settingsOf(after, reader));
  const actionOf = (part: Part): PlanStep['action'] | undefined => {
    const [ran, runs] = [partsOf(before).includes(part), partsOf(after).includes(part)];
    if (!ran || !runs) return ran ? 'stop' : runs ? 'start' : undefined;
    if (differs(part)) return part === 'backups' ? 'reload' : 'restart';
    return part === 'host' && differs('host-live') ? 'reload' : undefined;
  };
  return (['nats-server', 'host', 'node', 'backups'] as const).flatMap((part) => {
    const action = actionOf(part);
    return action ? [{ part, action }] : [];
  });
}

export const PART_NAMES: Readonly<Record<Part, string>> = {
  'nats-server': 'nats-server',
  host: 'the host',
  node: 'the agent',
  backups: 'the backup schedule',
};

const VERBS = { start: 'starting', stop: 'stopping', restart: 'restarting', reload: 'updating' };

export function describeStep({ part, action }: PlanStep): string {
  return `${VERBS[action]} ${PART_NAMES[part]}${action === 'reload' ? ', without a restart' : ''}`;
}
