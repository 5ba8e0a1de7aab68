// One seeded simulation of a Job under faults. Hosts and agents crash and pause, messages and writes are lost, delayed
// or duplicated, pods are deleted, and the Job is scaled, suspended and resumed. At every commit, active pods must not
// exceed the parallelism, nor counted successes the real ones. In the end, each success must be counted exactly once.
import { type ActorRecord, decodeRecord } from '../../actors/runtime/index.ts';
import { type Client, clientOf } from '../../client/index.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import type { Entry, Random } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import type { Job } from '../../schemas/workload/job.ts';
import { CLUSTER, SwarmCluster } from '../sim/support/cluster.ts';
import { IMAGE } from '../sim/support/shapes.ts';
import type { Swarm } from '../sim/support/swarm.ts';
import { advanceUntilDone } from './advance-until-done.ts';
import { SWARM as ROLLOUTS } from './rollout-simulation.ts';
import { job, template } from './workloads.ts';

const SWARM: Partial<Swarm> = {
  ...ROLLOUTS,
  nodes: 3,
  realAgents: true,
  services: false,
  processFaults: { ...ROLLOUTS.processFaults!, crashAgent: true },
  faultEveryMs: 6_000,
};
const COMPLETIONS = 12;
const ROUNDS = 8;
/** Long, because consecutive pod failures increase the back-off. */
const SETTLE_SECONDS = 3_600;

export class JobSimulation {
  private readonly cluster: SwarmCluster;
  private readonly random: Random;
  /** In an Indexed Job, failures are ignored and a pod is replaced only after it has terminated. */
  private readonly isIndexed: boolean;
  private users!: Client;
  private violation: string | undefined;
  private maxParallelism = 3;
  private readonly pods = new Map<string, ActorRecord>();
  /** UIDs of succeeded pods. A pod that was already being deleted may or may not count, so it is tracked separately. */
  private readonly succeededUids = new Set<string>();
  private readonly ambiguousUids = new Set<string>();

  constructor(seed: number) {
    this.random = seededRandom(`jobs ${seed}`);
    this.isIndexed = seed % 2 === 1;
    this.cluster = new SwarmCluster({ seed, swarm: SWARM }, ({ invariant, actual }) => {
      this.violation ??= `${invariant}: ${actual}`;
    });
  }

  /** Resolves to the first invariant violation, or undefined if there was none. */
  async run(): Promise<string | undefined> {
    const { cluster, random } = this;
    const { timeline } = cluster;
    await cluster.start();
    cluster.network.buckets.get(bucketsOf(CLUSTER).objects)!.observe('>', {
      onEntry: (entry) => this.onCommit(entry),
      onBucketClosed: () => {},
    });
    const { world } = cluster.newProcess('users');
    this.users = clientOf({ ...world, random: random.fork('users'), cluster: CLUSTER });
    await timeline.advance(10_000);
    const { spec } = template(IMAGE.job);
    const completionMode = this.isIndexed ? 'Indexed' : 'NonIndexed';
    const counts = {
      completions: COMPLETIONS,
      parallelism: this.maxParallelism,
      backoffLimit: 1_000,
      completionMode,
    };
    const rules = [{ action: 'Ignore', onExitCodes: { operator: 'In', values: [1] } }];
    const policy = this.isIndexed && { podFailurePolicy: { rules } };
    const body = job({ ...counts, ...policy, template: { spec: { ...spec, restartPolicy: 'Never' } } });
    await advanceUntilDone(timeline, [this.users.create(body)]);
    for (let round = 0; round < ROUNDS && !this.violation; round += 1) {
      await timeline.advance(1_000 + random.below(10_000));
      await this.applyRandomChange();
    }
    await advanceUntilDone(timeline, [
      this.users.patch('jobs', 'sum', { spec: { suspend: false, parallelism: 3 } }),
    ]);
    await cluster.healFaults();
    for (let second = 0; second < SETTLE_SECONDS && !this.violation && this.unsettled(); second += 5) {
      await timeline.advance(5_000);
    }
    const why = this.violation ?? this.unsettled();
    for (const one of [...cluster.hosts, ...cluster.agents]) one.crash();
    return why;
  }

  private async applyRandomChange(): Promise<void> {
    const { random, users, cluster } = this;
    const draw = random.next();
    if (draw < 0.3) {
      const names = [...this.pods.values()].map(({ object }) => object.metadata.name);
      const name = names[random.below(names.length)];
      if (name) await advanceUntilDone(cluster.timeline, [users.delete('pods', name).catch(() => {})]);
      return;
    }
    const parallelism = 1 + random.below(5);
    this.maxParallelism = Math.max(this.maxParallelism, parallelism);
    const spec = draw < 0.5 ? { suspend: true } : { suspend: false, parallelism };
    await advanceUntilDone(cluster.timeline, [users.patch('jobs', 'sum', { spec })]);
  }

  /** Receives every entry of the objects bucket, in order. */
  private onCommit({ key, value, operation, revision }: Entry): void {
    if (key === 'jobs.default.sum') this.checkJob(decodeRecord(value, key).object as Job, revision);
    if (!key.startsWith('pods.')) return;
    if (operation === 'delete') {
      this.pods.delete(key);
      return;
    }
    const record = decodeRecord(value, key);
    const { object } = record;
    const { uid = '', deletionTimestamp } = object.metadata;
    if (object.status?.phase === 'Succeeded' && !this.succeededUids.has(uid)) {
      if (deletionTimestamp === undefined) this.succeededUids.add(uid);
      else this.ambiguousUids.add(uid);
    }
    this.pods.set(key, record);
    const active = [...this.pods.values()].filter(({ object: { metadata, status }, actor }) => {
      const hasEnded = ['Failed', 'Succeeded'].includes(String(status?.phase)) || actor.value === 'gone';
      return !hasEnded && (this.isIndexed || metadata.deletionTimestamp === undefined);
    });
    if (active.length > this.maxParallelism)
      this.violation ??= `${active.length} pods > ${this.maxParallelism} at ${revision}`;
  }

  private checkJob({ status = {} }: Job, revision: number): void {
    const { succeeded = 0 } = status;
    const possibleSuccesses = this.succeededUids.size + this.ambiguousUids.size;
    if (succeeded > possibleSuccesses)
      this.violation ??= `${succeeded} successes counted of ${possibleSuccesses} at ${revision}`;
    if (succeeded > COMPLETIONS) this.violation ??= `${succeeded} successes of ${COMPLETIONS} at ${revision}`;
  }

  private unsettled(): string | undefined {
    const { newest } = this.cluster.invariants;
    const { status = {} } = newest.get('jobs.default.sum')!.record!.object as Job;
    if (!status.conditions?.some(({ type }) => type === 'Complete'))
      return `sum has ${JSON.stringify(status)}`;
    if (status.succeeded !== COMPLETIONS || this.succeededUids.size > COMPLETIONS) {
      return `${status.succeeded} counted, ${this.succeededUids.size} have succeeded`;
    }
    const held = [...this.pods.values()].find(({ object }) => object.metadata.finalizers?.length);
    if (held) return `${held.object.metadata.name} is still held`;
    const busy = [...newest].find(([, { record: one }]) => one && !one.actor.settled);
    return busy && `${busy[0]} still wants something`;
  }
}
