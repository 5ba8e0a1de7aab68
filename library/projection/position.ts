// The stored position of a projection: a plain record in the object bucket, so it goes back with the store.
import { plainRecord, readPlainRecord, writePlainRecord } from '../../actors/runtime/index.ts';
import type { ActorId } from '../../messaging/identity.ts';
import type { Bucket } from '../../messaging/ports.ts';

/** A delivery of every actor that has not ended. */
export interface Rebuild {
  /** The store's revision at its start. */
  readonly revision: number;
  /** The first sequence number that it uses. */
  readonly sequence: number;
  /** In epoch milliseconds. */
  readonly startedAt: number;
}

export interface Position {
  /** The ID of the instance that runs the projection, or empty. */
  readonly holder: string;
  /** Each actor whose last commit is at or below this revision has been delivered, or is listed as refused. */
  readonly revision: number;
  /** No commit of a refused actor up to this revision is missing. */
  readonly complete?: number | undefined;
  /** The next sequence number when this was stored. */
  readonly sequence: number;
  /** The store's epoch and the kind's record version with which the actors were delivered. */
  readonly epoch: number;
  readonly version: number;
  /** The last releases, by digest, of which an actor was delivered with the state or status of another one. */
  readonly converted?: readonly string[] | undefined;
  readonly rebuild?: Rebuild | undefined;
  /** Why another rebuild must follow. */
  readonly staleBecause?: string | undefined;
}

export interface StoredPosition {
  readonly position: Position;
  /** Of the record. */
  readonly revision: number;
}

/** While actors are refused, the stored `revision` stays before their commits, and `listed` has the position. */
type StoredStatus = Omit<Position, 'complete'> & { readonly listed?: number };

/** Sees every acknowledged write, and so confirms the store's leader for the reads that follow. */
export async function readPosition(bucket: Bucket, id: ActorId): Promise<StoredPosition | undefined> {
  const stored = await readPlainRecord(bucket, id, { confirmed: true });
  if (!stored) return undefined;
  const { listed = 0, ...status } = stored.record.object.status as unknown as StoredStatus;
  const position =
    listed > status.revision ? { ...status, revision: listed, complete: status.revision } : status;
  return { position, revision: stored.revision };
}

/** Errors: `STALE_REVISION` unless the record is at `revision`. */
export function writePosition(
  bucket: Bucket,
  id: ActorId,
  { complete = Infinity, ...status }: Position,
  revision: number,
): Promise<number> {
  const object = {
    apiVersion: 'troupe.dev/v1',
    kind: 'Projection',
    metadata: { name: id.name },
    status: complete < status.revision ? { ...status, revision: complete, listed: status.revision } : status,
  };
  return writePlainRecord(bucket, id, plainRecord(object), revision);
}
