// Machines on one network segment, each with a host, an agent and a pod of a LoadBalancer Service. A machine's kernel
// keeps an address until its lifetime ends, whatever the agent does.
import { type RunningHost, startHost } from '../../../actors/host.ts';
import { type Agent, startAgent } from '../../../actors/node/agent/agent.ts';
import {
  ADDRESS_LIFETIME_SECONDS,
  type AnnouncedAddresses,
  type ServerState,
} from '../../../actors/node/ports/announced-addresses.ts';
import { recordIn } from '../../../actors/runtime/index.ts';
import { type Client, clientOf } from '../../../client/index.ts';
import { MemoryPodRoutes } from '../../../drivers/network/memory-routes.ts';
import type { SimProcess } from '../../../lab/sim/process.ts';
import { createSimulatedComputer, simulatedDrivers } from '../../../library/simulated-node.ts';
import type { Timer } from '../../../messaging/ports.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';
import { CLUSTER, ServiceSimulation } from './service-simulation.ts';

export const ADDRESS = '192.0.2.200';
const SHARDS = 6;
const ARP_MS = 200;
const ROUTE_TIMEOUT_MS = 1_500;

export class Machine {
  readonly name: string;
  agent!: { process: SimProcess; handle: Agent };
  host: { process: SimProcess; handle?: RunningHost } | undefined;
  /** `silently`: its processes stay connected, as to a nats-server on the same machine. */
  cut: 'disconnected' | 'silently' | undefined;
  /** Only the agent's connection to NATS is lost. */
  isRefused = false;
  /** NATS has closed the routes to its server, so its host is in no queue group. */
  isDropped = false;
  delayMs = 0;
  hasLeases = true;
  expiry: Timer | undefined;
  readonly events: string[] = [];
  computer: ReturnType<typeof createSimulatedComputer> | undefined;

  constructor(name: string) {
    this.name = name;
  }

  get hasAddress(): boolean {
    return this.expiry !== undefined;
  }
}

export class AddressSimulation extends ServiceSimulation {
  readonly machines: Machine[] = [];
  /** Each time that a machine gained or lost the address. */
  readonly moves: string[] = [];
  readonly conflicts: string[] = [];
  /** The nodes of the ready endpoints, at each commit of the slice. */
  readonly endpoints: string[][] = [];
  client!: Client;
  isNatsDown = false;
  isElecting = false;
  /** Leaves the lease alone to keep two machines apart. */
  losesArp = false;
  /** A device that is not a node answers for the address. */
  hasStranger = false;

  static async start(seed: number, { nodes = 3, hosts = 3, hasLeases = true } = {}) {
    const simulation = new AddressSimulation(seed);
    for (let index = 1; index <= nodes; index += 1) {
      const machine = new Machine(`n${index}`);
      machine.hasLeases = hasLeases;
      simulation.machines.push(machine);
      if (index <= hosts) await simulation.timeline.until(simulation.startHost(machine));
    }
    for (const machine of simulation.machines) {
      await simulation.timeline.advance(simulation.random.below(1_000));
      await simulation.timeline.until(simulation.startAgent(machine));
    }
    await simulation.deploy();
    return simulation;
  }

  get holder(): Machine | undefined {
    return this.machines.find(({ hasAddress }) => hasAddress);
  }

  get readyNodes(): string[] {
    return this.endpoints.at(-1) ?? [];
  }

  async startHost(machine: Machine): Promise<void> {
    const name = `${machine.name}-host`;
    const host: Machine['host'] = { process: this.process(name) };
    machine.host = host;
    const options = { cluster: CLUSTER, name, limits: { shards: SHARDS }, builtInKinds: POD_KINDS };
    host.handle = await startHost({
      ...options,
      world: host.process.world,
      loadBalancerPool: `${ADDRESS}/32`,
    });
  }

  killHost({ host }: Machine): void {
    host?.process.crash();
    host?.handle?.crash();
  }

  async startAgent(machine: Machine): Promise<void> {
    const { name: node } = machine;
    const process = this.process(`${node}-agent`);
    const { world } = process;
    machine.computer ??= createSimulatedComputer({ world: { ...world, clock: this.clock }, node });
    const address = `192.0.2.${this.machines.indexOf(machine) + 1}`;
    const drivers = simulatedDrivers({ world, node, address, machine: machine.computer });
    const handle = await startAgent({
      ...drivers,
      runtime: process.wrapExternal(drivers.runtime),
      names: undefined,
      world,
      cluster: CLUSTER,
      node,
      shards: SHARDS,
      podRoutes: new MemoryPodRoutes(),
      announcedAddresses: this.driverOf(machine, process),
      recordEvent: (_object, { reason, message }) => machine.events.push(`${reason}: ${message}`),
    });
    machine.agent = { process, handle };
  }

  /** Drops the machine's host as NATS does when a member stops answering. Returns the function that undoes it. */
  dropSoon(machine: Machine): () => void {
    const set = (isDropped: boolean) => {
      machine.isDropped = isDropped;
      this.refresh();
    };
    const timer = this.clock.after(ROUTE_TIMEOUT_MS, () => set(true));
    return () => {
      timer.cancel();
      set(false);
    };
  }

  /** Call after changing a fault that disconnects. */
  refresh(): void {
    this.network.refresh();
  }

  /** Advances until the condition holds, and returns the time that took. Infinity if it does not within `maxMs`. */
  async timeUntil(condition: () => boolean, maxMs = 60_000): Promise<number> {
    for (let passedMs = 0; passedMs <= maxMs; passedMs += 100) {
      if (condition()) return passedMs;
      await this.timeline.advance(100);
    }
    return Number.POSITIVE_INFINITY;
  }

  private async deploy(): Promise<void> {
    const { timeline, network } = this;
    this.client = clientOf({ ...this.process('user').world, cluster: CLUSTER });
    const labels = { app: 'web' };
    const pods = this.machines.map(({ name }) => ({
      kind: 'Pod',
      metadata: { name, labels },
      spec: { nodeName: name, containers: [{ name: 'web', image: 'nginx' }] },
    }));
    const spec = { type: 'LoadBalancer', selector: labels, ports: [{ port: 80 }] };
    for (const object of [...pods, { kind: 'Service', metadata: { name: 'web' }, spec }])
      await timeline.until(this.client.create({ apiVersion: 'v1', ...object }));
    void this.followEndpoints();
    const machineOf = (client: string) => this.machines.find(({ name }) => client.startsWith(`${name}-`));
    const reachesStore = (client: string) => !this.isElecting && !machineOf(client)?.cut;
    network.faults = {
      connected: (client) => {
        const machine = machineOf(client);
        if (machine?.isRefused && client.endsWith('-agent')) return false;
        if (machine?.isDropped && client.endsWith('-host')) return false;
        return !machine || (!this.isNatsDown && machine.cut !== 'disconnected');
      },
      onMessage: (from, to) => {
        const sender = machineOf(from);
        const receiver = machineOf(to);
        if (sender !== receiver && (sender?.cut || receiver?.cut)) return 'drop';
        return sender?.delayMs && from.endsWith('-agent') ? { delayMs: sender.delayMs } : 'deliver';
      },
      onWrite: (client) => (reachesStore(client) ? 'ok' : 'loseRequest'),
      onRead: (client) => (reachesStore(client) ? 'ok' : 'lose'),
    };
    await timeline.advance(15_000 + this.random.below(7_000));
  }

  private async followEndpoints(): Promise<void> {
    const bucket = await this.network.store('log').bucket(`troupe_${CLUSTER}`);
    for await (const event of bucket.watch({ filter: 'endpointslices.>' })) {
      const slice: any = event.type === 'entry' && recordIn(event.entry)?.object;
      if (!slice?.metadata?.name.startsWith('web-')) continue;
      const ready = slice.endpoints.filter(({ conditions }: any) => conditions.ready);
      this.endpoints.push(ready.map(({ nodeName }: any) => nodeName).sort());
    }
  }

  private driverOf(machine: Machine, process: SimProcess): AnnouncedAddresses {
    const { clock, random } = this;
    let isWanted = false;
    const write = async (forMs: number) => {
      const until = clock.monotonic() + forMs;
      await process.clock.sleep(random.below(30));
      this.setLifetime(machine, isWanted ? Math.floor((until - clock.monotonic()) / 1_000) : undefined);
    };
    const stateOf = (server: Machine): ServerState => {
      if (server !== machine && (server.cut || machine.cut)) return 'unreachable';
      return this.isNatsDown ? 'silent' : 'running';
    };
    const leases = {
      renew: write,
      answered: async (addresses: readonly string[]) => {
        const answers = (other: Machine) => other !== machine && other.hasAddress && !other.cut;
        const isAnswered =
          this.hasStranger || (!this.losesArp && !machine.cut && this.machines.some(answers));
        await process.clock.sleep(ARP_MS);
        return isAnswered ? [...addresses] : [];
      },
      probeServers: async () => {
        const states = this.machines.filter(({ host }) => host).map(stateOf);
        await process.clock.sleep(states.includes('unreachable') ? 700 : 5);
        return states;
      },
    };
    return {
      reconcile: (addresses, forMs = ADDRESS_LIFETIME_SECONDS * 1_000) => {
        isWanted = addresses.includes(ADDRESS);
        return write(forMs);
      },
      check: async () => {},
      leases: machine.hasLeases ? leases : undefined,
    };
  }

  /** Undefined removes the address. The kernel removes an expired one within a second. */
  private setLifetime(machine: Machine, seconds: number | undefined): void {
    if (seconds !== undefined && seconds < 1) return;
    const { hasAddress, name } = machine;
    const holder = this.holder;
    machine.expiry?.cancel();
    machine.expiry = undefined;
    if (seconds === undefined) {
      if (hasAddress) this.moves.push(`-${name}`);
      return;
    }
    const removedInMs = seconds * 1_000 + this.random.below(1_000);
    machine.expiry = this.clock.after(removedInMs, () => this.setLifetime(machine, undefined));
    if (hasAddress) return;
    this.moves.push(`+${name}`);
    if (holder) this.conflicts.push(`${name} joined ${holder.name} at ${this.timeline.elapsedMs} ms`);
  }
}
