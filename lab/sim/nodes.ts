// The nodes of a simulated cluster, in two makes: the model of an agent, which is quick and shows what the protocol
// allows, and the real agent over the simulated container runtime. Both can be killed and started again over what
// their machine still has.
import { type Agent, startAgent } from '../../actors/node/agent/agent.ts';
import { DNS_LIMITS } from '../../actors/node/drivers/dns/limits.ts';
import { MemoryNameSockets } from '../../actors/node/drivers/dns/memory-sockets.ts';
import { MemoryFiles } from '../../actors/node/drivers/files/memory.ts';
import { gatewayAddress } from '../../actors/node/drivers/network/gateway.ts';
import { MemoryPodRoutes } from '../../actors/node/drivers/network/memory-routes.ts';
import type { PodRoute } from '../../actors/node/drivers/network/routes.ts';
import { MemoryPacketRules } from '../../actors/node/drivers/proxy/memory-rules.ts';
import type { ContainerStatus } from '../../actors/node/drivers/runtime/port.ts';
import { SimulatedRuntime } from '../../actors/node/drivers/simulated/runtime.ts';
import { MemoryStorage } from '../../actors/node/drivers/storage/memory.ts';
import { MemoryVolumes } from '../../actors/node/drivers/volumes/memory.ts';
import { POD_NETWORK } from '../../actors/node/effects.ts';
import { decode, HEADER } from '../../messaging/envelope.ts';
import { keyOf } from '../../messaging/identity.ts';
import type { Headers, Random } from '../../messaging/ports.ts';
import { parseNodeVerb } from '../../messaging/subjects.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { AgentModel, type AgentWitness, Machine } from './agent-model.ts';
import { ProcessClock } from './clock.ts';
import type { ProcessOptions, SimProcess } from './process.ts';
import type { Led } from './service-checks.ts';
import { IMAGE } from './shapes.ts';
import type { StorageChecks } from './storage-checks.ts';
import type { Timeline } from './timeline.ts';

/** A pod of which a machine has something. */
export interface PodHere {
  readonly uid: string;
  readonly name: string;
  readonly isRunning: boolean;
  /** Undefined when it has none, or when addresses are not acted. */
  readonly address?: string;
}

export interface SimNode {
  readonly name: string;
  /** Of its process; two machines may be given one name. */
  readonly machine: string;
  readonly cpuMillis: number;
  /** The agent's own; undefined while it is down. */
  readonly process: SimProcess | undefined;
  start(): void;
  crash(): void;
  /** From now on what runs here is healthy. */
  heal(): void;
  pods(): Promise<PodHere[]>;
  /** Its routes to other nodes' pods; undefined when it keeps none. */
  routes(): Promise<readonly PodRoute[]> | undefined;
  /** Where it leads packets and names of Services; undefined when it leads none. */
  led(): Led | undefined;
  readonly address: string;
  /** What the pod's main container reads in a file; undefined when nothing can be read here. */
  read(uid: string, path: string): Promise<string | undefined>;
}

export interface SimNodeOptions {
  readonly name: string;
  /** Default: the name. */
  readonly machine?: string;
  readonly address: string;
  readonly cluster: string;
  readonly shards: number;
  readonly cpuMillis: number;
  readonly promiseMs: number;
  readonly saysReady?: boolean;
  readonly timeline: Timeline;
  readonly random: Random;
  readonly witness: NodeWitness;
  readonly newProcess: (name: string, more?: Partial<ProcessOptions>) => SimProcess;
}

export interface NodeWitness extends Pick<AgentWitness, 'obeyed'> {
  readonly storage: Pick<StorageChecks, 'provisioned' | 'unprovisioned'>;
  /** The node's agent has died, and with it what it had not written down. */
  forgot(node: string): void;
  /** A container of this pod has started; `runs`: all runs in its sandbox. */
  started(node: SimNode, uid: string, container: string, runs: readonly ContainerStatus[]): void;
  /** A container of this pod is told to end in good order, within so many seconds. */
  stopping(
    node: SimNode,
    uid: string,
    container: string,
    runs: readonly ContainerStatus[],
    graceSeconds: number,
  ): void;
}

export class ModelNode implements SimNode {
  readonly name: string;
  readonly machine: string;
  readonly address: string;
  readonly cpuMillis: number;
  private readonly options: SimNodeOptions;
  private readonly disk: Machine;
  process: SimProcess | undefined;
  private model: AgentModel | undefined;

  constructor(options: SimNodeOptions) {
    this.options = options;
    this.name = options.name;
    this.machine = options.name;
    this.address = options.address;
    this.cpuMillis = options.cpuMillis;
    this.disk = new Machine(options.name, options.cpuMillis);
  }

  start(): void {
    if (this.process) return;
    const { cluster, shards, promiseMs, saysReady, witness, newProcess } = this.options;
    this.process = newProcess(this.name);
    this.model = new AgentModel({
      process: this.process,
      cluster,
      shards,
      machine: this.disk,
      promiseMs,
      saysReady,
      witness: {
        obeyed: witness.obeyed.bind(witness),
        started: (_machine, { uid }) => witness.started(this, uid, 'main', []),
      },
    });
    this.model.start();
  }

  crash(): void {
    this.process?.crash();
    this.process = undefined;
    this.model?.stop();
    this.model = undefined;
  }

  heal(): void {}

  routes(): undefined {}

  led(): undefined {}

  async read(): Promise<undefined> {}

  async pods(): Promise<PodHere[]> {
    const pods = [...this.disk.pods.values()];
    return pods.map(({ uid, name, state }) => ({ uid, name, isRunning: state !== 'starting' }));
  }
}

const ORDERS: ReadonlySet<string> = new Set(['offer', 'run', 'stop']);
const POD_UID = 'io.kubernetes.pod.uid';
const CONTAINER = 'io.kubernetes.container.name';

export class RealNode implements SimNode {
  readonly name: string;
  readonly machine: string;
  readonly address: string;
  readonly cpuMillis: number;
  private readonly options: SimNodeOptions;
  private readonly podRoutes = new MemoryPodRoutes();
  private readonly files = new MemoryFiles();
  private readonly volumes = new MemoryVolumes();
  private readonly runtime: SimulatedRuntime;
  process: SimProcess | undefined;
  private agent: Agent | undefined;
  private isHealed = false;
  private readonly packets: MemoryPacketRules;
  private names: MemoryNameSockets | undefined;
  private podCIDR = '';

  constructor(options: SimNodeOptions) {
    const { name, machine = name, address, cpuMillis, timeline, random } = options;
    this.options = options;
    this.name = name;
    this.machine = machine;
    this.address = address;
    this.cpuMillis = cpuMillis;
    const lives = random.fork('lives');
    const step = { run: ({ attempt }: { attempt: number }) => stepOf(attempt, lives) };
    const web = { run: () => ({ serve: () => (!this.isHealed && lives.next() < 0.2 ? undefined : {}) }) };
    this.runtime = new SimulatedRuntime({
      clock: new ProcessClock(timeline),
      random: random.fork('runtime'),
      podCIDR: '10.244.0.0/24',
      images: {
        [IMAGE.job]: { run: () => ({ exitAfterMs: 500 + lives.below(20_000), exitCode: lives.below(2) }) },
        [IMAGE.step]: step,
        [IMAGE.web]: web,
      },
      latencyMs: { runPodSandbox: 200, createContainer: 20, startContainer: 50, removePodSandbox: 20 },
    });
    this.packets = new MemoryPacketRules({
      clock: new ProcessClock(timeline),
      random: random.fork('packets'),
      addresses: [address],
      podNetwork: POD_NETWORK,
    });
    void this.watch();
  }

  start(): void {
    if (this.process) return;
    const { cluster, shards, newProcess, cpuMillis } = this.options;
    const process = newProcess(this.machine, { onAnswer: (...answer) => this.overhear(...answer) });
    this.process = process;
    // What listens ends with the process.
    this.names = new MemoryNameSockets(process.clock);
    void startAgent({
      world: process.world,
      cluster,
      node: this.name,
      runtime: process.outside(this.watched()),
      files: process.outside(this.files),
      volumes: process.outside(this.volumes),
      storage: process.outside(new MemoryStorage(this.volumes)),
      prober: process.outside(this.runtime.prober),
      capacity: { cpuMillis, memoryBytes: 8 * 1024 ** 3, pods: 110 },
      addresses: [{ type: 'InternalIP', address: this.address }],
      identity: { id: this.machine },
      routes: process.outside(this.podRoutes),
      packets: process.outside(this.packets),
      names: this.names,
      shards,
      limits: { confirmMs: 40_000 },
      onPodCIDR: (cidr) => {
        this.podCIDR = cidr;
        this.runtime.usePodCIDR(cidr);
      },
    }).then((agent) => {
      if (this.process === process) this.agent = agent;
    });
  }

  crash(): void {
    this.options.witness.forgot(this.machine);
    this.process?.crash();
    this.process = undefined;
    // Its timers are gone with the process; this ends its loops.
    void this.agent?.stop({ leavePods: true });
    this.agent = undefined;
  }

  async pods(): Promise<PodHere[]> {
    const [sandboxes, containers] = await Promise.all([
      this.runtime.listPodSandbox(),
      this.runtime.listContainers({ state: 'running' }),
    ]);
    const running = new Set(containers.map(({ labels }) => labels[POD_UID]));
    return Promise.all(
      sandboxes.map(async ({ id, uid, name }) => {
        // One that was removed since has none.
        const address = await this.runtime.podSandboxStatus(id).then(
          ({ ip }) => ip || undefined,
          () => undefined,
        );
        return { uid, name, isRunning: running.has(uid), address };
      }),
    );
  }

  routes(): Promise<readonly PodRoute[]> {
    return this.podRoutes.list();
  }

  led(): Led | undefined {
    const { names } = this;
    if (!names || this.podCIDR === '') return undefined;
    const server = { address: gatewayAddress(this.podCIDR), port: DNS_LIMITS.port };
    const resolve = (bytes: Uint8Array) =>
      names.exchange({ server, bytes, way: 'udp', timeoutMs: 1_000, isAnswer: () => true });
    return { routes: this.packets.routes, resolve };
  }

  /** An order was answered without an error: it is obeyed. */
  private overhear(subject: string, request: Uint8Array, headers: Headers, arrival: number): void {
    if (headers[HEADER.serviceErrorCode] !== undefined || !/\.node\.[^.]+\.[a-z]+$/.test(subject)) return;
    const verb = parseNodeVerb(subject);
    const { storage } = this.options.witness;
    const { name: volume } = decode(request) as { name: string };
    if (verb === 'provision') storage.provisioned(this.machine, volume);
    if (verb === 'unprovision') storage.unprovisioned(this.machine, volume);
    if (!ORDERS.has(verb)) return;
    const body = decode(request) as { uid: string; namespace: string; name: string; fence: number };
    const { pod } = body as unknown as { pod?: KubeObject };
    const { uid, namespace, name } = pod ? { ...body, ...(pod.metadata as typeof body) } : body;
    const key = keyOf({ plural: 'pods', namespace, name });
    const { witness } = this.options;
    witness.obeyed(this.name, verb as 'offer', uid, key, body.fence, arrival, this.machine);
  }

  heal(): void {
    this.isHealed = true;
  }

  async read(uid: string, path: string): Promise<string | undefined> {
    const running = await this.runtime.listContainers({ state: 'running', labels: { [POD_UID]: uid } });
    const main = running.find(({ name }) => name === 'main');
    return main && this.volumes.read(this.runtime.mountsOf(main.id), path);
  }

  private async watch(): Promise<void> {
    const forever = new AbortController().signal;
    for await (const event of this.runtime.events(forever)) {
      if (event.type === 'started') await this.tell('started', event.id);
    }
  }

  /** The runtime as the agent has it: who is told to end in good order is seen. */
  private watched(): SimulatedRuntime {
    return new Proxy(this.runtime, {
      get: (target, name: keyof SimulatedRuntime) => {
        if (name !== 'stopContainer') return (target[name] as () => unknown).bind(target);
        return async (id: string, graceSeconds: number) => {
          if (graceSeconds > 0) await this.tell('stopping', id, graceSeconds);
          return target.stopContainer(id, graceSeconds);
        };
      },
    });
  }

  private async tell(what: 'started' | 'stopping', id: string, graceSeconds = 0): Promise<void> {
    const [container] = await this.runtime.listContainers({ id });
    const { [POD_UID]: uid = '', [CONTAINER]: name = '' } = container?.labels ?? {};
    if (!container || uid === '' || name === '') return;
    const { sandboxId } = container;
    const siblings = await this.runtime.listContainers({ sandboxId });
    const runs = await Promise.all(siblings.map((one) => this.runtime.containerStatus(one.id)));
    this.options.witness[what](this, uid, name, runs, graceSeconds);
  }
}

/** Fails once or twice, and ends well then. */
function stepOf(attempt: number, lives: Random) {
  const exitCode = attempt < 2 && lives.next() < 0.2 ? 1 : 0;
  return { exitAfterMs: 100 + lives.below(3_000), exitCode };
}
