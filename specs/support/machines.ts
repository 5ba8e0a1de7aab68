// Real agents on simulated machines, each with files, containers and a connection of its own: for
// specs in which several machines, or a machine and its successor, are one node.
import { type Agent, startAgent } from '../../actors/node/agent/agent.ts';
import type { AgentOptions } from '../../actors/node/agent/agent-options.ts';
import { MemoryFiles } from '../../actors/node/drivers/files/memory.ts';
import { SimulatedRuntime } from '../../actors/node/drivers/simulated/runtime.ts';
import { MemoryStorage } from '../../actors/node/drivers/storage/memory.ts';
import { MemoryVolumes } from '../../actors/node/drivers/volumes/memory.ts';
import type { Clock, Random, World } from '../../messaging/ports.ts';

/** What machines stand in: a kernel's world, or a real one. */
export interface Surroundings {
  readonly cluster: string;
  readonly clock: Clock;
  readonly random: Random;
  /** The world as the process of this name has it. */
  of(name: string): World;
}

export class MachineOf {
  readonly name: string;
  readonly files = new MemoryFiles();
  readonly volumes = new MemoryVolumes();
  readonly runtime: SimulatedRuntime;
  private readonly world: Surroundings;
  private starts = 0;
  agent: Agent | undefined;

  constructor(world: Surroundings, name: string) {
    this.world = world;
    this.name = name;
    const random = world.random.fork(name);
    this.runtime = new SimulatedRuntime({ clock: world.clock, random, podCIDR: '10.244.0.0/24' });
  }

  /** Starts an agent over what the machine has. */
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

  /** Its connection, as the network knows it. */
  get client(): string {
    return `${this.name}-${this.starts}`;
  }

  /** Names of pods whose containers run here. */
  async running(): Promise<string[]> {
    const containers = await this.runtime.listContainers({ state: 'running' });
    return containers.map(({ labels }) => labels['io.kubernetes.pod.name']!).sort();
  }
}
