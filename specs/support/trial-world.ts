// A cluster in virtual time whose pods share seeded NATS traffic: requests in a queue group, or a consumer's messages.
// A pod's behaviour is a `Release`, which its template carries as the container's argument.
import { type Cluster, startCluster } from 'troupe';
import { seededRandom } from '../../messaging/memory/index.ts';
import type { Random } from '../../messaging/ports.ts';
import { consumer, podTraffic, subscription } from './scripted-traffic.ts';

export interface Release {
  /** Tells equal releases apart. */
  readonly name: string;
  /** The shares of its work that it fails, never ends, and refuses with a code of 400. */
  readonly fails?: number;
  readonly hangs?: number;
  readonly refuses?: number;
  /** It behaves well for this long. */
  readonly soundMs?: number;
  readonly subscribesAfterMs?: number;
  readonly crashesAfterMs?: number;
  readonly ignoresTerm?: boolean;
}

export interface Load {
  /** Messages per second, for all pods together. */
  readonly rate: number;
  readonly isWorker?: boolean;
  /** The mean time of a piece of work. */
  readonly takesMs?: number;
  /** The share of the work that fails in any release. */
  readonly fails?: number;
  /** The share that any release refuses. */
  readonly refuses?: number;
  /** The most messages that a worker holds. */
  readonly batch?: number;
}

const ACK_WAIT_MS = 30_000;
const MAX_DELIVERIES = 5;

class ModelPod {
  readonly counts = { received: 0, again: 0, done: 0, failed: 0, refused: 0 };
  open = 0;
  stopsAt = Infinity;
  readonly release: Release;
  readonly startedAt: number;

  constructor(release: Release, startedAt: number) {
    this.release = release;
    this.startedAt = startedAt;
    if (release.crashesAfterMs !== undefined) this.stopsAt = startedAt + release.crashesAfterMs;
  }

  isSubscribed(at: number): boolean {
    return at >= this.startedAt + (this.release.subscribesAfterMs ?? 0) && at < this.stopsAt;
  }
}

/** The traffic of one Deployment. It is generated when a node reads it, or a pod starts or stops. */
export class Traffic {
  readonly pods: ModelPod[] = [];
  /** While a dependency is down, all work fails, or waits for its return. */
  outage: { from: number; until: number; hangs?: boolean } | undefined;
  /** Sorted by time. */
  private readonly agenda: { at: number; run: () => void }[] = [];
  private readonly backlog: number[] = [];
  private readonly load: Load;
  private readonly random: Random;

  constructor(load: Load, random: Random, now: number) {
    this.load = load;
    this.random = random;
    if (load.rate > 0) this.arrive(now);
  }

  advance(now: number): void {
    while ((this.agenda[0]?.at ?? Infinity) <= now) this.agenda.shift()!.run();
  }

  countsOf(pod: ModelPod, now: number) {
    this.advance(now);
    const { received, again, done, failed, refused } = pod.counts;
    const { isWorker, takesMs = 5 } = this.load;
    if (!pod.isSubscribed(now)) return podTraffic({ since: pod.startedAt });
    const acks = { deliveries: received, redeliveries: again, acks: done - failed, naks: failed };
    const replies = { requests: received, replies: done, errors: failed + refused, callerErrors: refused };
    const work = isWorker
      ? { consumers: [consumer('ORDERS/work', { ...acks, ackMs: done > 0 ? takesMs : undefined })] }
      : { subscriptions: [subscription('prices.get', { ...replies, latencyMs: takesMs })] };
    return podTraffic({ since: pod.startedAt, ...work });
  }

  private at(at: number, run: () => void): void {
    this.agenda.splice(this.agenda.findLastIndex((one) => one.at <= at) + 1, 0, { at, run });
  }

  private exponential(meanMs: number): number {
    return -Math.log(1 - this.random.next()) * meanMs;
  }

  private arrive(now: number): void {
    const at = now + this.exponential(1_000 / this.load.rate);
    this.at(at, () => {
      this.deliver(at, 1);
      this.arrive(at);
    });
  }

  private deliver(now: number, delivery: number): void {
    const { random, outage } = this;
    const { isWorker, takesMs = 5, fails = 0, batch = Infinity } = this.load;
    const serving = this.pods.filter((one) => one.isSubscribed(now) && one.open < batch);
    const pod = serving.length > 0 ? serving[random.below(serving.length)] : undefined;
    if (!pod) return void (isWorker && this.backlog.push(delivery));
    const redeliver = (at: number) =>
      isWorker && delivery < MAX_DELIVERIES && this.at(at, () => this.deliver(at, delivery + 1));
    const release = now - pod.startedAt < (pod.release.soundMs ?? 0) ? { name: '' } : pod.release;
    pod.counts.received += 1;
    pod.counts.again += Number(delivery > 1);
    pod.open += 1;
    if (random.next() < (release.hangs ?? 0)) return void redeliver(now + ACK_WAIT_MS);
    const isDown = outage !== undefined && now >= outage.from && now < outage.until;
    const hasFailed =
      (isDown && !outage.hangs) || random.next() < fails || random.next() < (release.fails ?? 0);
    const endsAt = (isDown && outage.hangs ? outage.until : now) + this.exponential(takesMs);
    this.at(endsAt, () => {
      pod.open -= 1;
      pod.counts.done += 1;
      pod.counts.failed += Number(hasFailed);
      pod.counts.refused += Number(!hasFailed && random.next() < (release.refuses ?? this.load.refuses ?? 0));
      if (hasFailed) redeliver(endsAt + 200);
      if (this.backlog.length > 0) this.deliver(endsAt, this.backlog.shift()!);
    });
  }
}

export const TRIED = { 'troupe.dev/trial': '30s' };

export class TrialWorld {
  cluster!: Cluster;
  readonly traffic = new Map<string, Traffic>();
  readonly random: Random;
  /** The behaviour of every pod that starts from now on, as if it came from a Secret. */
  startsAs: Partial<Release> = {};

  private constructor(seed: number) {
    this.random = seededRandom(`trials ${seed}`);
  }

  static async start(seed = 1, hosts = 1): Promise<TrialWorld> {
    const world = new TrialWorld(seed);
    const images = { app: { run: ({ args }: any) => world.run(args[0], JSON.parse(args[1])) } };
    world.cluster = await startCluster({ time: 'virtual', seed, hosts, nodes: 2, images, onWarning() {} });
    const annotations = { 'nats.troupe.dev/subscribe': 'prices.get' };
    await world.cluster.resource('serviceaccounts').apply({ metadata: { name: 'app', annotations } });
    return world;
  }

  get now(): number {
    return this.cluster.clock.now();
  }

  template(name: string, release: Release, spec: object = {}) {
    const containers = [{ name: 'main', image: 'app', args: [name, JSON.stringify(release)] }];
    return { metadata: { labels: { app: name } }, spec: { serviceAccountName: 'app', containers, ...spec } };
  }

  /** Creates a Deployment of three replicas, whose release is `v1`. */
  deploy(name: string, load: Load, spec: object = {}, annotations: Record<string, string> = TRIED) {
    this.traffic.set(name, new Traffic(load, this.random.fork(name), this.now));
    const template = this.template(name, { name: 'v1' });
    return this.cluster.resource('deployments').create({
      metadata: { name, annotations },
      spec: { replicas: 3, selector: { matchLabels: { app: name } }, template, ...spec },
    });
  }

  release(name: string, release: Release, spec: object = {}) {
    return this.cluster.patch('deployments', name, {
      spec: { template: this.template(name, release, spec) },
    });
  }

  private run(name: string, release: Release) {
    const traffic = this.traffic.get(name)!;
    traffic.advance(this.now);
    const pod = new ModelPod({ ...release, ...this.startsAs }, this.now);
    traffic.pods.push(pod);
    return {
      traffic: (now: number) => traffic.countsOf(pod, now),
      ignoresTerm: release.ignoresTerm,
      ...(release.crashesAfterMs !== undefined && { exitAfterMs: release.crashesAfterMs, exitCode: 1 }),
      onTerm: () => {
        traffic.advance(this.now);
        if (!release.ignoresTerm) pod.stopsAt = this.now;
      },
    };
  }
}

export function trialOf({ status }: any): { status: string; reason: string; message: string } | undefined {
  return status?.conditions?.find(({ type }: any) => type === 'TrialPassed');
}
