// One seeded simulation of node loss, host partitions, message loss and evictions. It checks its invariants at every
// commit.
import { type ActorRecord, decodeRecord } from '../../actors/runtime/index.ts';
import { CLUSTER } from '../../lab/sim/trace.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import type { Entry } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { ScriptedWorld } from '../sim/support/scripted-world.ts';
import { conditionOf } from './heartbeat-world.ts';
import { podNamed } from './kernel-world.ts';

const NODES = 7;
const PODS = 7;
const ROUNDS = 40;
const SETTLE_SECONDS = 300;
/** How long pods tolerate an unreachable node, in seconds. */
const TOLERATION_SECONDS = 20;
/** The disruption budget's minAvailable. */
const MIN_AVAILABLE = 4;
const EVICTION_INTERVAL_MS = 10_000;
/** A change that is more recent than this may not have reached every host. */
const PROPAGATION_MS = 3_000;

/** The behaviour that a seed tests. In a combined run, each would mask violations of the other. */
export type NodeLossMode = 'loss' | 'budget';

const UNREACHABLE = 'node.kubernetes.io/unreachable';

export class NodeLossSimulation {
  /** The first invariant violation. */
  violation: { readonly invariant: string; readonly detail: string } | undefined;
  private readonly mode: NodeLossMode;
  private readonly random;
  private readonly world: ScriptedWorld;
  private readonly newest = new Map<string, ActorRecord>();
  private lastTaintedAt = Number.NEGATIVE_INFINITY;
  private disruptedSince = Number.POSITIVE_INFINITY;
  /** The period in which each node had the NoExecute taint. The entry is kept after the node recovers. */
  private readonly taintPeriods = new Map<string, { from: number; to: number }>();

  constructor(seed: number, mode: NodeLossMode) {
    this.mode = mode;
    this.world = new ScriptedWorld(seed, NODES);
    this.random = seededRandom(`${mode}-${seed}`);
  }

  async run(): Promise<void> {
    const { world, random } = this;
    await world.start();
    world.network.buckets.get(bucketsOf(CLUSTER).objects)!.observe('>', {
      onEntry: (entry) => this.onCommit(entry),
      onBucketClosed: () => {},
    });
    await this.createWorkload();
    const endLoss = world.hold({ id: '', type: 'message-loss', percent: 2 });
    for (let round = 0; round < ROUNDS && !this.violation; round += 1) {
      if (this.mode === 'loss') this.injectNodeFault();
      else await this.evict();
      if (random.next() < 0.1) this.partitionHost();
      await world.timeline.advance(1_000 * (1 + random.below(15)));
    }
    endLoss();
    world.reconnect(...world.partitioned.keys());
    for (let second = 0; second < SETTLE_SECONDS && !this.violation; second += 10) {
      await world.timeline.advance(10_000);
      if (!this.unsettled()) return;
    }
    const why = this.unsettled();
    if (why) this.check(false, 'everything settles', why);
  }

  private async createWorkload(): Promise<void> {
    const { world } = this;
    const budget = {
      apiVersion: 'policy/v1',
      kind: 'PodDisruptionBudget',
      metadata: { name: 'web', namespace: 'default' },
      spec: { minAvailable: MIN_AVAILABLE, selector: { matchLabels: { app: 'web' } } },
    };
    if (this.mode === 'budget') await world.timeline.until(world.client.create(budget));
    for (let index = 0; index < PODS; index += 1) await this.create(index);
    await world.timeline.advance(3_000);
  }

  private async create(index: number): Promise<void> {
    const key = UNREACHABLE;
    const tolerations = [
      { key, operator: 'Exists', effect: 'NoExecute', tolerationSeconds: TOLERATION_SECONDS },
    ];
    const pod = podNamed(`p${index}`, { tolerations, terminationGracePeriodSeconds: 1 });
    pod.metadata.labels = { app: 'web' };
    await this.world.timeline.until(this.world.client.create(pod).catch(() => undefined));
  }

  /** Partitions or reconnects one node or many. */
  private injectNodeFault(): void {
    const { world, random } = this;
    const names = [...world.simNodes.keys()];
    const partitionedNodes = names.filter((name) => world.partitioned.has(name));
    const draw = random.next();
    if (draw < 0.25) world.partition(names[random.below(NODES)]!);
    else if (draw < 0.35) world.partition(...names.filter(() => random.next() < 0.7));
    else if (draw < 0.6 && partitionedNodes.length > 0)
      world.reconnect(partitionedNodes[random.below(partitionedNodes.length)]!);
    else if (draw < 0.68) world.reconnect(...partitionedNodes);
  }

  /** Sends two concurrent evictions, and sometimes recreates a pod. */
  private async evict(): Promise<void> {
    const { world, random } = this;
    const evictRandomPod = () => world.client.evict(`p${random.below(PODS)}`).catch(() => undefined);
    await world.timeline.until(Promise.all([evictRandomPod(), evictRandomPod()]));
    if (random.next() < 0.4) await this.create(random.below(PODS));
  }

  private partitionHost(): void {
    const { world, random } = this;
    for (const host of ['h1', 'h2']) world.reconnect(host);
    if (random.next() < 0.7) world.partition(`h${1 + random.below(2)}`);
  }

  private check(holds: boolean, invariant: string, detail: string): void {
    if (!holds) this.violation ??= { invariant, detail };
  }

  private onCommit({ key, value, operation, createdAt }: Entry): void {
    const before = this.newest.get(key);
    if (operation === 'delete') {
      this.newest.delete(key);
      return;
    }
    const now = decodeRecord(value, key);
    this.newest.set(key, now);
    if (key.startsWith('nodes.')) this.nodeChanged(key, before?.object, now.object, createdAt);
    else if (key.startsWith('pods.') && !before?.object.metadata.deletionTimestamp) {
      if (now.object.metadata.deletionTimestamp) this.onPodDeletion(key, now.object, createdAt);
    }
  }

  private nodeChanged(key: string, before: KubeObject | undefined, now: KubeObject, at: number): void {
    const [was, is] = [hasUnreachableTaint(before), hasUnreachableTaint(now)];
    if (is && !was) {
      const paceMs = at - this.lastTaintedAt;
      this.check(
        paceMs >= EVICTION_INTERVAL_MS - 1_000,
        'nodes are evicted one at a time',
        `${key} ${paceMs} ms after another`,
      );
      const disruptedMs = at - this.disruptedSince;
      this.check(
        disruptedMs < PROPAGATION_MS,
        'no node is evicted in a disrupted zone',
        `${key}, for ${disruptedMs} ms`,
      );
      this.lastTaintedAt = at;
      this.taintPeriods.set(key, { from: at, to: Number.POSITIVE_INFINITY });
    } else if (was && !is) this.taintPeriods.set(key, { ...this.taintPeriods.get(key)!, to: at });
    const unready = [...this.newest].filter(
      ([one, { object }]) => one.startsWith('nodes.') && !isReady(object),
    );
    const isDisrupted = unready.length > 2 && unready.length / NODES >= 0.55;
    if (!isDisrupted) this.disruptedSince = Number.POSITIVE_INFINITY;
    else this.disruptedSince = Math.min(this.disruptedSince, at);
  }

  private onPodDeletion(key: string, pod: KubeObject, at: number): void {
    const { reason } = conditionOf(pod, 'DisruptionTarget') ?? {};
    if (reason === 'DeletionByTaintManager') {
      const { nodeName } = pod.spec as { nodeName: string };
      const { from, to } = this.taintPeriods.get(`nodes._.${nodeName}`) ?? { from: at, to: at };
      const text = `${key} after ${at - from} ms, ${at - to} ms after its node came back`;
      this.check(
        at - from >= (TOLERATION_SECONDS - 1) * 1_000,
        'pods are not evicted before their toleration expires',
        text,
      );
      this.check(at - to < PROPAGATION_MS, 'a recovered node keeps its pods', text);
    }
    if (reason === 'EvictionByEvictionAPI') {
      const available = [...this.newest].filter(
        ([one, { object }]) =>
          one.startsWith('pods.') && !object.metadata.deletionTimestamp && isReady(object),
      );
      this.check(
        available.length >= MIN_AVAILABLE,
        'an eviction respects the disruption budget',
        `${available.length} are left`,
      );
    }
  }

  /** Returns why the cluster has not converged, or undefined if it has. */
  private unsettled(): string | undefined {
    for (const [key, { object, actor }] of this.newest) {
      if (key.startsWith('nodes.') && (!isReady(object) || (object.spec as { taints?: object[] }).taints)) {
        return `${key} is not as before`;
      }
      if (!key.startsWith('pods.')) continue;
      if (object.metadata.deletionTimestamp) return `${key} is still leaving`;
      if (!isReady(object) || actor.context.node) return `${key} is not ready`;
      if (Object.keys(actor.deadlines).length > 0) return `${key} has deadlines`;
    }
    return undefined;
  }
}

function isReady(object: KubeObject): boolean {
  return conditionOf(object, 'Ready')?.status === 'True';
}

function hasUnreachableTaint(node: KubeObject | undefined): boolean {
  const { taints = [] } = (node?.spec ?? {}) as { taints?: { key: string; effect: string }[] };
  return taints.some(({ key, effect }) => key === UNREACHABLE && effect === 'NoExecute');
}
