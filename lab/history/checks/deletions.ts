// Checks deletions. A deletion records no request ID, so each object that disappeared is matched with a distinct delete
// request.
import { groupBy } from '../../../schemas/group-by.ts';
import { hasSucceeded, isRefused, type Operation, type Tick } from '../history.ts';
import type { Evidence, SeenVersion } from './evidence.ts';
import { appliedDespiteRefusal, type Finding, finding } from './finding.ts';

const NEVER = Number.POSITIVE_INFINITY;

/** The lifetime of one object (one UID) among those that had the same name. */
interface Lifetime {
  readonly first: SeenVersion;
  readonly firstSeen: Tick;
  /** The object still existed after this tick. */
  readonly lastWritten: Tick;
  /** When a client first saw its deletion or its successor. */
  readonly deletionSeenAt: Tick;
}

export class Deletions {
  readonly #evidence: Evidence;
  readonly #lifetimes = new Map<string, Lifetime>();
  readonly #requests = new Map<string, readonly Operation[]>();

  constructor(evidence: Evidence) {
    this.#evidence = evidence;
    for (const [uid, versions] of groupBy(evidence.all.versions, (version) => version.uid)) {
      const [first, last] = [versions[0]!, versions.at(-1)!];
      const log = evidence.versionsOfKey(first.key);
      this.#lifetimes.set(uid, {
        first,
        firstSeen: log.firstSeenAt(first.revision),
        lastWritten: versions.reduce(
          (latest, { writer }) => Math.max(latest, evidence.writes.get(writer)?.start ?? 0),
          0,
        ),
        deletionSeenAt: log.firstSeenAt(last.isDeleted ? last.revision : last.revision + 1),
      });
    }
    for (const key of evidence.byKey.keys()) {
      const deletes = evidence.writesTo(key).filter(({ verb }) => verb === 'delete');
      this.#requests.set(key, deletes);
    }
  }

  mayBeDeleted(uid: string, beforeTick: Tick): boolean {
    const lifetime = this.#lifetimes.get(uid)!;
    return (
      lifetime.lastWritten < beforeTick &&
      this.#requestsFor(lifetime).some((one) => mayHaveDeleted(one, lifetime, beforeTick))
    );
  }

  /** The acknowledged request after which the object cannot exist at this tick. */
  deletedBefore(uid: string, tick: Tick): Operation | undefined {
    const lifetime = this.#lifetimes.get(uid);
    return (lifetime ? this.#requestsFor(lifetime) : []).find(
      (one) =>
        one.end < tick && hasSucceeded(one) && (one.deletedUid === uid || one.start > lifetime!.firstSeen),
    );
  }

  *check(): Generator<Finding> {
    const used = new Set<Operation>();
    for (const lifetime of this.#lifetimes.values()) {
      const { first, lastWritten, deletionSeenAt } = lifetime;
      const undone = this.deletedBefore(first.uid, lastWritten);
      if (undone)
        yield finding('lost-write', undone, `did not delete uid ${first.uid}: it was written later`);
      if (deletionSeenAt === NEVER) continue;
      const requests = this.#requestsFor(lifetime);
      // Match the request with the earliest deadline first, which leaves the most candidates for later objects.
      const rank = (one: Operation): number => (one.deletedUid ? 0 : Math.min(deadlineOf(one), 2 ** 53));
      const [cause] = requests
        .filter((one) => !used.has(one) && mayHaveDeleted(one, lifetime, deletionSeenAt))
        .sort((a, b) => rank(a) - rank(b));
      if (cause) used.add(cause);
      else yield* this.#unexplained(lifetime, requests);
    }
    for (const key of this.#requests.keys()) yield* this.#checkReplies(key);
  }

  *#unexplained(
    { first, lastWritten, deletionSeenAt }: Lifetime,
    requests: readonly Operation[],
  ): Generator<Finding> {
    const { key, uid, writer, seenMs } = first;
    const refused = requests.find(
      (one) => isRefused(one) && one.start < deletionSeenAt && one.end > lastWritten,
    );
    const message = `${key} (uid ${uid}, request ${writer}) disappeared, but no delete request was pending`;
    if (refused) yield* appliedDespiteRefusal(refused, `deleted uid ${uid}`);
    else yield { check: 'lost-write', message, atMs: seenMs };
  }

  /** Each acknowledged delete must have deleted a distinct object. */
  *#checkReplies(key: string): Generator<Finding> {
    const creates = this.#evidence.writesTo(key).filter((one) => one.verb === 'create' && !isRefused(one));
    const acknowledged = this.#requests.get(key)!.filter(hasSucceeded);
    const uids = new Set<string | undefined>();
    for (const [index, request] of acknowledged.sort((a, b) => a.end - b.end).entries()) {
      const { deletedUid, end } = request;
      if ((deletedUid && uids.has(deletedUid)) || creates.filter(({ start }) => start < end).length <= index)
        yield finding('foreign-reply', request, 'reports a deletion that another request made');
      uids.add(deletedUid);
    }
  }

  #requestsFor({ first }: Lifetime): readonly Operation[] {
    return this.#requests.get(first.key)!;
  }
}

/** A request with an unknown outcome can be applied at any later time. */
function deadlineOf(request: Operation): Tick {
  return hasSucceeded(request) ? request.end : NEVER;
}

function mayHaveDeleted(request: Operation, { first, lastWritten }: Lifetime, beforeTick: Tick): boolean {
  const { start, deletedUid = first.uid } = request;
  return (
    !isRefused(request) && start < beforeTick && deadlineOf(request) > lastWritten && deletedUid === first.uid
  );
}
