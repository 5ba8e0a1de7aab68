// A cluster's state directory on this computer: the paths of its files, and the plan that records how `up` started it.
// The plan lets `down` clean up even after every process has exited. This module only reads and writes files.

import { chmodSync, existsSync, mkdirSync, readFileSync, statSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { LivenessLimits } from '../../actors/node/liveness.ts';
import type { Retention } from '../../actors/runtime/index.ts';
import type { ServiceRanges } from '../../actors/service/cluster-ranges.ts';
import type { NodeConfig } from '../../drivers/computer/node-config.ts';
import { bridgeName } from '../../drivers/network/cni.ts';
import { serverPaths, syncsEachWrite } from '../../messaging/nats-server/configuration.ts';
import { syncPath, writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import { currentPlan } from '../../migrations/state-directory/plan.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { AuditOptions } from '../audit/options.ts';
import { directoryId, storeDirectoryId } from './directory-id.ts';
import { ERASING_PLAN, stateFiles } from './state-files.ts';

/** containerd limits the path of its longest socket to 104 bytes. */
export const MAX_CONTAINERD_DIRECTORY_BYTES = 104 - '/node/containerd/containerd.sock.ttrpc'.length;
/** The limit without a private containerd. */
export const MAX_DIRECTORY_BYTES = 69;

/** Returns the paths in a state directory. The container runtime's files are below `node`. */
export function statePaths(directory: string) {
  const at = (name: string) => join(resolve(directory), name);
  return {
    directory: resolve(directory),
    context: at('context.json'),
    /** The context file of a process that has its own credential. */
    contextOf: (role: string) => at(`${role}-context.json`),
    /** The connection options of `troupe node join`. */
    connection: at('connection.json'),
    plan: at('up.json'),
    /** Exists while a new plan is on trial. */
    previousPlan: at('up.json.previous'),
    /** The socket on which the process takes requests. */
    control: (role: 'up' | 'host') => at(`${role}.sock`),
    /** The kubeconfig for the Kubernetes API that this computer's host serves. */
    kubeconfig: at('kubeconfig'),
    /** The API's port, which is reused after a restart. */
    apiPort: at('api.port'),
    /** The secret of the API's certificate authority, if the cluster has no signing keys. */
    apiKey: at('api.key'),
    /** The default location of scheduled backups. `troupe down` keeps it. */
    backups: at('backups'),
    nats: at('nats'),
    node: at('node'),
    /** The agent writes this file once it has registered with the cluster. */
    ready: at('node.ready'),
    log: (part: string) => at(`${part}.log`),
  };
}

export type StateDirectory = ReturnType<typeof statePaths>;

export interface BackupSchedule {
  readonly intervalMs: number;
  /** The number of backups to keep, and the number of intervals after which one expires. */
  readonly retention: number;
  /** An absolute path. Default: `backups` in the state directory. */
  readonly directory?: string;
  readonly keys: boolean;
  /** The absolute path of the file that names a repository, to which each backup is uploaded. */
  readonly repositoryConfig?: string;
  /** Backups include streams only if this is true. */
  readonly streams?: boolean;
}

/** The settings with which `up` started the cluster. Contains no secrets. */
export interface ClusterPlan extends NodeConfig {
  readonly cluster: string;
  readonly node: string;
  /** True if this computer runs a private nats-server from the state directory. */
  readonly privateServer: boolean;
  /** The private server's address, so that other computers can join. Default: loopback. */
  readonly listen?: { readonly address: string; readonly port?: number };
  /** The port on which the private server accepts leaf nodes. Default: it accepts none. */
  readonly leafnodePort?: number;
  /** The address on which the private server accepts WebSocket clients. Default: it accepts none. */
  readonly websocketListen?: { readonly address: string; readonly port: number };
  /** The address on which the Kubernetes API is exposed. Default: loopback. */
  readonly apiListen?: { readonly address: string; readonly port?: number };
  /** The DNS names and IP addresses that this computer's host adds to the API certificates of all hosts. */
  readonly tlsSans?: readonly string[];
  /** Remote NATS servers that trust this computer's keys. Absent for a private server or servers with passwords. */
  readonly servers?: {
    /** Server URLs, separated by commas. */
    readonly url: string;
    /** The servers' CA certificate, as PEM. */
    readonly ca: string;
  };
  /** On the user's own servers: the account for pods, and the absolute path of a signing key of it. */
  readonly natsSigner?: { readonly account: string; readonly keyFile: string };
  /** The role in which this computer joined a cluster. Absent on the computer that created the cluster. */
  readonly joined?: { readonly role: 'host' | 'node'; readonly name: string };
  // COMPAT(0.11.0): its supervisor configures nats-server from this field. Use `wantsSync`.
  readonly syncAlways?: boolean;
  /** JetStream replicas. Default: the existing count, or as many as the servers support. */
  readonly replicas?: number;
  readonly runtime: 'containerd' | 'simulated';
  /** When the files that the agent reads at its start were last written. An edit makes a new plan. */
  readonly nodeFileTimes?: readonly number[];
  /** Only the API is served: no node, controller or garbage collection runs. Fixed when the cluster is created. */
  readonly apiOnly?: true;
  /** When hosts consider a node unreachable. */
  readonly liveness?: Partial<LivenessLimits>;
  readonly historyRetention?: Retention;
  readonly backups?: BackupSchedule;
  readonly factRetention?: Retention | false;
  readonly audit?: AuditOptions;
  /** The ranges from which Service IPs and node ports are allocated. */
  readonly services?: Partial<ServiceRanges>;
  readonly loadBalancerPool?: string;
  readonly clusterLimits?: {
    readonly maxReplicas?: number;
    readonly maxPods?: number;
    readonly terminatedPodThreshold?: number;
  };
  /** Set if a program runs this cluster with `startCluster`. */
  readonly embedded?: true;
  /** The flags that the next start inherits, as typed. An embedded cluster has none. */
  readonly flags?: Readonly<Record<string, string | boolean | readonly string[]>>;
  /** With `--docker`: the container in which the flags were given. */
  readonly container?: string;
  /** The path of the directory when its real node last started. {@link writePlan} sets it. */
  readonly location?: string;
  /** The names of the pod network's bridge and of the pods' root control group. */
  readonly bridge: string;
  readonly cgroupRoot: string;
}

/** The part of a plan that comes from flags alone. */
export type PlanSettings = Omit<
  ClusterPlan,
  'cluster' | 'node' | 'privateServer' | 'servers' | 'joined' | 'syncAlways' | 'bridge' | 'cgroupRoot'
>;

/** Only `--no-sync-always` turns syncing off. */
export function wantsSync({ flags }: Pick<ClusterPlan, 'flags'>): boolean {
  return flags?.syncAlways !== false;
}

/** Whether the private nats-server of this directory syncs each write. Undefined if the cluster has none. */
export function privateServerSyncs(
  { nats }: StateDirectory,
  plan: ClusterPlan | undefined,
): boolean | undefined {
  return plan?.privateServer ? syncsEachWrite(serverPaths(nats)) : undefined;
}

/** True for a cluster that was started with `--server`. */
export function usesExternalServer({ privateServer, servers, joined }: ClusterPlan): boolean {
  return !privateServer && !servers && !joined;
}

/** Returns names that are unique to this directory, so that several clusters can run on one computer. */
export function nodeResourceNames(directory: string): Pick<ClusterPlan, 'bridge' | 'cgroupRoot'> {
  const bridge = bridgeName(join(resolve(directory), 'node', 'cni', directoryId(directory)));
  return { bridge, cgroupRoot: `/${bridge}` };
}

/** Creates the private state directory. Errors: `SETUP` if that fails, or if its path is too long for sockets. */
export function createStateDirectory(directory: string): StateDirectory {
  const paths = statePaths(directory);
  const bytes = Buffer.byteLength(paths.directory);
  if (bytes > MAX_DIRECTORY_BYTES) {
    const tooLong = bytes - MAX_CONTAINERD_DIRECTORY_BYTES;
    throw new TroupeError(
      'SETUP',
      `${paths.directory}: the path is too long for sockets by ${tooLong} bytes. Choose a shorter --directory.`,
    );
  }
  try {
    mkdirSync(paths.directory, { recursive: true, mode: 0o700 });
    restrictAccess(paths);
  } catch (cause) {
    const reason = (cause as Error).message;
    throw new TroupeError(
      'SETUP',
      `${paths.directory} cannot be used: ${reason}. Choose another --directory.`,
      {
        cause,
      },
    );
  }
  return paths;
}

/**
 * Sets mode 0700. A directory that also holds the user's files stays readable, and only Troupe's files in it are
 * private.
 */
function restrictAccess(paths: StateDirectory): void {
  const { uid, mode } = statSync(paths.directory);
  if (uid !== process.getuid?.()) throw new Error('it is owned by another user');
  if ((mode & 0o777) === 0o700) return;
  const isShared = stateFiles(paths.directory, readPlan(paths) ?? {}).unmanaged.some(
    (name) => name !== 'lost+found',
  );
  if (isShared && mode & 0o002) throw new Error('it holds other files and every user can write to it');
  chmodSync(paths.directory, isShared ? mode & 0o7755 : 0o700);
  for (const folder of [paths.nats, paths.node]) if (existsSync(folder)) chmodSync(folder, 0o700);
}

export function writePlan(paths: StateDirectory, plan: ClusterPlan): void {
  if (plan.runtime === 'containerd') storeDirectoryId(paths.directory);
  const runsHere = plan.runtime === 'containerd' && plan.bridge === nodeResourceNames(paths.directory).bridge;
  const located = runsHere ? { ...plan, location: paths.directory } : plan;
  writeDurablySync(paths.plan, `${JSON.stringify(located, null, 2)}\n`);
}

/** Returns undefined if nothing was started from this directory. Errors: `SETUP` if Troupe did not write the file. */
export function readPlan(paths: StateDirectory): ClusterPlan | undefined {
  let text: string;
  try {
    text = readFileSync(paths.plan, 'utf8');
  } catch {
    return undefined;
  }
  try {
    const plan = JSON.parse(text) as ClusterPlan;
    if (typeof plan.cluster === 'string' && typeof plan.bridge === 'string')
      return currentPlan(plan, paths.directory);
  } catch {
    // Reported below.
  }
  throw new TroupeError('SETUP', `${paths.plan} cannot be read; it was not written by troupe up`);
}

/**
 * Call it before the first file is erased, so that nothing starts from the rest. A member that has lost its member list
 * would create a second cluster with the keys of the first. The plan is renamed, because the disk may be full.
 */
export async function beginErasing({ directory, plan }: StateDirectory): Promise<void> {
  if (!existsSync(plan)) return;
  await rename(plan, join(directory, ERASING_PLAN));
  await syncPath(directory);
}

/** Like {@link readPlan}, but also finds the plan after {@link beginErasing}. */
export function readPlanToErase(paths: StateDirectory): ClusterPlan | undefined {
  return readPlan(paths) ?? readPlan({ ...paths, plan: join(paths.directory, ERASING_PLAN) });
}
