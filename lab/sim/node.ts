// A production agent in a simulated process, on a computer whose containers and disk outlive that process. Among the
// agent's ports, `names` are the DNS sockets, and `levels` are the free resources that decide evictions.
import { type AgentOptions, startAgent } from '../../actors/node/agent/agent.ts';
import type { Levels } from '../../actors/node/ports/computer.ts';
import type { Storage } from '../../actors/node/ports/storage.ts';
import { MemoryDnsSockets } from '../../drivers/dns/memory-sockets.ts';
import { MemoryFiles } from '../../drivers/files/memory.ts';
import { MemoryPodRoutes } from '../../drivers/network/memory-routes.ts';
import { MemoryPacketRules } from '../../drivers/proxy/memory-rules.ts';
import {
  type RuntimeCall,
  SimulatedRuntime,
  type SimulatedRuntimeOptions,
} from '../../drivers/simulated/runtime.ts';
import { simulatedError } from '../../drivers/simulated/runtime-errors.ts';
import { MemoryStorage } from '../../drivers/storage/memory.ts';
import { shareRepositories } from '../../drivers/storage/memory-snapshots.ts';
import { MemoryVolumes } from '../../drivers/volumes/memory.ts';
import { simulatedDrivers } from '../../library/simulated-node.ts';
import type { Clock, World } from '../../messaging/ports.ts';
import { POD_NETWORK } from '../../schemas/addresses.ts';
import { ProcessClock } from './clock.ts';
import type { SimCluster } from './cluster.ts';
import { Member } from './member.ts';
import type { SimProcess } from './process.ts';
import { CLUSTER } from './trace.ts';

const LATENCY_MS = { runPodSandbox: 200, createContainer: 20, startContainer: 50, removePodSandbox: 20 };
const NEEDS_DISK: readonly RuntimeCall[] = ['pullImage', 'runPodSandbox', 'createContainer'];
const NO_SPACE = 'no space left on device';
const DISK_BYTES = 100 * 2 ** 30;

export interface SimNodeOptions {
  readonly name: string;
  /** Default: the node name. Two computers can use the same node name. */
  readonly machine?: string;
  readonly address: string;
  readonly agent: Partial<AgentOptions>;
  readonly runtime: Pick<SimulatedRuntimeOptions, 'images' | 'describeImage' | 'onEvent'>;
  /** Adds to the computer's local storage. */
  readonly wrapStorage?: (local: Storage, clock: Clock) => Storage;
  /** Creates the Event recorder of an agent process. Default: the agent records no Events. */
  readonly eventRecorder?: (world: World) => AgentOptions['recordEvent'];
}

class FillableFiles extends MemoryFiles {
  /** The number of active `disk-full` faults. */
  activeFaults = 0;

  override async write(path: string, content: Uint8Array): Promise<void> {
    if (this.activeFaults > 0) throw Object.assign(new Error(`ENOSPC: ${NO_SPACE}`), { code: 'ENOSPC' });
    await super.write(path, content);
  }
}

export class SimNode extends Member {
  readonly name: string;
  readonly address: string;
  /** The clock of the containers. It keeps running while the agent is down. */
  readonly clock: ProcessClock;
  readonly runtime: SimulatedRuntime;
  isPoweredOff = false;
  protected readonly volumes = new MemoryVolumes();
  protected readonly podRoutes = new MemoryPodRoutes();
  protected readonly packetRules: MemoryPacketRules;
  protected dnsSockets: MemoryDnsSockets | undefined;
  protected podCIDR = '';
  readonly #files = new FillableFiles();
  readonly #cluster: SimCluster;
  readonly #agent: Partial<AgentOptions>;
  readonly #storage: Storage | undefined;
  readonly #eventRecorder: SimNodeOptions['eventRecorder'];
  #freezes = 0;

  constructor(
    cluster: SimCluster,
    { name, machine = name, address, agent, runtime, ...options }: SimNodeOptions,
  ) {
    super(machine, cluster.newProcess.bind(cluster));
    const random = cluster.random.fork(`machine ${machine}`);
    const clock = new ProcessClock(cluster.timeline);
    this.name = name;
    this.address = address;
    this.clock = clock;
    this.#cluster = cluster;
    this.#agent = agent;
    this.#storage = options.wrapStorage?.(new MemoryStorage(this.volumes, { now: () => clock.now() }), clock);
    shareRepositories(this.volumes.tree, cluster);
    this.#eventRecorder = options.eventRecorder;
    this.packetRules = new MemoryPacketRules({
      clock,
      random,
      addresses: [address],
      podNetwork: POD_NETWORK,
    });
    this.runtime = new SimulatedRuntime({
      ...runtime,
      clock,
      random,
      podCIDR: '10.244.0.0/24',
      latencyMs: LATENCY_MS,
      fault: (call) =>
        this.#files.activeFaults > 0 && NEEDS_DISK.includes(call)
          ? simulatedError('diskFull', call, NO_SPACE)
          : undefined,
    });
  }

  override crash(): void {
    super.crash();
    this.runtime.close();
  }

  protected override killContainers(): void {
    this.isPoweredOff = true;
    this.runtime.losePower();
    this.runtime.kill();
  }

  /** Pauses the agent and all containers. */
  freeze(): () => void {
    const resume = this.pause();
    this.#freezes += 1;
    this.clock.pause();
    return () => {
      this.#freezes -= 1;
      if (this.#freezes === 0) this.clock.resume();
      resume();
    };
  }

  fillDisk(): () => void {
    this.#files.activeFaults += 1;
    return () => {
      this.#files.activeFaults -= 1;
    };
  }

  override skewClock(offsetMs: number): () => void {
    const reset = super.skewClock(offsetMs);
    this.clock.skewMs += offsetMs;
    return () => {
      this.clock.skewMs -= offsetMs;
      reset();
    };
  }

  protected boot(process: SimProcess): void {
    const { name: node, address, runtime, volumes } = this;
    const { world } = process;
    this.isPoweredOff = false;
    runtime.revive();
    this.dnsSockets = new MemoryDnsSockets(process.clock);
    const machine = { runtime, volumes, files: this.#files, names: this.dnsSockets };
    const drivers = simulatedDrivers({ world, node, address, machine });
    startAgent({
      ...drivers,
      world,
      node,
      cluster: CLUSTER,
      shards: this.#cluster.shards,
      identity: { id: this.machine },
      runtime: process.wrapExternal(runtime),
      files: process.wrapExternal(this.#files),
      volumes: process.wrapExternal(volumes),
      storage: process.wrapExternal(this.#storage ?? drivers.storage),
      recordEvent: this.#eventRecorder?.(world),
      prober: process.wrapExternal(drivers.prober),
      podRoutes: process.wrapExternal(this.podRoutes),
      packetRules: process.wrapExternal(this.packetRules),
      levels: { read: async () => this.#resourceLevels() },
      onPodCIDR: (cidr) => {
        this.podCIDR = cidr;
        runtime.usePodCIDR(cidr);
      },
      ...this.#agent,
    }).catch((error) => this.onExit(process, error));
  }

  #resourceLevels(): Levels {
    return {
      'nodefs.available': { capacity: DISK_BYTES, available: this.#files.activeFaults > 0 ? 0 : DISK_BYTES },
    };
  }
}
