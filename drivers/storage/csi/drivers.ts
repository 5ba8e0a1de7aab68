// Discovers the CSI drivers on this computer by scanning the registration directories every second. Each socket is
// registered as the kubelet does it, and its driver is available until the socket is removed.
import { mkdir, readdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { unknownDriver } from '../../../actors/node/ports/storage-rules.ts';
import type { Clock, Trace } from '../../../messaging/ports.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import type { CsiNodeDriver } from '../../../schemas/volume/csi-node.ts';
import { KUBELET_REGISTRY } from '../../volumes/real-kubelet-paths.ts';
import {
  ATTACH_CAPABILITY,
  CONTROLLER_CAPABILITY,
  type CsiDriver,
  hasTopologyConstraints,
  registerCsiPlugin,
  withController,
} from './driver.ts';
import { withKubeletPaths } from './kubelet.ts';

const SCAN_INTERVAL_MS = 1_000;
/** Scans to skip before retrying a socket that failed to register. */
const RETRY_AFTER_SCANS = 10;

interface PluginSocket {
  /** Identifies the socket file. It changes when the driver restarts. */
  readonly fileId: string;
  readonly driver: CsiDriver | undefined;
  readonly scansUntilRetry: number;
}

export interface CsiDriversOptions {
  readonly directory: string;
  /** The directory that pods see as /var/lib/kubelet. Drivers with their own sidecars register below it. */
  readonly kubeletRoot?: string;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly onChange: () => void;
}

export class CsiDrivers {
  private readonly options: CsiDriversOptions;
  private readonly shutdown = sharedAbortController();
  private sockets: ReadonlyMap<string, PluginSocket> = new Map();

  constructor(options: CsiDriversOptions) {
    this.options = options;
  }

  /** Resolves after the first scan. */
  async open(): Promise<void> {
    for (const directory of this.directories) await mkdir(directory, { recursive: true, mode: 0o750 });
    await this.scan();
    void this.scanPeriodically();
  }

  /** The names of the drivers that can provision volumes here. */
  get names(): string[] {
    const provisioners = [...this.drivers()].filter(({ capabilities: can }) =>
      can.has(CONTROLLER_CAPABILITY),
    );
    return provisioners.map(({ name }) => name).sort();
  }

  /** The merged topology labels of all drivers. */
  get topology(): Readonly<Record<string, string>> {
    return Object.assign({}, ...[...this.drivers()].map(({ topology }) => topology?.segments));
  }

  /** The topology keys of each driver with topology constraints. */
  get topologyKeys(): Readonly<Record<string, readonly string[]>> {
    const constrained = [...this.drivers()].filter(hasTopologyConstraints);
    return Object.fromEntries(
      constrained.map(({ name, topology }) => [name, Object.keys(topology?.segments ?? {}).sort()]),
    );
  }

  get volumeLimits(): Readonly<Record<string, number>> {
    const limited = [...this.drivers()].filter(({ maxVolumes }) => maxVolumes > 0);
    return Object.fromEntries(limited.map(({ name, maxVolumes }) => [name, maxVolumes]));
  }

  /** The entries of the node's CSINode. */
  get registrations(): CsiNodeDriver[] {
    const names = [...new Set([...this.drivers()].map(({ name }) => name))].sort();
    return names.map((name) => {
      const { nodeId, topology, maxVolumes: count } = this.byName(name);
      const topologyKeys = Object.keys(topology?.segments ?? {}).sort();
      return {
        name,
        nodeID: nodeId!,
        ...(topologyKeys.length > 0 && { topologyKeys }),
        ...(count > 0 && { allocatable: { count } }),
      };
    });
  }

  find(name: unknown): CsiDriver | undefined {
    return [...this.drivers()].find((driver) => driver.name === name);
  }

  /** Errors: VolumeProblem with the kubelet's message. */
  byName(name: string): CsiDriver {
    const driver = this.find(name);
    if (!driver) throw unknownDriver(name);
    return driver;
  }

  /** Returns this node's ID for a driver that attaches volumes. Errors: VolumeProblem with the kubelet's message. */
  nodeIdFor(name: string): string | undefined {
    const { capabilities: can, nodeId } = this.byName(name);
    return can.has(ATTACH_CAPABILITY) ? nodeId : undefined;
  }

  close(): void {
    this.shutdown.abort();
    for (const { driver } of this.sockets.values()) driver?.close();
  }

  private get directories(): string[] {
    const { directory, kubeletRoot } = this.options;
    return kubeletRoot === undefined ? [directory] : [directory, join(kubeletRoot, KUBELET_REGISTRY)];
  }

  private fingerprint(): string {
    return JSON.stringify([this.names, this.topology, this.topologyKeys, this.registrations]);
  }

  /** Yields the drivers with a node service, each combined with its separate controller if it has one. */
  private *drivers(): Iterable<CsiDriver> {
    const all = [...this.sockets.values()].flatMap(({ driver }) => driver ?? []);
    for (const driver of all.filter(({ nodeId }) => nodeId !== undefined)) {
      const isItsController = ({ name, capabilities: can }: CsiDriver) =>
        name === driver.name && can.has(CONTROLLER_CAPABILITY);
      const separateController = driver.lacksController ? all.find(isItsController) : undefined;
      yield separateController ? withController(driver, separateController) : driver;
    }
  }

  private async scanPeriodically(): Promise<void> {
    const { clock, trace } = this.options;
    const { signal } = this.shutdown;
    while (!signal.aborted) {
      await clock.sleep(SCAN_INTERVAL_MS, signal);
      if (signal.aborted) return;
      await this.scan().catch((error: unknown) =>
        trace.log('warn', 'failed to discover CSI drivers', { error: String(error) }),
      );
    }
  }

  private async scan(): Promise<void> {
    const { onChange } = this.options;
    const before = this.fingerprint();
    const list = async (directory: string) => (await readdir(directory)).map((name) => join(directory, name));
    const paths = (await Promise.all(this.directories.map(list))).flat();
    const found = await Promise.all(paths.map(async (path) => [path, await this.scanSocket(path)] as const));
    for (const [path, { driver }] of this.sockets) {
      if (!found.some(([otherPath, now]) => otherPath === path && now?.driver === driver)) driver?.close();
    }
    this.sockets = new Map(found.filter((one): one is [string, PluginSocket] => one[1] !== undefined));
    // A driver can finish registering after `close`.
    if (this.shutdown.signal.aborted) return this.close();
    if (this.fingerprint() !== before) onChange();
  }

  /** Returns undefined if the file is not a socket. */
  private async scanSocket(path: string): Promise<PluginSocket | undefined> {
    const { directory, kubeletRoot, clock, trace } = this.options;
    const status = await stat(path).catch(() => undefined);
    if (!status?.isSocket()) return undefined;
    const fileId = `${status.ino} ${status.ctimeMs}`;
    const known = this.sockets.get(path);
    const isSame = known?.fileId === fileId;
    if (isSame && known.driver) return known;
    if (isSame && known.scansUntilRetry > 0) return { ...known, scansUntilRetry: known.scansUntilRetry - 1 };
    const hasSidecars = dirname(path) !== join(directory, '.');
    const plugin = await registerCsiPlugin(path, clock, { kubeletRoot, hasSidecars }).catch(
      (error: unknown) => {
        trace.log('warn', 'failed to register a CSI driver', { socket: path, error: String(error) });
        return undefined;
      },
    );
    const driver = plugin && hasSidecars ? withKubeletPaths(plugin, kubeletRoot!) : plugin;
    return { fileId, driver, scansUntilRetry: RETRY_AFTER_SCANS };
  }
}
