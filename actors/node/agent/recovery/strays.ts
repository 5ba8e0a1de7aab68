// Removes unknown containers from the agent's sandboxes: those that another program created, and forgotten runs of its
// own. A container must stay unknown for a full relist interval, because a new one is also unknown until the create
// call returns its ID. orphans.ts removes whole pods.

import type { Roster } from '../pod/roster.ts';
import type { NodeScope } from '../scope.ts';
import type { Remembered } from './adoption.ts';

export class Strays {
  private readonly node: NodeScope;
  private readonly roster: Roster;
  /** Monotonic time since which each container has been continuously unknown, in milliseconds. */
  private suspected: ReadonlyMap<string, number> = new Map();

  constructor(node: NodeScope, roster: Roster) {
    this.node = node;
    this.roster = roster;
  }

  /** `all` is the runtime's current state. */
  async look(all: Remembered): Promise<void> {
    const { clock, limits, trace, runtime } = this.node;
    const now = clock.monotonic();
    const unexplained = new Map<string, number>();
    for (const { id, sandboxId } of all.inSandboxes) {
      const owner = this.roster.owner(sandboxId);
      const isCurrent = owner?.state.context.sandbox?.id === sandboxId;
      if (isCurrent && !this.roster.owner(id)) unexplained.set(id, this.suspected.get(id) ?? now);
    }
    this.suspected = unexplained;
    const certain = [...unexplained].filter(([, since]) => now - since >= limits.relistMs);
    for (const [id] of certain) {
      trace.log('info', 'removing an orphaned container', { id });
      await runtime.call((one) => one.removeContainer(id));
    }
  }
}
