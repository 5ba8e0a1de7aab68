// Three hosts that schedule pods concurrently, one step at a time in any order. Each has its own view, which lags
// behind the bucket as far as the spec chooses. Node ranking, reservations and the conflict check after binding are the
// real code. This class takes the steps between them in place of the kernel.
import { Promises } from '../../actors/node/agent/resources/promises.ts';
import { standingOf } from '../../actors/pod/bound-first.ts';
import { repelledOn } from '../../actors/pod/scheduling/beside.ts';
import { choose } from '../../actors/pod/scheduling/choose.ts';
import type { Room } from '../../actors/pod/scheduling/scene.ts';
import { wantedOf } from '../../actors/pod/scheduling/wanted.ts';
import { ManualClock } from '../../messaging/memory/index.ts';
import { systemClock } from '../../messaging/system/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { SpecScene } from './scene.ts';

export const HOSTS = 3;
const clock = systemClock();
/** A pod that has yielded or been refused this many times stays unscheduled. */
const MOST_ROUNDS = 20;

interface Entry {
  readonly key: string;
  readonly object: KubeObject;
  readonly value: string;
}

interface Pod {
  readonly host: number;
  readonly key: string;
  object: KubeObject;
  /** The pod's latest revision. */
  revision: number;
  state: 'placing' | 'asking' | 'bound' | 'settled' | 'unplaced';
  ranked: string[];
  takeBack: () => void;
  rounds: number;
}

export class PlacingHosts {
  readonly log: Entry[] = [];
  readonly promises = new Map<string, Promises>();
  readonly pods: Pod[];
  private readonly scenes: SpecScene[];
  private readonly nodes: readonly KubeObject[];

  constructor(nodes: readonly KubeObject[], rooms: readonly Room[], pods: readonly KubeObject[]) {
    this.nodes = nodes;
    this.scenes = Array.from({ length: HOSTS }, () => new SpecScene());
    for (const [index, node] of nodes.entries()) {
      this.promises.set(node.metadata.name, new Promises(rooms[index]!, new ManualClock()));
      this.store(`nodes._.${node.metadata.name}`, node, 'ready');
    }
    this.pods = pods.map((object, index) => {
      const key = `pods.default.${object.metadata.name}`;
      const revision = this.store(key, object, 'placing');
      const nothing = { ranked: [], takeBack: () => {}, rounds: 0 };
      return { host: index % HOSTS, key, object, revision, state: 'placing', ...nothing };
    });
    for (let host = 0; host < HOSTS; host += 1) this.show(host, nodes.length);
  }

  /** Delivers up to `count` more entries to the host's view. */
  show(host: number, count: number): void {
    const scene = this.scenes[host]!;
    for (let n = 0; n < count && scene.revision < this.log.length; n += 1) {
      const { key, object, value } = this.log[scene.revision]!;
      scene.deliver(key, object, value, scene.revision + 1);
    }
  }

  /** Runs the next scheduling step of a pod. */
  async step(index: number): Promise<void> {
    const pod = this.pods[index]!;
    if (pod.state === 'placing') this.choose(pod);
    else if (pod.state === 'asking') this.ask(pod);
    else if (pod.state === 'bound') await this.lookAgain(pod);
  }

  /** Runs all pods to completion, with up-to-date views. */
  async finish(): Promise<void> {
    for (let round = 0; round < 10 * MOST_ROUNDS; round += 1) {
      for (let host = 0; host < HOSTS; host += 1) this.show(host, this.log.length);
      if (this.pods.every(({ state }) => state === 'settled' || state === 'unplaced')) return;
      for (const index of this.pods.keys()) await this.step(index);
    }
    throw new Error(`no rest: ${this.pods.map(({ key, state }) => `${key} ${state}`).join(', ')}`);
  }

  private choose(pod: Pod): void {
    const { table } = this.scenes[pod.host]!;
    pod.rounds += 1;
    const { ranked } = choose(wantedOf(pod.object), table, 3);
    pod.ranked = ranked.map(({ node }) => node.name);
    if (pod.ranked.length > 0 && pod.rounds <= MOST_ROUNDS) this.expect(pod);
    else pod.state = 'unplaced';
  }

  private expect(pod: Pod): void {
    const { namespace = '', name } = pod.object.metadata;
    const { table } = this.scenes[pod.host]!;
    const id = { namespace, name };
    pod.takeBack = table.expect(id, wantedOf(pod.object), pod.ranked[0]!, pod.revision);
    pod.state = 'asking';
  }

  private ask(pod: Pod): void {
    const node = pod.ranked.shift()!;
    const { uid, requests, namespace, labels, rules } = wantedOf(pod.object);
    const there = this.nodes.find(({ metadata }) => metadata.name === node)!;
    const repels = repelledOn(rules, there.metadata.labels ?? {}, () => []);
    const reasons = this.promises.get(node)!.offer(uid, requests, { namespace, labels, repels });
    if (reasons.length === 0) {
      this.commit(pod, { ...pod.object, spec: { ...pod.object.spec, nodeName: node } }, 'bound');
      pod.state = 'bound';
      return;
    }
    pod.takeBack();
    if (pod.ranked.length > 0) this.expect(pod);
    else pod.state = 'placing';
  }

  /** Checks a bound pod for conflicts. The host's view is first advanced to include the binding. */
  private async lookAgain(pod: Pod): Promise<void> {
    const { host, key, object, revision } = pod;
    const scene = this.scenes[host]!;
    this.show(host, Math.max(0, revision - scene.revision));
    const { nodeName, ...spec } = object.spec as { nodeName: string };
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
    const scope = {
      view: scene.view,
      object,
      fence: revision,
      uid,
      cluster: 'spec',
      self: { plural: 'pods', namespace, name },
      world: { clock, store: { bucket: async () => ({ history }) } },
    };
    const { verdict } = await standingOf(scope as never, nodeName);
    const promises = this.promises.get(nodeName)!;
    if (verdict === 'waits') return;
    if (verdict === 'stays') {
      const reasons = promises.commit(uid, wantedOf(object).requests);
      if (reasons.length > 0) throw new Error(`${key} was promised ${nodeName}, which says ${reasons}`);
      this.commit(pod, object, 'running');
      pod.state = 'settled';
      return;
    }
    this.commit(pod, object, 'yielding');
    promises.release(uid);
    this.commit(pod, { ...object, spec }, 'placing');
    pod.state = 'placing';
  }

  private commit(pod: Pod, object: KubeObject, value: string): void {
    pod.object = object;
    pod.revision = this.store(pod.key, object, value);
  }

  private store(key: string, object: KubeObject, value: string): number {
    this.log.push({ key, object, value });
    return this.log.length;
  }
}
