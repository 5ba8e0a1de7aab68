// Real agents on simulated machines, each with its own files, containers and connection. It is for specs in which
// several machines, or a machine and its replacement, use the same node name.
import { type Agent, startAgent } from '../../actors/node/agent/agent.ts';
import type { AgentOptions } from '../../actors/node/agent/agent-options.ts';
import { MemoryFiles } from '../../drivers/files/memory.ts';
import { SimulatedRuntime } from '../../drivers/simulated/runtime.ts';
import { MemoryStorage } from '../../drivers/storage/memory.ts';
import { MemoryVolumes } from '../../drivers/volumes/memory.ts';
import type { Clock, Random, World } from '../../messaging/ports.ts';

/** The environment of the machines: a `KernelWorld` or a real cluster. */
export interface MachineEnvironment {
  readonly cluster: string;
  readonly clock: Clock;
  readonly random: Random;
  /** Returns the ports for the process with this name. */
  of(name: string): World;
}

export class AgentMachine {
  readonly name: string;
  readonly files = new MemoryFiles();
  readonly volumes = new MemoryVolumes();
  readonly runtime: SimulatedRuntime;
  private readonly world: MachineEnvironment;
  private starts = 0;
  agent: Agent | undefined;

  constructor(world: MachineEnvironment, name: string) {
    this.world = world;
    this.name = name;
    const random = world.random.fork(name);
    this.runtime = new SimulatedRuntime({ clock: world.clock, random, podCIDR: '10.244.0.0/24' });
  }

  /** Starts an agent on the machine's existing files and containers. */
  async start(node: string, more: Partial<AgentOptions> = {}): Promise<Agent> {
    this.starts += 1;
    this.agent = await startAgent({
      world: this.world.of(`${this.name}-${this.starts}`),
      cluster: this.world.cluster,
      node,
      runtime: this.runtime,
      prober: this.runtime.prober,
      files: this.files,
      volumes: this.volumes,
      storage: new MemoryStorage(this.volumes),
      capacity: { cpuMillis: 4_000, memoryBytes: 8 * 2 ** 30, pods: 110 },
      addresses: [{ type: 'InternalIP', address: `192.0.2.${this.name.length}` }],
      shards: 64,
      onPodCIDR: (cidr) => this.runtime.usePodCIDR(cidr),
      ...more,
    });
    return this.agent;
  }

  /** The name of the agent's current client on the memory network. */
  get client(): string {
    return `${this.name}-${this.starts}`;
  }

  /** Returns the names of the pods that have running containers on this machine. */
  async running(): Promise<string[]> {
    const containers = await this.runtime.listContainers({ state: 'running' });
    return containers.map(({ labels }) => labels['io.kubernetes.pod.name']!).sort();
  }
}
