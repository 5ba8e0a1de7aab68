// A test cluster whose nodes send heartbeats while the spec advances the clock. A spec can silence or partition a node.
import type { StartHostOptions } from '../../actors/host.ts';
import { encode } from '../../messaging/envelope.ts';
import type { MessageFate } from '../../messaging/memory/faults.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { FakeAgent } from './fake-agent.ts';
import { KernelWorld, podNamed } from './kernel-world.ts';
import { WORKLOAD_KINDS } from './kind-sets.ts';

const HEARTBEAT_MS = 1_000;

export class HeartbeatWorld extends KernelWorld {
  protected override builtInKinds = WORKLOAD_KINDS;
  readonly agents = new Map<string, FakeAgent>();
  readonly silent = new Set<string>();
  readonly api = this.client();
  /** Decides whether each message is delivered. By default, all are. */
  onMessage: (() => MessageFate) | undefined;
  private readonly heartbeatBus = this.network.bus('hearts');

  /** Starts nodes `n1`, `n2`, … with the given labels, and hosts `h1`, `h2`, … */
  static async start(
    nodes: number,
    options: { hosts?: number; labels?: (index: number) => object; host?: Partial<StartHostOptions> } = {},
  ): Promise<HeartbeatWorld> {
    const world = new HeartbeatWorld();
    for (let index = 1; index <= (options.hosts ?? 1); index += 1)
      await world.host(`h${index}`, options.host);
    for (let index = 1; index <= nodes; index += 1) {
      const name = `n${index}`;
      world.agents.set(name, await world.agent(name));
      const labels = options.labels?.(index);
      if (labels) await world.clock.until(world.api.patch('nodes', name, { metadata: { labels } }));
    }
    return world;
  }

  /** Advances the clock. Every node that is not silenced sends one heartbeat per second. */
  advanceSeconds(seconds: number): Promise<void> {
    return this.clock.advanceInSteps(Math.ceil(seconds) * 1_000, HEARTBEAT_MS, () => {
      for (const name of this.agents.keys()) {
        if (!this.silent.has(name))
          this.heartbeatBus.publish(subjectsOf(this.cluster).beat(name), encode({}));
      }
    });
  }

  /** Partitions these nodes from the network in both directions. */
  partition(...names: string[]): void {
    for (const name of names) this.silent.add(name);
    this.applyFaults();
  }

  heal(...names: string[]): void {
    for (const name of names) this.silent.delete(name);
    this.applyFaults();
  }

  private applyFaults(): void {
    const { onMessage } = this;
    this.network.faults = { connected: (client) => !this.silent.has(client), onMessage };
    this.network.refresh();
  }

  async node(name: string): Promise<KubeObject> {
    return this.clock.until(this.api.get('nodes', name));
  }

  /** Returns the status of the node's Ready condition, and its taints as `key:effect` without the common prefix. */
  async nodeState(name: string): Promise<{ ready: string | undefined; taints: string[] }> {
    const { spec, status } = (await this.node(name)) as any;
    const taints = (spec.taints ?? []).map(
      ({ key, effect }: { key: string; effect: string }) =>
        `${key.replace('node.kubernetes.io/', '')}:${effect}`,
    );
    return {
      ready: status.conditions.find(({ type }: { type: string }) => type === 'Ready')?.status,
      taints,
    };
  }

  /** Returns the nodes that have a NoExecute taint, whose pods are being evicted. */
  async evictingNodes(): Promise<string[]> {
    const { items } = await this.clock.until(this.api.list('nodes'));
    const hasNoExecuteTaint = ({ spec }: any) =>
      spec.taints?.some(({ effect }: any) => effect === 'NoExecute');
    return items.filter(hasNoExecuteTaint).map(({ metadata }) => metadata.name);
  }

  async pod(name: string): Promise<any> {
    return this.clock.until(this.api.get('pods', name));
  }

  /** Creates a pod on this node and waits until it runs. */
  async runPod(name: string, node: string, more: object = {}): Promise<any> {
    await this.clock.until(this.api.create(podNamed(name, { nodeName: node, ...more })));
    await this.advanceSeconds(2);
    return this.pod(name);
  }

  async exists(name: string): Promise<boolean> {
    const { items } = await this.clock.until(this.api.list('pods', { namespace: 'default' }));
    return items.some(({ metadata }) => metadata.name === name);
  }

  async events(reason: string): Promise<string[]> {
    const { items } = await this.clock.until(this.api.list('events'));
    return items.filter((event) => event.reason === reason).map(({ message }) => String(message));
  }
}

/** Returns the object's condition of this type, if it has one. */
export function conditionOf(object: any, type: string): any {
  return object.status?.conditions?.find((condition: { type: string }) => condition.type === type);
}
