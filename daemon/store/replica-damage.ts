// Finds what a replica has lost, by comparing it with other replicas and with a checkpoint. It does no I/O.
//
// nats-server treats a damaged message like a removed one, and compaction removes messages all the time. But compaction
// never removes the current value of a key. So a replica is damaged if it has applied a revision that is still current
// elsewhere, and has nothing as new for that key. A replica is never blamed for a key that only it has.
import type { Replica } from '../../messaging/nats/replica-reader.ts';
import type { Checkpoint } from './checkpoint.ts';
import { listed } from './damage.ts';

/** The revisions that a replica lacks. Those that were current have their key. */
export type Findings = Map<number, string | undefined>;

export type Expectation = Pick<Checkpoint, 'revision' | 'keys'>;

export interface Damage {
  /** The keys whose current record is missing or outdated. */
  readonly objects: readonly string[];
  /** How many other revisions are missing or unreadable. */
  readonly revisions: number;
}

/**
 * `replicas` must all have caught up recently, or they may have values that were deleted and compacted since.
 * Compaction may have removed the old revisions up to `compacted`.
 */
export function compareWithOthers(
  replica: Replica,
  replicas: readonly Replica[],
  leader: string,
  compacted: number,
): Findings {
  const findings: Findings = new Map();
  for (const revision of divergedRevisions(replica, replicas, leader)) findings.set(revision, undefined);
  const others = replicas.filter(
    (other) => other.server !== replica.server && divergedRevisions(other, replicas, leader).length === 0,
  );
  // A crash can bring back removed revisions, also on a majority. So an old revision is missing only if all the
  // others have it, and compaction has not reached it.
  for (const revision of others.length > 1 ? others[0]!.revisions.keys() : []) {
    const isMissing = revision > compacted && revision <= replica.last && !replica.revisions.has(revision);
    if (isMissing && others.every(({ revisions }) => revisions.has(revision)))
      findings.set(revision, undefined);
  }
  for (const [key, { revision, isDeletion }] of others.flatMap(({ newest }) => [...newest])) {
    const own = replica.newest.get(key);
    if (revision > replica.last || (own && own.revision > revision)) continue;
    if (own?.revision === revision ? findings.has(revision) : !isDeletion || own?.isDeletion === false)
      findings.set(revision, key);
  }
  return findings;
}

/** The revisions at which a replica has another message than the majority, or than the leader if there is none. */
function divergedRevisions(replica: Replica, replicas: readonly Replica[], leader?: string): number[] {
  const others = replicas.filter(({ server }) => server !== replica.server);
  const diverged: number[] = [];
  for (const [revision, hash] of replica.revisions) {
    const hashes = others.flatMap(({ revisions }) => revisions.get(revision) ?? []);
    if (hashes.length === 0 || hashes.includes(hash)) continue;
    if (replica.server !== leader || new Set(hashes).size < hashes.length) diverged.push(revision);
  }
  return diverged;
}

/** `applied` is a revision that the replica is known to have reached, if that is beyond its last. */
export function compareWithCheckpoint(replica: Replica, expected: Expectation, applied = 0): Findings {
  const due = expected.keys.filter(([, revision]) => revision <= Math.max(replica.last, applied));
  const outdated = due.filter(
    ([key, revision]) => (replica.newest.get(key)?.revision ?? revision) < revision,
  );
  const absent = due.filter(([key]) => !replica.newest.has(key));
  // Each later revision that was removed may have been the deletion of one key.
  const removed = gapsAfter(replica, expected.revision);
  const lost = absent.length > removed ? [...outdated, ...absent] : outdated;
  return new Map(lost.map(([key, revision]) => [revision, key]));
}

/** The number of later revisions that the replica has applied, and does not deliver. */
function gapsAfter({ last, revisions }: Replica, after: number): number {
  let gaps = Math.max(0, last - after);
  for (const revision of revisions.keys()) if (revision > after) gaps -= 1;
  return gaps;
}

/** Checks a replica without the others. `hasAllObjects` is false if it may lack a current record. */
export function checkAlone(
  replica: Replica,
  unreadable: number,
  expected: Expectation | undefined,
  applied = 0,
): { damage: Damage | undefined; hasAllObjects: boolean } {
  if (!expected) return { damage: damageOf(new Map(), unreadable), hasAllObjects: true };
  const findings = compareWithCheckpoint(replica, expected, applied);
  // Only a replica that is known to have lost something is blamed for a key that the checkpoint lacks.
  if ((unreadable > 0 || applied > replica.last) && Math.max(replica.last, applied) >= expected.revision) {
    const current = new Map(expected.keys);
    for (const [key, { revision, isDeletion }] of replica.newest)
      if (!isDeletion && revision <= expected.revision && !current.has(key)) findings.set(revision, key);
  }
  const mayLackNewer = unreadable > 0 && gapsAfter(replica, expected.revision) > 0;
  return { damage: damageOf(findings, unreadable), hasAllObjects: findings.size === 0 && !mayLackNewer };
}

/** `unreadable` counts the messages that the server lists but does not deliver. Undefined if nothing is damaged. */
export function damageOf(findings: Findings, unreadable: number): Damage | undefined {
  const objects = [...new Set(findings.values())].filter((key) => key !== undefined).sort();
  const revisions = Math.max(findings.size, unreadable) - objects.length;
  return objects.length + revisions > 0 ? { objects, revisions } : undefined;
}

const KEYS_SHOWN = 20;

export function describeDamage({ objects, revisions }: Damage): string {
  const count = objects.length > 0 ? `${revisions} other` : revisions;
  const noun = revisions === 1 ? 'revision is' : 'revisions are';
  const others = revisions > 0 ? [`${count} ${noun} missing or unreadable`] : [];
  return [...listed('missing or outdated', objects, KEYS_SHOWN), ...others].join(', and ');
}
