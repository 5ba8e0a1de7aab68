// Removes unknown containers from the agent's sandboxes: those that another program created, and forgotten runs of its
// own. A container must stay unknown for a full relist interval, because a new one is also unknown until the create
// call returns its ID. orphans.ts removes whole pods.

import type { PodWorkers } from '../pod/pod-workers.ts';
import type { NodeScope } from '../scope.ts';
import type { RuntimeInventory } from './adoption.ts';

export class StrayContainerCollector {
  private readonly node: NodeScope;
  private readonly podWorkers: PodWorkers;
  /** Monotonic time since which each container has been continuously unknown, in milliseconds. */
  private suspected: ReadonlyMap<string, number> = new Map();

  constructor(node: NodeScope, podWorkers: PodWorkers) {
    this.node = node;
    this.podWorkers = podWorkers;
  }

  /** `all` is the runtime's current state. */
  async collect(all: RuntimeInventory): Promise<void> {
    const { clock, limits, trace, runtime } = this.node;
    const now = clock.monotonic();
    const unknownSince = new Map<string, number>();
    for (const { id, sandboxId } of all.sandboxContainers) {
      const owner = this.podWorkers.owner(sandboxId);
      const isCurrent = owner?.state.context.sandbox?.id === sandboxId;
      if (isCurrent && !this.podWorkers.owner(id)) unknownSince.set(id, this.suspected.get(id) ?? now);
    }
    this.suspected = unknownSince;
    const expired = [...unknownSince].filter(([, since]) => now - since >= limits.relistMs);
    for (const [id] of expired) {
      trace.log('info', 'removing an orphaned container', { id });
      await runtime.call((one) => one.removeContainer(id));
    }
  }
}
