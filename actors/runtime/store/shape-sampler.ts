// The indexer's part of shape-samples.ts: it gives the shape of each written actor a sample, before a checkpoint.
import { inParallel } from '../../../messaging/parallel.ts';
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { groupBy } from '../../../schemas/group-by.ts';
import { decodeTerms, isIndexed } from './index-terms.ts';
import { type Shape, type ShapeRules, shapeDigest, shapeOf } from './shape.ts';
import { covers, OTHERS, recordSince, SAMPLE_LIMITS, ShapeSamples } from './shape-samples.ts';
import { pluralOf } from './view-entry.ts';

const MAX_WRITES = 10_000;
const PARALLEL_READS = 64;

/** The written actors that have one shape. */
interface Group {
  readonly writes: Entry[];
  shape?: Shape;
}

export class ShapeSampler {
  private readonly bucket: Bucket;
  private readonly rules: ShapeRules;
  /** By key, the last header of each actor that was written since the last flush. */
  private readonly writes = new Map<string, Entry>();

  constructor(bucket: Bucket, rules: ShapeRules) {
    this.rules = rules;
    this.bucket = bucket;
  }

  get isFull(): boolean {
    return this.writes.size >= MAX_WRITES;
  }

  observe(entry: Entry): void {
    if (entry.operation === 'delete') this.writes.delete(entry.key);
    else if (this.writes.has(entry.key) || isIndexed(entry.key)) this.writes.set(entry.key, entry);
  }

  /** Covers each write that was observed before the call, unless its actor has a later one. */
  async flush(signal: AbortSignal): Promise<void> {
    for (const [plural, writes] of groupBy(this.writes.values(), ({ key }) => pluralOf(key))) {
      await this.store(new ShapeSamples(this.bucket, plural), await this.byShape(writes), signal);
      for (const write of writes) if (this.writes.get(write.key) === write) this.writes.delete(write.key);
    }
  }

  private async byShape(writes: readonly Entry[]): Promise<Map<string, Group>> {
    const groups = new Map<string, Group>();
    await inParallel(writes, Math.min(writes.length, PARALLEL_READS), async (write) => {
      const given = decodeTerms(write.terms)?.shape?.match(/^\w{1,64}$/)?.[0];
      const record = given ? undefined : await recordSince(this.bucket, write.key, write.revision);
      const digest = record ? shapeDigest(this.rules, record) : given;
      if (!digest) return;
      if (!groups.has(digest))
        groups.set(digest, { writes: [], shape: record && shapeOf(this.rules, record) });
      groups.get(digest)!.writes.push(write);
    });
    return groups;
  }

  private async store(samples: ShapeSamples, groups: Map<string, Group>, signal: AbortSignal): Promise<void> {
    let stored: Set<string> | undefined;
    let hasOthers = false;
    for (const [digest, group] of groups) {
      signal.throwIfAborted();
      const isKnownToLack = stored && !stored.has(digest);
      const sample = isKnownToLack ? undefined : await samples.get(digest);
      if (group.writes.every(({ revision }) => covers(sample, revision))) continue;
      if (!sample) stored ??= new Set((await samples.stored(0, signal)).keys());
      if (!sample && stored!.size >= SAMPLE_LIMITS.shapes) {
        hasOthers = true;
        continue;
      }
      const shape = sample?.shape ?? group.shape ?? (await this.readShape(digest, group));
      if (!shape) continue;
      await samples.put(digest, { shape });
      stored?.add(digest);
    }
    if (hasOthers) await samples.put(OTHERS, { shape: {} });
  }

  /** Undefined if every actor of the group has a later write. */
  private async readShape(digest: string, { writes }: Group): Promise<Shape | undefined> {
    for (const { key, revision } of writes) {
      const record = await recordSince(this.bucket, key, revision);
      if (record && shapeDigest(this.rules, record) === digest) return shapeOf(this.rules, record);
    }
    return undefined;
  }
}
