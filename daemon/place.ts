// What one cluster keeps on this machine: a directory, the files in it, and the plan by which `up` started it,
// from which `down` knows what to take away even when every process is gone. Reads and writes these files;
// starts and ends nothing.

import {
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import type { Retention } from '../actors/kernel/store/retention.ts';
import type { Threshold } from '../actors/node/agent/eviction/thresholds.ts';
import type { ImageThresholds } from '../actors/node/agent/images/thresholds.ts';
import type { AgentLimits } from '../actors/node/agent/limits.ts';
import type { Reserved } from '../actors/node/agent/resources/reserved.ts';
import { bridgeName } from '../actors/node/drivers/network/cni.ts';
import type { ProxyChoice } from '../actors/node/drivers/network/packet-rules.ts';
import type { LivenessLimits } from '../actors/node/liveness.ts';
import type { ServiceRanges } from '../actors/service/settled.ts';
import { TroupeError } from '../schemas/errors.ts';
import { stateFiles } from './state-files.ts';

/** containerd's longest socket below the directory, with the byte that ends it, within the kernel's 108. */
const LONGEST_DIRECTORY = 108 - '/node/containerd/containerd.sock.ttrpc'.length - 1;

/** Where everything lies. The container runtime's part is below `node`. */
export function placeOf(directory: string) {
  const at = (name: string) => join(resolve(directory), name);
  return {
    directory: resolve(directory),
    context: at('context.json'),
    /** Of a process that has a credential of its own. */
    contextOf: (role: string) => at(`${role}-context.json`),
    plan: at('up.json'),
    /** Of kubectl, for the Kubernetes API that the host serves here. */
    kubeconfig: at('kubeconfig'),
    /** Its port, which stays the same. */
    apiPort: at('api.port'),
    /** Its secret, where there are no keys of a cluster. */
    apiKey: at('api.key'),
    nats: at('nats'),
    node: at('node'),
    /** Written by the node's process when the cluster has it. */
    ready: at('node.ready'),
    log: (part: string) => at(`${part}.log`),
  };
}

export type Place = ReturnType<typeof placeOf>;

/** What `up` was asked for. Holds no secret. */
export interface Plan {
  readonly cluster: string;
  readonly node: string;
  /** True: this machine's own nats-server, in the directory. */
  readonly privateServer: boolean;
  /** Where that one listens, so that other machines can join; absent: on loopback. */
  readonly listen?: { readonly address: string; readonly port?: number };
  /** Where the Kubernetes API is served to others, too; absent: on loopback. */
  readonly apiListen?: { readonly address: string; readonly port?: number };
  /** Those that trust the keys of this machine, elsewhere; absent: a private one, or servers with passwords. */
  readonly servers?: {
    /** As in a context: several, separated by commas. */
    readonly url: string;
    /** Certificate of their authority, as PEM. */
    readonly ca: string;
  };
  /** What this machine is to a cluster that began elsewhere; absent: it began here. */
  readonly joined?: { readonly role: 'host' | 'node'; readonly name: string };
  readonly syncAlways: boolean;
  /** Copies of each write; absent: what is there, or what the servers can keep. */
  readonly replicas?: number;
  readonly runtime: 'containerd' | 'simulated';
  /** An existing containerd's socket; absent: a private one. */
  readonly criSocket?: string;
  /** The node's InternalIP; absent: that of the default route. */
  readonly nodeIp?: string;
  /** What the node says that it has; absent: what the machine has. */
  readonly capacity?: { readonly cpuMillis: number; readonly memoryBytes: number };
  readonly registryMirrors: Readonly<Record<string, string>>;
  /** Bounds of the node that are not the usual ones. */
  readonly limits?: NodeLimits;
  readonly imageThresholds?: ImageThresholds;
  readonly evictionHard?: readonly Threshold[];
  /** What of the machine is for others than pods. */
  readonly reserved?: Reserved;
  /** What leads the packets of Services; absent: nftables. */
  readonly proxy?: ProxyChoice;
  /** When its hosts take a node for lost. */
  readonly liveness?: Partial<LivenessLimits>;
  readonly historyRetention?: Retention;
  readonly factRetention?: Retention | false;
  /** What its Services are given from. */
  readonly services?: Partial<ServiceRanges>;
  readonly loadBalancerPool?: string;
  readonly clusterLimits?: {
    readonly maxReplicas?: number;
    readonly maxPods?: number;
    readonly terminatedPodThreshold?: number;
  };
  /** Set if a program runs this cluster with `startCluster`. The plan then only serves `troupe down`. */
  readonly embedded?: true;
  // COMPAT(0.1.0): optional because stored plans can lack it.
  /** The flags that the next start inherits, as typed; absent in plans of earlier releases. */
  readonly flags?: Readonly<Record<string, string | boolean | readonly string[]>>;
  /** Of the pod network, and of the pods' control groups. */
  readonly bridge: string;
  readonly cgroupRoot: string;
}

/** The part of a plan that comes from flags alone. */
export type Settings = Omit<
  Plan,
  'cluster' | 'node' | 'privateServer' | 'servers' | 'joined' | 'syncAlways' | 'bridge' | 'cgroupRoot'
>;

/** True for a cluster that was started with `--server`. */
export function usesExternalServer({ privateServer, servers, joined }: Plan): boolean {
  return !privateServer && !servers && !joined;
}

/** Names that are this directory's alone, so that several clusters fit on one machine. */
export function namesOf(directory: string): Pick<Plan, 'bridge' | 'cgroupRoot'> {
  const bridge = bridgeName(join(resolve(directory), 'node', 'cni'));
  return { bridge, cgroupRoot: `/${bridge}` };
}

/** Makes the directory, private. Errors: `SETUP` when it cannot be, or its path is too long for sockets. */
export function makePlace(directory: string): Place {
  const place = placeOf(directory);
  const tooLong = Buffer.byteLength(place.directory) - LONGEST_DIRECTORY;
  if (tooLong > 0) {
    throw new TroupeError(
      'SETUP',
      `${place.directory}: the path is too long for sockets by ${tooLong} bytes. Choose a shorter --directory.`,
    );
  }
  try {
    mkdirSync(place.directory, { recursive: true, mode: 0o700 });
    restrictAccess(place);
  } catch (cause) {
    const why = (cause as Error).message;
    throw new TroupeError('SETUP', `${place.directory} cannot be used: ${why}. Choose another --directory.`, {
      cause,
    });
  }
  return place;
}

/** A directory that also holds the user's files stays readable; Troupe's files in it are private. */
function restrictAccess(place: Place): void {
  const { uid, mode } = statSync(place.directory);
  if (uid !== process.getuid?.()) throw new Error('it is owned by another user');
  if ((mode & 0o777) === 0o700) return;
  const isShared = stateFiles(place.directory, readPlan(place) ?? {}).foreign.some(
    (name) => name !== 'lost+found',
  );
  if (isShared && mode & 0o002) throw new Error('it holds other files and every user can write to it');
  chmodSync(place.directory, isShared ? mode & 0o7755 : 0o700);
  for (const folder of [place.nats, place.node]) if (existsSync(folder)) chmodSync(folder, 0o700);
}

export function writePlan(place: Place, plan: Plan): void {
  const draft = `${place.plan}.new`;
  rmSync(draft, { force: true });
  writeFileSync(draft, `${JSON.stringify(plan, null, 2)}\n`, { mode: 0o600, flag: 'wx' });
  renameSync(draft, place.plan);
}

/** Undefined when nothing was started from this directory. Errors: `SETUP` when the file is none of ours. */
export function readPlan(place: Place): Plan | undefined {
  let text: string;
  try {
    text = readFileSync(place.plan, 'utf8');
  } catch {
    return undefined;
  }
  try {
    const plan = JSON.parse(text) as Plan;
    if (typeof plan.cluster === 'string' && typeof plan.bridge === 'string') return plan;
  } catch {
    // Told below.
  }
  throw new TroupeError('SETUP', `${place.plan} cannot be read; it was not written by troupe up`);
}

export type NodeLimits = Partial<
  Pick<AgentLimits, 'logFileBytes' | 'logFiles' | 'podProcesses' | 'pressureTransitionMs'>
>;
