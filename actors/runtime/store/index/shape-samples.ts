// Stores one sample of each shape of a kind's actors, so that a new release need not read the actors themselves.
//
// Invariant: the shape of each record has a sample, or the log after the checkpoint has a write to that record.
//
// A replica that reads all records of a shape first writes a pass into its sample. The indexer removes the pass
// when it meets a later commit with the shape. So a pass that is still in its sample has seen every record of the
// shape, apart from those after the checkpoint. If it has seen none, it deletes the sample.

import { asVersion } from '../../../../messaging/copies.ts';
import { isCustomPlural } from '../../../../messaging/identity.ts';
import { inParallel } from '../../../../messaging/parallel.ts';
import type { Bucket, Entry } from '../../../../messaging/ports.ts';
import { updateWithRetry } from '../../../../messaging/retry.ts';
import { sha256 } from '../../../../messaging/system/digest.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import { groupBy } from '../../../../schemas/group-by.ts';
import { readEntries, untilCurrent } from '../bucket-reads.ts';
import { plainRecord } from '../record/plain-records.ts';
import { type ActorRecord, encodeRecord, recordIn } from '../record/record.ts';
import { type Shape, shapeDigest, shapeOf } from '../record/shape.ts';
import type { IndexReader } from './index-reader.ts';

/** The headers of such a store are cheap to read without a checkpoint. */
const FEW_ENTRIES = 256;
const PARALLEL = 32;
const CONFLICTS = { maxAttempts: 10, conflicts: ['STALE_REVISION'] } as const;

/** For each kind. Further shapes share the sample {@link OTHERS}, from which nothing follows. */
export const SAMPLE_LIMITS = { shapes: 1_024 };
export const OTHERS = 'others';

export interface Pass {
  /** The digest of the release that reads the records. */
  readonly release: string;
  /** The store's revision before it began. */
  readonly since: number;
  /** The shards in which no record of the shape needs an upgrade now. */
  readonly shards: readonly number[];
}

export interface Sample {
  readonly shape: Shape;
  readonly pass?: Pass;
  /** For a sample that is not stored: the revision of a record after the checkpoint that has the shape. */
  readonly writtenAt?: number;
}

function encodeSample(name: string, { shape, pass }: Sample): Uint8Array {
  const spec = { shape, pass };
  return encodeRecord(plainRecord({ apiVersion: 'troupe.dev/v1', kind: 'Shape', metadata: { name }, spec }));
}

function sampleIn(entry: Entry | undefined): Sample | undefined {
  if (entry?.operation !== 'put') return undefined;
  const sample = (recordIn(entry)?.object as { spec?: Sample } | undefined)?.spec;
  const { shape, pass } = sample ?? {};
  // A restore into another store can leave a pass with a revision of the former one.
  const isValid = pass && pass.since < asVersion(entry).revision && Array.isArray(pass.shards);
  return { shape: shape ?? {}, pass: isValid ? pass : undefined };
}

/** The samples of one kind. */
export class ShapeSamples {
  private readonly bucket: Bucket;
  private readonly plural: string;
  private readonly prefix: string;

  constructor(bucket: Bucket, plural: string) {
    this.bucket = bucket;
    this.plural = plural;
    this.prefix = `shapes-${sha256(plural).slice(0, 12)}._.`;
  }

  /** The shapes of all records, by digest. Undefined while the index is not built, and with a limited credential. */
  async read(index: IndexReader, signal: AbortSignal): Promise<Map<string, Sample> | undefined> {
    if (!(await this.isUsable(index))) return undefined;
    const recent = await index.inTurn(() => index.recent(this.plural, signal));
    const samples = await index.inTurn(() => this.stored(recent.revision, signal));
    // One record usually stands for all that have its digest.
    const groups = groupBy(recent.keys, ([key, { shape }]) => shape ?? key);
    await inParallel([...groups.values()], PARALLEL, async (group) => {
      for (const [key, { revision, shape = '' }] of group) {
        const record =
          !covers(samples.get(shape), revision) && (await recordSince(this.bucket, key, revision));
        if (!record) continue;
        const digest = shapeDigest(index.rules, record);
        if (!covers(samples.get(digest), revision))
          samples.set(digest, { shape: shapeOf(index.rules, record), writtenAt: revision });
      }
    });
    return samples;
  }

  /** Call it before the records are read. Replicas of one release share a pass. */
  beginPass(digest: string, { shape, writtenAt = 0 }: Sample, release: string, since: number): Promise<Pass> {
    const key = this.prefix + digest;
    return updateWithRetry(CONFLICTS, async () => {
      const entry = await this.bucket.get(key, { confirmed: true });
      const stored = sampleIn(entry)?.pass;
      if (stored?.release === release && stored.since >= writtenAt) return stored;
      const pass = { release, since, shards: [] };
      await this.bucket.update(key, encodeSample(digest, { shape, pass }), entry?.revision ?? 0);
      return pass;
    });
  }

  /** Without `shards`, no record has the shape any more. */
  endPass(digest: string, { release, since }: Pass, shards: readonly number[] | undefined): Promise<void> {
    const key = this.prefix + digest;
    return updateWithRetry(CONFLICTS, async () => {
      const entry = await this.bucket.get(key);
      const { shape = {}, pass } = sampleIn(entry) ?? {};
      if (pass?.release !== release || pass.since !== since) return;
      if (!shards) return void (await this.bucket.delete(key, entry!.revision));
      const ended = { ...pass, shards: [...new Set([...pass.shards, ...shards])] };
      await this.bucket.update(key, encodeSample(digest, { shape, pass: ended }), entry!.revision);
    });
  }

  /** Errors: `UNAVAILABLE` if the server has not reached `revision`. */
  async stored(revision: number, signal: AbortSignal): Promise<Map<string, Sample>> {
    const { bucket, prefix } = this;
    const samples = new Map<string, Sample>();
    const end = await untilCurrent(readEntries(bucket, { filter: `${prefix}*`, signal }), (entry) => {
      const sample = sampleIn(entry);
      if (sample) samples.set(entry.key.slice(prefix.length), sample);
      else samples.delete(entry.key.slice(prefix.length));
    });
    if (end < revision) throw new TroupeError('UNAVAILABLE', 'the store is not responding');
    return samples;
  }

  async get(digest: string): Promise<Sample | undefined> {
    return sampleIn(await this.bucket.get(this.prefix + digest, { confirmed: true }));
  }

  async put(digest: string, sample: Sample): Promise<void> {
    await this.bucket.put(this.prefix + digest, encodeSample(digest, sample));
  }

  private async isUsable(index: IndexReader): Promise<boolean> {
    if (!isCustomPlural(this.plural)) return false;
    try {
      return (await this.bucket.usage()).entries <= FEW_ENTRIES || (await index.isBuilt());
    } catch (error) {
      if (hasCode(error, 'FORBIDDEN')) return false;
      throw error;
    }
  }
}

/** True if the sample holds for a record that was written at this revision. */
export function covers(sample: Sample | undefined, revision: number): boolean {
  return sample !== undefined && revision <= (sample.pass?.since ?? revision);
}

/** The current record of a key that was written at `revision`. */
export async function recordSince(
  bucket: Bucket,
  key: string,
  revision: number,
): Promise<ActorRecord | undefined> {
  const found = await bucket.get(key);
  const entry = found && found.revision >= revision ? found : await bucket.get(key, { confirmed: true });
  return entry && recordIn(entry);
}
