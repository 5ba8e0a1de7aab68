// Three hosts that schedule pods concurrently, one step at a time in any order. Each has its own view, which lags
// behind the bucket as far as the spec chooses. Node ranking, reservations and the conflict check after binding are the
// real code. This class takes the steps between them in place of the kernel.

import { Reservations } from '../../actors/node/agent/resources/reservations.ts';
import { verifyBinding } from '../../actors/pod/binding-conflicts.ts';
import { antiAffinityOnNode } from '../../actors/pod/scheduling/colocation.ts';
import { podInfoOf } from '../../actors/pod/scheduling/parse-pod.ts';
import { rankNodes } from '../../actors/pod/scheduling/ranking.ts';
import type { AllocatableResources } from '../../actors/pod/scheduling/scheduler-snapshot.ts';
import { ManualClock } from '../../messaging/memory/index.ts';
import { systemClock } from '../../messaging/system/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod as PodObject } from '../../schemas/pod/kind.ts';
import { SchedulingFixture } from './scheduling-fixture.ts';

export const HOSTS = 3;
const clock = systemClock();
/** A pod that has yielded or been refused this many times stays unscheduled. */
const MAX_ROUNDS = 20;

interface Entry {
  readonly key: string;
  readonly object: KubeObject;
  readonly value: string;
}

interface Pod {
  readonly host: number;
  readonly key: string;
  object: PodObject;
  /** The pod's latest revision. */
  revision: number;
  state: 'placing' | 'asking' | 'bound' | 'settled' | 'unplaced';
  ranked: string[];
  unassume: () => void;
  rounds: number;
}

export class ConcurrentSchedulers {
  readonly log: Entry[] = [];
  readonly reservations = new Map<string, Reservations>();
  readonly pods: Pod[];
  private readonly views: SchedulingFixture[];
  private readonly nodes: readonly KubeObject[];

  constructor(
    nodes: readonly KubeObject[],
    allocatable: readonly AllocatableResources[],
    pods: readonly PodObject[],
  ) {
    this.nodes = nodes;
    this.views = Array.from({ length: HOSTS }, () => new SchedulingFixture());
    for (const [index, node] of nodes.entries()) {
      this.reservations.set(node.metadata.name, new Reservations(allocatable[index]!, new ManualClock()));
      this.store(`nodes._.${node.metadata.name}`, node, 'ready');
    }
    this.pods = pods.map((object, index) => {
      const key = `pods.default.${object.metadata.name}`;
      const revision = this.store(key, object, 'placing');
      const nothing = { ranked: [], unassume: () => {}, rounds: 0 };
      return { host: index % HOSTS, key, object, revision, state: 'placing', ...nothing };
    });
    for (let host = 0; host < HOSTS; host += 1) this.advanceView(host, nodes.length);
  }

  /** Delivers up to `count` more entries to the host's view. */
  advanceView(host: number, count: number): void {
    const view = this.views[host]!;
    for (let n = 0; n < count && view.revision < this.log.length; n += 1) {
      const { key, object, value } = this.log[view.revision]!;
      view.deliver(key, object, value, view.revision + 1);
    }
  }

  /** Runs the next scheduling step of a pod. */
  async step(index: number): Promise<void> {
    const pod = this.pods[index]!;
    if (pod.state === 'placing') this.choose(pod);
    else if (pod.state === 'asking') this.offer(pod);
    else if (pod.state === 'bound') await this.checkBinding(pod);
  }

  /** Runs all pods to completion, with up-to-date views. */
  async finish(): Promise<void> {
    for (let round = 0; round < 10 * MAX_ROUNDS; round += 1) {
      for (let host = 0; host < HOSTS; host += 1) this.advanceView(host, this.log.length);
      if (this.pods.every(({ state }) => state === 'settled' || state === 'unplaced')) return;
      for (const index of this.pods.keys()) await this.step(index);
    }
    throw new Error(`no rest: ${this.pods.map(({ key, state }) => `${key} ${state}`).join(', ')}`);
  }

  private choose(pod: Pod): void {
    const { table } = this.views[pod.host]!;
    pod.rounds += 1;
    const { ranked } = rankNodes(podInfoOf(pod.object), table, 3);
    pod.ranked = ranked.map(({ node }) => node.name);
    if (pod.ranked.length > 0 && pod.rounds <= MAX_ROUNDS) this.assume(pod);
    else pod.state = 'unplaced';
  }

  private assume(pod: Pod): void {
    const { namespace = '', name } = pod.object.metadata;
    const { table } = this.views[pod.host]!;
    const id = { namespace, name };
    pod.unassume = table.assume(id, podInfoOf(pod.object), pod.ranked[0]!, pod.revision);
    pod.state = 'asking';
  }

  private offer(pod: Pod): void {
    const node = pod.ranked.shift()!;
    const { uid, requests, namespace, labels, affinityRules } = podInfoOf(pod.object);
    const nodeObject = this.nodes.find(({ metadata }) => metadata.name === node)!;
    const repels = antiAffinityOnNode(affinityRules, nodeObject.metadata.labels ?? {}, () => []);
    const reasons = this.reservations.get(node)!.offer(uid, requests, { namespace, labels, repels });
    if (reasons.length === 0) {
      this.commit(pod, { ...pod.object, spec: { ...pod.object.spec!, nodeName: node } }, 'bound');
      pod.state = 'bound';
      return;
    }
    pod.unassume();
    if (pod.ranked.length > 0) this.assume(pod);
    else pod.state = 'placing';
  }

  /** Checks a bound pod for conflicts. The host's view is first advanced to include the binding. */
  private async checkBinding(pod: Pod): Promise<void> {
    const { host, key, object, revision } = pod;
    const view = this.views[host]!;
    this.advanceView(host, Math.max(0, revision - view.revision));
    const { nodeName = '', ...spec } = object.spec!;
    const { namespace = '', name, uid = '' } = object.metadata;
    const history = async (of: string) =>
      this.log
        .map((entry, at) => ({ entry, revision: at + 1 }))
        .filter(({ entry }) => entry.key === of)
        .map(({ entry, revision: at }) => ({
          key: of,
          operation: 'put',
          revision: at,
          value: new TextEncoder().encode(
            JSON.stringify({ object: entry.object, actor: { value: entry.value, context: {} } }),
          ),
        }));
    const bucket = { history, lastRevision: async () => this.log.length, get: async () => undefined };
    const scope = {
      view: view.view,
      object,
      fence: revision,
      uid,
      cluster: 'spec',
      self: { plural: 'pods', namespace, name },
      world: { clock, store: { bucket: async () => bucket } },
    };
    const { verdict } = await verifyBinding(scope as never, nodeName);
    const reservations = this.reservations.get(nodeName)!;
    if (verdict === 'awaitingAffinity') return;
    if (verdict === 'valid') {
      const reasons = reservations.commit(uid, podInfoOf(object).requests);
      if (reasons.length > 0) throw new Error(`${key} was promised ${nodeName}, which says ${reasons}`);
      this.commit(pod, object, 'running');
      pod.state = 'settled';
      return;
    }
    this.commit(pod, object, 'yielding');
    reservations.release(uid);
    this.commit(pod, { ...object, spec }, 'placing');
    pod.state = 'placing';
  }

  private commit(pod: Pod, object: PodObject, value: string): void {
    pod.object = object;
    pod.revision = this.store(pod.key, object, value);
  }

  private store(key: string, object: KubeObject, value: string): number {
    this.log.push({ key, object, value });
    return this.log.length;
  }
}
