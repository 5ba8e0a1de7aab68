// Removes containers that somebody else made in a sandbox of ours, and runs of our own that were forgotten there.
// One is removed only when it is unexplained for as long as lies between two looks: between a container's creation and
// the answer that tells its id, it is unexplained, too. Whole pods that nobody explains are the business of orphans.ts.

import type { Roster } from '../pod/roster.ts';
import type { NodeScope } from '../scope.ts';
import type { Remembered } from './adoption.ts';

export class Strays {
  private readonly node: NodeScope;
  private readonly roster: Roster;
  /** Since when each was found unexplained at every look; monotonic milliseconds. */
  private suspected: ReadonlyMap<string, number> = new Map();

  constructor(node: NodeScope, roster: Roster) {
    this.node = node;
    this.roster = roster;
  }

  /** `all`: what the runtime has now. */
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
