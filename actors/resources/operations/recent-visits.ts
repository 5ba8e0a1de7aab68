// Remembers which commits made an activation's latest visits to awaited states. On a busy actor most waits arrive after
// their visit, and each would otherwise read the actor's whole history.
import type { WaitTicket } from '../../../messaging/state-wait.ts';
import type { ActorRecord, LoadedRecord } from '../../runtime/index.ts';

/** For each state: as many as the asks that an actor holds. */
const MAX_VISITS = 1_024;

export class RecentVisits {
  /** By the path of a state, and then by the number of the visit, oldest first. */
  private readonly revisions = new Map<string, Map<number, number>>();

  /** `before` is the version of the same actor that the activation had until now. */
  add({ record, revision }: LoadedRecord, before: ActorRecord | undefined): void {
    for (const [path, { count, isLatest }] of Object.entries(record.actor.visits ?? {})) {
      // A loaded record can be much newer than its last visit.
      if (!isLatest && before?.actor.visits?.[path]?.count !== count - 1) continue;
      const known = this.revisions.get(path) ?? new Map<number, number>();
      if (!known.has(count)) this.revisions.set(path, known.set(count, revision));
      if (known.size > MAX_VISITS) known.delete(known.keys().next().value!);
    }
  }

  /** The revision that ended a wait which has ended by `current`, or undefined if it is not known. */
  revisionOf({ visits }: WaitTicket, current: ActorRecord): number | undefined {
    const made = Object.entries(visits).filter(
      ([path, visit]) => (current.actor.visits?.[path]?.count ?? 0) >= visit,
    );
    const known = made.flatMap(([path, visit]) => this.revisions.get(path)?.get(visit) ?? []);
    return known.length > 0 && known.length === made.length ? Math.min(...known) : undefined;
  }
}
