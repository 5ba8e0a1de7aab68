// Decides which records a view may omit, and summarises them. Pure.
//
// The actor of an idle record has nothing to do until its next message, so no host has to find it: not to fire a timer,
// not to resume work after a takeover, and not to collect garbage.
import { idOfKey } from '../../../messaging/identity.ts';
import { invocationsOf } from '../../machines/record/stored-machine.ts';
import { isPending } from '../../machines/record/stored-outbox.ts';
import type { ActorRecord } from './record.ts';

/** Stands for all further digests in a summary. No release has it. */
const OTHER_DIGESTS = '*';
const MAX_DIGESTS = 8;

/** Only the records of users' kinds have a `release`. */
export function isIdle({ object: { metadata }, actor }: ActorRecord): boolean {
  return (
    typeof actor.release?.digest === 'string' &&
    actor.settled &&
    !actor.quarantine &&
    Object.keys(actor.deadlines ?? {}).length === 0 &&
    !isPending(actor.outgoing) &&
    !hasInvocations(actor) &&
    metadata.deletionTimestamp === undefined &&
    !metadata.ownerReferences?.length
  );
}

/** Any client can write to the bucket. A malformed record stays in the view, and must not stop it. */
function hasInvocations({ machine }: ActorRecord['actor']): boolean {
  try {
    return invocationsOf(machine).length > 0;
  } catch {
    return true;
  }
}

/** The JSON form of an {@link IdleSummary}. */
export interface IdleSummaryJson {
  readonly version: number;
  readonly digests: readonly string[];
}

/** What the idle records of one kind can contain. It only grows, so it can also describe records that are gone. */
export class IdleSummary {
  /** The newest record version. */
  version = 1;
  /** The releases that stored the records. */
  readonly digests = new Set<string>();
  /** Known only to the cluster's hosts. */
  readonly namespaces = new Set<string>();

  add(key: string, { actor }: ActorRecord): void {
    this.merge({ version: actor.version ?? 1, digests: [actor.release!.digest] });
    this.namespaces.add(idOfKey(key).namespace);
  }

  merge({ version, digests }: IdleSummaryJson): void {
    this.version = Math.max(this.version, version);
    for (const digest of digests) this.digests.add(this.digests.size < MAX_DIGESTS ? digest : OTHER_DIGESTS);
  }

  toJSON(): IdleSummaryJson {
    return { version: this.version, digests: [...this.digests] };
  }
}
