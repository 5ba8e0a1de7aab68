// One compare-and-set write, with a definite outcome whenever the store can determine it.
//
// An unacknowledged write may be stored already, or be stored later. Its outcome is certain only when the key has a
// newer revision. So the same bytes are sent again, and the request is never decided a second time meanwhile.
import { NO_ENTRY, staleRevision } from '../../../messaging/buckets.ts';
import { asTroupeError } from '../../../messaging/envelope.ts';
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';

export interface CommitWrite {
  readonly bucket: Bucket;
  readonly key: string;
  /** Unique to this commit, because it holds the ID of its message. */
  readonly value: Uint8Array;
  /** The revision to replace; 0 if the key has none. */
  readonly base: number;
  readonly attempts: number;
  send(expected: number): Promise<number>;
  /** False once this host may no longer write for the actor. */
  isOwner(): boolean;
}

/**
 * Returns the new revision. Errors: `TIMEOUT` if the write may have been stored. Any other error means that it was not
 * stored and never will be.
 */
export function commit(write: CommitWrite): Promise<number> {
  return write.send(write.base || NO_ENTRY).catch((error: unknown) => {
    if (!hasCode(error, 'UNSURE')) throw error;
    return resolveUnacknowledged(write, error);
  });
}

async function resolveUnacknowledged(write: CommitWrite, unsure: TroupeError): Promise<number> {
  const { bucket, key, base } = write;
  let last: unknown = unsure;
  // Not retry(): each attempt first reads whether the write was stored, which can end the loop.
  for (let attempt = 1; ; attempt += 1) {
    const found = await findWrite(write).catch(() => 'pending' as const);
    if (typeof found === 'number') return found;
    if (found === 'lost') throw staleRevision(bucket.name, key, base, undefined);
    if (found === 'unknown' || attempt >= write.attempts || !write.isOwner()) break;
    try {
      return await write.send(base || NO_ENTRY);
    } catch (error) {
      last = error;
    }
  }
  const text = `"${key}" cannot be stored right now: ${asTroupeError(last).message}`;
  throw new TroupeError('TIMEOUT', text, { cause: last });
}

/** The revision of the write; `lost` if another write replaced `base`; `pending` if none has yet. */
async function findWrite({
  bucket,
  key,
  value,
  base,
}: CommitWrite): Promise<number | 'lost' | 'pending' | 'unknown'> {
  const isOurs = (entry: Entry) => entry.revision > base && Buffer.compare(entry.value, value) === 0;
  const newest = await bucket.get(key);
  if (!newest || newest.revision <= base) return 'pending';
  if (isOurs(newest)) return newest.revision;
  const history = await bucket.history(key);
  const ours = history.find(isOurs);
  if (ours) return ours.revision;
  // Versions are removed oldest first, so none after `base` was missed if `base` is still there.
  return base > 0 && (await bucket.getRevision(key, base)) ? 'lost' : 'unknown';
}
