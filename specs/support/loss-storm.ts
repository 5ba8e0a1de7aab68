// One seeded simulation of node loss, host partitions, message loss and evictions. It checks its invariants at every
// commit.
import { type ActorRecord, decodeRecord } from '../../actors/kernel/store/record.ts';
import { CLUSTER } from '../../lab/sim/trace.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import type { Entry } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { ScriptedWorld } from '../sim/support/scripted-world.ts';
import { conditionOf } from './beating-world.ts';
import { podNamed } from './kernel-world.ts';

const NODES = 7;
const PODS = 7;
const ROUNDS = 40;
const SETTLE_SECONDS = 300;
/** How long pods tolerate an unreachable node, in seconds. */
const BEARS = 20;
/** The disruption budget's minAvailable. */
const KEPT = 4;
const PACE_MS = 10_000;
/** A change that is more recent than this may not have reached every host. */
const KNOWN_MS = 3_000;

/** The behaviour that a seed tests. In a combined run, each would mask violations of the other. */
export type Theme = 'loss' | 'budget';

const UNREACHABLE = 'node.kubernetes.io/unreachable';

export class LossStorm {
  /** The first invariant violation. */
  broken: { readonly invariant: string; readonly detail: string } | undefined;
  private readonly theme: Theme;
  private readonly random;
  private readonly world: ScriptedWorld;
  private readonly newest = new Map<string, ActorRecord>();
  private lastLetGoAt = Number.NEGATIVE_INFINITY;
  private disturbedSince = Number.POSITIVE_INFINITY;
  /** The period in which each node had the NoExecute taint. The entry is kept after the node recovers. */
  private readonly letGo = new Map<string, { from: number; to: number }>();

  constructor(seed: number, theme: Theme) {
    this.theme = theme;
    this.world = new ScriptedWorld(seed, NODES);
    this.random = seededRandom(`${theme}-${seed}`);
  }

  async run(): Promise<void> {
    const { world, random } = this;
    await world.start();
    world.network.buckets.get(bucketsOf(CLUSTER).objects)!.observe('>', {
      onEntry: (entry) => this.committed(entry),
      onGone: () => {},
    });
    await this.furnish();
    const endLoss = world.hold({ id: '', type: 'message-loss', percent: 2 });
    for (let round = 0; round < ROUNDS && !this.broken; round += 1) {
      if (this.theme === 'loss') this.strike();
      else await this.evict();
      if (random.next() < 0.1) this.cutOffHost();
      await world.timeline.advance(1_000 * (1 + random.below(15)));
    }
    endLoss();
    world.reconnect(...world.partitioned.keys());
    for (let second = 0; second < SETTLE_SECONDS && !this.broken; second += 10) {
      await world.timeline.advance(10_000);
      if (!this.unsettled()) return;
    }
    const why = this.unsettled();
    if (why) this.check(false, 'everything settles', why);
  }

  private async furnish(): Promise<void> {
    const { world } = this;
    const budget = {
      apiVersion: 'policy/v1',
      kind: 'PodDisruptionBudget',
      metadata: { name: 'web', namespace: 'default' },
      spec: { minAvailable: KEPT, selector: { matchLabels: { app: 'web' } } },
    };
    if (this.theme === 'budget') await world.timeline.until(world.client.create(budget));
    for (let index = 0; index < PODS; index += 1) await this.create(index);
    await world.timeline.advance(3_000);
  }

  private async create(index: number): Promise<void> {
    const key = UNREACHABLE;
    const tolerations = [{ key, operator: 'Exists', effect: 'NoExecute', tolerationSeconds: BEARS }];
    const pod = podNamed(`p${index}`, { tolerations, terminationGracePeriodSeconds: 1 });
    pod.metadata.labels = { app: 'web' };
    await this.world.timeline.until(this.world.client.create(pod).catch(() => undefined));
  }

  /** Partitions or reconnects one node or many. */
  private strike(): void {
    const { world, random } = this;
    const names = [...world.simNodes.keys()];
    const away = names.filter((name) => world.partitioned.has(name));
    const draw = random.next();
    if (draw < 0.25) world.partition(names[random.below(NODES)]!);
    else if (draw < 0.35) world.partition(...names.filter(() => random.next() < 0.7));
    else if (draw < 0.6 && away.length > 0) world.reconnect(away[random.below(away.length)]!);
    else if (draw < 0.68) world.reconnect(...away);
  }

  /** Sends two concurrent evictions, and sometimes recreates a pod. */
  private async evict(): Promise<void> {
    const { world, random } = this;
    const ask = () => world.client.evict(`p${random.below(PODS)}`).catch(() => undefined);
    await world.timeline.until(Promise.all([ask(), ask()]));
    if (random.next() < 0.4) await this.create(random.below(PODS));
  }

  private cutOffHost(): void {
    const { world, random } = this;
    for (const host of ['h1', 'h2']) world.reconnect(host);
    if (random.next() < 0.7) world.partition(`h${1 + random.below(2)}`);
  }

  private check(holds: boolean, invariant: string, detail: string): void {
    if (!holds) this.broken ??= { invariant, detail };
  }

  private committed({ key, value, operation, createdAt }: Entry): void {
    const before = this.newest.get(key);
    if (operation === 'delete') {
      this.newest.delete(key);
      return;
    }
    const now = decodeRecord(value, key);
    this.newest.set(key, now);
    if (key.startsWith('nodes.')) this.nodeChanged(key, before?.object, now.object, createdAt);
    else if (key.startsWith('pods.') && !before?.object.metadata.deletionTimestamp) {
      if (now.object.metadata.deletionTimestamp) this.podLeaves(key, now.object, createdAt);
    }
  }

  private nodeChanged(key: string, before: KubeObject | undefined, now: KubeObject, at: number): void {
    const [was, is] = [isLetGo(before), isLetGo(now)];
    if (is && !was) {
      const paceMs = at - this.lastLetGoAt;
      this.check(paceMs >= PACE_MS - 1_000, 'one node at a time', `${key} ${paceMs} ms after another`);
      const disturbedMs = at - this.disturbedSince;
      this.check(disturbedMs < KNOWN_MS, 'a disturbed zone lets nobody go', `${key}, for ${disturbedMs} ms`);
      this.lastLetGoAt = at;
      this.letGo.set(key, { from: at, to: Number.POSITIVE_INFINITY });
    } else if (was && !is) this.letGo.set(key, { ...this.letGo.get(key)!, to: at });
    const unready = [...this.newest].filter(
      ([one, { object }]) => one.startsWith('nodes.') && !isReady(object),
    );
    const isDisturbed = unready.length > 2 && unready.length / NODES >= 0.55;
    if (!isDisturbed) this.disturbedSince = Number.POSITIVE_INFINITY;
    else this.disturbedSince = Math.min(this.disturbedSince, at);
  }

  private podLeaves(key: string, pod: KubeObject, at: number): void {
    const { reason } = conditionOf(pod, 'DisruptionTarget') ?? {};
    if (reason === 'DeletionByTaintManager') {
      const { nodeName } = pod.spec as { nodeName: string };
      const { from, to } = this.letGo.get(`nodes._.${nodeName}`) ?? { from: at, to: at };
      const text = `${key} after ${at - from} ms, ${at - to} ms after its node came back`;
      this.check(at - from >= (BEARS - 1) * 1_000, 'pods bear what they say', text);
      this.check(at - to < KNOWN_MS, 'a node that came back keeps its pods', text);
    }
    if (reason === 'EvictionByEvictionAPI') {
      const staying = [...this.newest].filter(
        ([one, { object }]) =>
          one.startsWith('pods.') && !object.metadata.deletionTimestamp && isReady(object),
      );
      this.check(staying.length >= KEPT, 'an eviction keeps to the budget', `${staying.length} are left`);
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

function isLetGo(node: KubeObject | undefined): boolean {
  const { taints = [] } = (node?.spec ?? {}) as { taints?: { key: string; effect: string }[] };
  return taints.some(({ key, effect }) => key === UNREACHABLE && effect === 'NoExecute');
}
