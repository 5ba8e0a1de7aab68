// The two kinds of node in a simulated cluster: the agent model, which is fast and exercises the protocol, and the real
// agent on the simulated container runtime. Both can crash and restart with the state that their machine retains.

import { DNS_LIMITS } from '../../../actors/node/ports/dns-limits.ts';
import type { PodRoute } from '../../../actors/node/ports/routes.ts';
import type { ContainerStatus } from '../../../actors/node/ports/runtime.ts';
import type { SimCluster } from '../../../lab/sim/cluster.ts';
import { Member } from '../../../lab/sim/member.ts';
import { SimNode } from '../../../lab/sim/node.ts';
import type { ProcessOptions, SimProcess } from '../../../lab/sim/process.ts';
import { CLUSTER } from '../../../lab/sim/trace.ts';
import { decode, HEADER } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import type { Headers, Message, Random } from '../../../messaging/ports.ts';
import { parseNodeVerb } from '../../../messaging/subjects.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { gatewayAddress } from '../../../schemas/pod-gateway.ts';
import { AgentModel, type AgentObserver, ModelMachine } from './agent-model.ts';
import type { ServiceRouting } from './service-checks.ts';
import { IMAGE } from './shapes.ts';
import type { StorageChecks } from './storage-checks.ts';

/** A pod that exists on a machine. */
export interface PodOnMachine {
  readonly uid: string;
  readonly name: string;
  readonly isRunning: boolean;
  /** Undefined if the pod has no IP, or if the node does not simulate IPs. */
  readonly address?: string;
}

export interface CheckedNode extends Member {
  readonly name: string;
  readonly cpuMillis: number;
  /** Makes all containers on this node healthy from now on. */
  heal(): void;
  pods(): Promise<PodOnMachine[]>;
  /** The routes to other nodes' pods. Undefined if the node does not manage routes. */
  routes(): Promise<readonly PodRoute[]> | undefined;
  /** The node's Service routing rules and DNS resolver. Undefined if it has none. */
  serviceRouting(): ServiceRouting | undefined;
  readonly address: string;
  /** Reads a file as the pod's main container sees it. Undefined if it cannot be read. */
  read(uid: string, path: string): Promise<string | undefined>;
}

export interface CheckedNodeOptions {
  readonly name: string;
  /** Default: the node name. */
  readonly machine?: string;
  readonly address: string;
  readonly cluster: SimCluster;
  readonly cpuMillis: number;
  readonly reservationMs: number;
  readonly reportsReady?: boolean;
  readonly random: Random;
  readonly observer: NodeObserverHooks;
}

export interface NodeObserverHooks extends Pick<AgentObserver, 'accepted'> {
  readonly storage: Pick<StorageChecks, 'provisioned' | 'unprovisioned'>;
  /** Called when the node's agent crashes and loses its in-memory state. */
  agentCrashed(node: string): void;
  /** Called when a container has started. `runs` lists all container instances in its sandbox. */
  started(node: CheckedNode, uid: string, container: string, runs: readonly ContainerStatus[]): void;
  /** Called when a container is stopped with a grace period. */
  stopping(
    node: CheckedNode,
    uid: string,
    container: string,
    runs: readonly ContainerStatus[],
    graceSeconds: number,
  ): void;
}

export class ModelNode extends Member implements CheckedNode {
  readonly name: string;
  readonly address: string;
  readonly cpuMillis: number;
  private readonly options: CheckedNodeOptions;
  private readonly disk: ModelMachine;
  private model: AgentModel | undefined;

  constructor(options: CheckedNodeOptions) {
    super(options.name, options.cluster.newProcess.bind(options.cluster));
    this.options = options;
    this.name = options.name;
    this.address = options.address;
    this.cpuMillis = options.cpuMillis;
    this.disk = new ModelMachine(options.name, options.cpuMillis);
  }

  protected boot(process: SimProcess): void {
    const { cluster, reservationMs, reportsReady, observer } = this.options;
    this.model = new AgentModel({
      process,
      cluster: CLUSTER,
      shards: cluster.shards,
      machine: this.disk,
      reservationMs,
      reportsReady,
      observer: {
        accepted: observer.accepted.bind(observer),
        started: (_machine, { uid }) => observer.started(this, uid, 'main', []),
      },
    });
    this.model.start();
  }

  override crash(): void {
    super.crash();
    this.model?.stop();
    this.model = undefined;
  }

  heal(): void {}

  routes(): undefined {}

  serviceRouting(): undefined {}

  async read(): Promise<undefined> {}

  async pods(): Promise<PodOnMachine[]> {
    const pods = [...this.disk.pods.values()];
    return pods.map(({ uid, name, state }) => ({ uid, name, isRunning: state !== 'starting' }));
  }
}

const POD_VERBS: ReadonlySet<string> = new Set(['offer', 'run', 'stop']);
const POD_UID = 'io.kubernetes.pod.uid';
const CONTAINER = 'io.kubernetes.container.name';

export class RealNode extends SimNode implements CheckedNode {
  readonly cpuMillis: number;
  private readonly options: CheckedNodeOptions;
  private isHealed = false;
  private arrivals = 0;

  constructor(options: CheckedNodeOptions) {
    const { cpuMillis, random } = options;
    const behavior = random.fork('lives');
    super(options.cluster, {
      ...options,
      agent: {
        capacity: { cpuMillis, memoryBytes: 8 * 1024 ** 3, pods: 110 },
        limits: { confirmMs: 40_000 },
      },
      runtime: {
        images: {
          [IMAGE.job]: {
            run: () => ({ exitAfterMs: 500 + behavior.below(20_000), exitCode: behavior.below(2) }),
          },
          [IMAGE.step]: { run: ({ attempt }) => initContainerRun(attempt, behavior) },
          [IMAGE.web]: { run: { serve: () => (!this.isHealed && behavior.next() < 0.2 ? undefined : {}) } },
        },
        onEvent: (event) => event.type === 'started' && void this.notifyObserver('started', event.id),
      },
    });
    this.options = options;
    this.cpuMillis = cpuMillis;
    const stopContainer = this.runtime.stopContainer.bind(this.runtime);
    this.runtime.stopContainer = async (id, graceSeconds) => {
      if (graceSeconds > 0) await this.notifyObserver('stopping', id, graceSeconds);
      return stopContainer(id, graceSeconds);
    };
  }

  override crash(): void {
    this.options.observer.agentCrashed(this.machine);
    super.crash();
  }

  protected override processOptions(): Partial<ProcessOptions> {
    const wrapMessage = (message: Message): Message => {
      const { subject, data, headers, reply } = message;
      const arrival = ++this.arrivals;
      const respond: Message['respond'] = (replyData, more) => {
        this.observeReply(subject, data, more ?? {}, arrival);
        message.respond(replyData, more);
      };
      return { subject, data, headers, reply, respond };
    };
    return { wrapMessage };
  }

  async pods(): Promise<PodOnMachine[]> {
    const [sandboxes, containers] = await Promise.all([
      this.runtime.listPodSandbox(),
      this.runtime.listContainers({ state: 'running' }),
    ]);
    const running = new Set(containers.map(({ labels }) => labels[POD_UID]));
    // An agent keeps the last sandbox that it has replaced, for the restart counts of its containers.
    const current = sandboxes.filter(
      ({ id, uid, attempt, state }) =>
        state === 'ready' ||
        containers.some(({ sandboxId }) => sandboxId === id) ||
        attempt !== Math.max(...sandboxes.filter((one) => one.uid === uid).map((one) => one.attempt)) - 1,
    );
    return Promise.all(
      current.map(async ({ id, uid, name }) => {
        // A sandbox that was removed in the meantime has no IP.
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

  serviceRouting(): ServiceRouting | undefined {
    const { dnsSockets: names } = this;
    if (!names || this.podCIDR === '') return undefined;
    const server = { address: gatewayAddress(this.podCIDR), port: DNS_LIMITS.port };
    const resolve = (bytes: Uint8Array) =>
      names.exchange({ server, bytes, way: 'udp', timeoutMs: 1_000, isAnswer: () => true });
    return { routes: this.packetRules.routes, resolve };
  }

  /** Observes a reply of the agent. A reply without an error means that the request was accepted. */
  private observeReply(subject: string, request: Uint8Array, headers: Headers, arrival: number): void {
    if (headers[HEADER.serviceErrorCode] !== undefined || !/\.node\.[^.]+\.[a-z]+$/.test(subject)) return;
    const verb = parseNodeVerb(subject);
    const { storage } = this.options.observer;
    const body = decode(request) as { uid: string; namespace: string; name: string; fence: number };
    const { name: volume } = body;
    if (verb === 'provision') storage.provisioned(this.machine, volume);
    if (verb === 'unprovision') storage.unprovisioned(this.machine, volume);
    if (!POD_VERBS.has(verb)) return;
    const { pod } = body as unknown as { pod?: KubeObject };
    const { uid, namespace, name } = pod ? { ...body, ...(pod.metadata as typeof body) } : body;
    const key = keyOf({ plural: 'pods', namespace, name });
    const { observer } = this.options;
    observer.accepted(this.name, verb as 'offer', uid, key, body.fence, arrival, this.machine);
  }

  heal(): void {
    this.isHealed = true;
  }

  async read(uid: string, path: string): Promise<string | undefined> {
    const running = await this.runtime.listContainers({ state: 'running', labels: { [POD_UID]: uid } });
    const main = running.find(({ name }) => name === 'main');
    return main && this.volumes.read(this.runtime.mountsOf(main.id), path);
  }

  private async notifyObserver(hook: 'started' | 'stopping', id: string, graceSeconds = 0): Promise<void> {
    const [container] = await this.runtime.listContainers({ id });
    const { [POD_UID]: uid = '', [CONTAINER]: name = '' } = container?.labels ?? {};
    if (!container || uid === '' || name === '') return;
    const { sandboxId } = container;
    const siblings = await this.runtime.listContainers({ sandboxId });
    const runs = await Promise.all(siblings.map((one) => this.runtime.containerStatus(one.id)));
    this.options.observer[hook](this, uid, name, runs, graceSeconds);
  }
}

/** An init container that may fail once or twice, and then succeeds. */
function initContainerRun(attempt: number, behavior: Random) {
  const exitCode = attempt < 2 && behavior.next() < 0.2 ? 1 : 0;
  return { exitAfterMs: 100 + behavior.below(3_000), exitCode };
}
