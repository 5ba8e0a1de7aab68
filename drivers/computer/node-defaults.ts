// The defaults that a node chooses at its first start, and then keeps: another proxy would break connections, and
// another snapshotter would lack the unpacked images. They are in the node's directory, because a node that runs in
// the foreground has no plan. A setting overrides a default without changing it.
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  DEFAULT_EVICTION_HARD,
  isDiskSpace,
  type Threshold,
} from '../../actors/node/agent/eviction/thresholds.ts';
import { STORE_RESERVE_BYTES } from '../../messaging/nats-server/disk-space.ts';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { KUBELET_PORT } from '../../schemas/node.ts';
import type { ProxyChoice, ProxyMode } from '../network/packet-rules.ts';
import type { RuntimeDefaults } from '../runtime/containerd/containerd-config.ts';
import type { NodeConfig } from './node-config.ts';

const FILE = 'defaults.json';
const VERSION = 1;
export const APPARMOR_SWITCH = '/sys/module/apparmor/parameters/enabled';

export interface NodeDefaults extends RuntimeDefaults {
  readonly proxyMode: ProxyMode;
  /** Pods are evicted when less of the disk is free. If it is absent, kubelet's thresholds apply. */
  readonly freeDiskPercent?: number;
  /** If true, a node in a container has that container's limits of memory and tasks as its capacity. */
  readonly containerLimits?: boolean;
  /** If true, the node adds a chain to a firewall that drops forwarded packets. */
  readonly forwardChain?: boolean;
  /** If it is absent, the node opens no port for its metrics. */
  readonly metricsPort?: number;
  /** If true, the node generates its pause image where it can. */
  readonly generatesPauseImage?: boolean;
}

/** The numbers are those of k3s. */
export function newNodeDefaults(hasAppArmor = isAppArmorEnabled()): NodeDefaults {
  return {
    proxyMode: 'nftables',
    // Under AppArmor 4, crun stacks two profiles, and the processes of a container then cannot signal each other.
    ociRuntime: hasAppArmor ? 'runc' : 'crun',
    snapshotter: 'overlayfs',
    freeDiskPercent: 5,
    containerLimits: true,
    forwardChain: true,
    metricsPort: KUBELET_PORT,
    generatesPauseImage: true,
    unprivilegedPorts: true,
    openFiles: 1_048_576,
  };
}

function isAppArmorEnabled(): boolean {
  try {
    return readFileSync(APPARMOR_SWITCH, 'utf8').startsWith('Y');
  } catch {
    return false;
  }
}

/** Returns undefined if the node's `directory` has none. Errors: `SETUP`. */
export function storedNodeDefaults(directory: string): NodeDefaults | undefined {
  const file = join(directory, FILE);
  if (!existsSync(file)) return undefined;
  try {
    const { version, ...defaults } = JSON.parse(readFileSync(file, 'utf8'));
    if (version !== VERSION) throw new Error(`this release reads only version ${VERSION}`);
    return defaults;
  } catch (cause) {
    const remedy =
      cause instanceof SyntaxError ? '. Restore it, or delete it to get the defaults of 0.8' : '';
    throw new TroupeError('SETUP', `${file} cannot be read: ${(cause as Error).message}${remedy}`, { cause });
  }
}

/**
 * Stores the defaults of a new node. Call it before containerd and the agent start. An existing node uses the native
 * snapshotter while it cannot mount an overlay, since no pod would start otherwise. Errors: `SETUP`.
 */
export async function settleNodeDefaults(
  directory: string,
  chooseSnapshotter?: () => Promise<NodeDefaults['snapshotter']>,
): Promise<NodeDefaults> {
  const stored = storedNodeDefaults(directory);
  if (stored?.snapshotter === 'native') return stored;
  const snapshotter = (await chooseSnapshotter?.()) ?? 'overlayfs';
  if (stored) return { ...stored, snapshotter };
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const defaults = { ...newNodeDefaults(), snapshotter };
  writeDurablySync(join(directory, FILE), `${JSON.stringify({ version: VERSION, ...defaults }, null, 2)}\n`);
  return defaults;
}

/** The chain opens node ports and host ports, which the firewall of an existing node may be meant to close. */
export function addsForwardChain({ disableForwardChain }: NodeConfig, defaults: NodeDefaults): boolean {
  return disableForwardChain === undefined ? defaults.forwardChain === true : !disableForwardChain;
}

/** Returns 0 for none. */
export function metricsPortOf({ metricsPort }: NodeConfig, defaults: NodeDefaults): number {
  return metricsPort ?? defaults.metricsPort ?? 0;
}

/** A scheduler without a mode asks for IPVS where it is available. */
export function proxyOf({ proxy }: NodeConfig, { proxyMode }: NodeDefaults): ProxyChoice {
  return { mode: proxy?.scheduler ? 'auto' : proxyMode, ...proxy };
}

/**
 * The thresholds of a node whose disk has `diskBytes`. On a small disk the default rises until it covers the store's
 * largest reserve, but never above kubelet's: the reserve itself shrinks when other files fill the disk.
 */
export function evictionThresholdsOf(
  { evictionHard = [] }: NodeConfig,
  { freeDiskPercent = 100 }: NodeDefaults,
  diskBytes: number,
): Threshold[] {
  const percent = Math.max(freeDiskPercent, Math.ceil((100 * STORE_RESERVE_BYTES) / diskBytes));
  const defaults = DEFAULT_EVICTION_HARD.map((kubelet) =>
    isDiskSpace(kubelet) ? { ...kubelet, percent: Math.min(kubelet.percent!, percent) } : kubelet,
  );
  // COMPAT(0.11.0): its plans also list kubelet's thresholds for the other signals.
  const given = evictionHard.filter(({ isDefault }) => !isDefault);
  const named = new Set(given.map(({ signal }) => signal));
  return [...given, ...defaults.filter(({ signal }) => !named.has(signal))];
}
