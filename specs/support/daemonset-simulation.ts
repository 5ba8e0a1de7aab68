// One seeded simulation of a DaemonSet whose template and eligible nodes change. It checks that no node has two of its
// pods beyond maxSurge, and that the nodes without a ready pod never exceed maxUnavailable.
import type { KubeObject } from '../../schemas/object.ts';
import type { DaemonSet } from '../../schemas/workload/daemon-set.ts';
import { isServingPod, WorkloadSimulation } from './workload-simulation.ts';
import { daemonSet, template } from './workloads.ts';

/** Three nodes always match the node selector, and one matches only at times. */
const STABLE_NODES = ['n0', 'n1', 'n2'];
const TOGGLED_NODE = 'n3';

export class DaemonSetSimulation extends WorkloadSimulation {
  /**
   * maxSurge. With 1 the new pod starts next to the old one, with 0 the old pod is deleted first. One node at a time.
   */
  private readonly surge: number;
  private isComplete = false;
  private images = 0;
  private nodes = 3;

  constructor(seed: number) {
    super(seed);
    this.surge = seed % 2;
  }

  protected async createWorkload(): Promise<void> {
    for (const node of STABLE_NODES) await this.labelNode(node, 'yes');
    const updateStrategy = { rollingUpdate: { maxSurge: this.surge, maxUnavailable: 1 - this.surge } };
    await this.complete(this.users.create(daemonSet({ updateStrategy, ...this.template() })));
  }

  private template(): object {
    const { metadata, spec } = template(`nginx:${this.images}`);
    return { template: { metadata, spec: { ...spec, nodeSelector: { meant: 'yes' } } } };
  }

  private labelNode(node: string, meant: string): Promise<void> {
    return this.complete(this.users.patch('nodes', node, { metadata: { labels: { meant } } }));
  }

  protected async change(): Promise<void> {
    if (this.random.next() < 0.3) {
      this.nodes = this.nodes === 3 ? 4 : 3;
      await this.labelNode(TOGGLED_NODE, this.nodes === 4 ? 'yes' : 'no');
      return;
    }
    this.images += 1;
    await this.complete(this.users.patch('ds', 'web', { spec: this.template() }));
  }

  protected check(revision: number): void {
    const on = new Map<string, KubeObject[]>();
    for (const pod of this.pods.values())
      on.set(targetNodeOf(pod), [...(on.get(targetNodeOf(pod)) ?? []), pod]);
    const doubled = [...on].filter(([, pods]) => pods.length > 1);
    if (doubled.length > this.surge || doubled.some(([, pods]) => pods.length > 2)) {
      this.fail(`more than one pod on ${doubled.map(([node]) => node)} at ${revision}`);
    }
    const lacking = STABLE_NODES.filter((node) => !on.get(node)?.some(isServingPod));
    if (this.isComplete && lacking.length > 1 - this.surge) {
      this.fail(`no pod is ready on ${lacking} at ${revision}`);
    }
    this.isComplete ||= lacking.length === 0;
  }

  protected unsettled(): string | undefined {
    const { metadata, status } = this.stored('daemonsets') as DaemonSet;
    const { updatedNumberScheduled: updated, numberAvailable: available } = status ?? {};
    const isObserved = status?.observedGeneration === metadata.generation;
    const counts = [status?.desiredNumberScheduled, updated, available, this.pods.size];
    const isSettled = isObserved && counts.every((count) => count === this.nodes);
    return isSettled ? undefined : `web has ${JSON.stringify(status)}`;
  }
}

/** Returns the node that the pod's node affinity selects. */
function targetNodeOf({ spec }: KubeObject): string {
  const { requiredDuringSchedulingIgnoredDuringExecution: required } = (spec as any).affinity.nodeAffinity;
  return required.nodeSelectorTerms[0].matchFields[0].values[0];
}
