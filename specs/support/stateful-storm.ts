// One seeded simulation of a StatefulSet whose template and replicas change. It checks that no two machines run a pod
// with the same name, that at most one expected ordinal is not ready, and that the pods never exceed the replica count.
// With odd seeds, agents crash too.
import type { StatefulSet } from '../../schemas/workload/stateful-set.ts';
import { SWARM } from './rollout-storm.ts';
import { SetStorm, serves } from './set-storm.ts';
import { statefulSet, template } from './workloads.ts';

export class StatefulStorm extends SetStorm {
  private readonly isCalm: boolean;
  private isComplete = false;
  private images = 0;
  private replicas = 3;
  /** The highest and lowest replica counts so far. */
  private most = 3;
  private least = 3;

  constructor(seed: number) {
    const isCalm = seed % 2 === 0;
    super(seed, isCalm ? {} : { blows: { ...SWARM.blows!, crashAgent: true } });
    this.isCalm = isCalm;
  }

  protected async begin(): Promise<void> {
    await this.does(this.users.create(statefulSet(this.replicas)));
  }

  protected async change(): Promise<void> {
    if (this.random.next() < 0.4) this.replicas = 1 + this.random.below(5);
    else this.images += 1;
    this.most = Math.max(this.most, this.replicas);
    this.least = Math.min(this.least, this.replicas);
    const spec = { replicas: this.replicas, template: template(`nginx:${this.images}`) };
    await this.does(this.users.patch('sts', 'web', { spec }));
  }

  protected check(revision: number): void {
    const names = [...this.pods.values()].map(({ metadata }) => metadata.name);
    if (names.length > this.most) this.fail(`${names.length} pods > ${this.most} at ${revision}`);
    const wanted = Array.from({ length: this.least }, (_, index) => `web-${index}`);
    const serving = new Set([...this.pods.values()].filter(serves).map(({ metadata }) => metadata.name));
    const lacking = wanted.filter((name) => !serving.has(name));
    if (this.isCalm && this.isComplete && lacking.length > 1)
      this.fail(`${lacking} are not ready at ${revision}`);
    this.isComplete ||= lacking.length === 0;
  }

  protected override async inspect(): Promise<void> {
    const machines = await Promise.all(this.cluster.agents.map((agent) => agent.pods()));
    const names = machines.flat().map(({ name }) => name);
    const doubled = names.filter((name, index) => names.indexOf(name) !== index);
    if (doubled.length > 0) this.fail(`two machines have ${doubled}`);
  }

  protected unsettled(): string | undefined {
    const { metadata, status } = this.stored('statefulsets') as StatefulSet;
    const { observedGeneration, updatedReplicas: updated, availableReplicas: available } = status ?? {};
    const counts = [status?.replicas, updated, available, this.pods.size];
    const isSettled =
      observedGeneration === metadata.generation && counts.every((count) => count === this.replicas);
    return isSettled ? undefined : `web has ${JSON.stringify(status)}`;
  }
}
