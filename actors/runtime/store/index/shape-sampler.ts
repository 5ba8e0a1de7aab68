// The indexer's part of shape-samples.ts: it gives the shape of each written actor a sample, before a checkpoint.
import { inParallel } from '../../../../messaging/parallel.ts';
import type { Bucket, Entry } from '../../../../messaging/ports.ts';
import type { ActorRecord } from '../record/record.ts';
import { type Shape, type ShapeRules, shapeDigest, shapeOf } from '../record/shape.ts';
import { pluralOf } from '../view/view-entry.ts';
import { covers, OTHERS, recordSince, SAMPLE_LIMITS, ShapeSamples } from './shape-samples.ts';

const MAX_WRITES = 10_000;
const PARALLEL_READS = 64;
const DIGEST = /^\w{1,64}$/;

interface Write extends Pick<Entry, 'key' | 'revision'> {
  readonly digest: string;
}

/** The written actors that have one shape. */
interface Group {
  readonly writes: Write[];
  /** Of the newest write. */
  revision: number;
  shape?: Shape;
}

export class ShapeSampler {
  private readonly bucket: Bucket;
  private readonly rules: ShapeRules;
  /** By key, the last commit of each actor that was written since the last flush. */
  private readonly writes = new Map<string, Write>();

  constructor(bucket: Bucket, rules: ShapeRules) {
    this.rules = rules;
    this.bucket = bucket;
  }

  get isFull(): boolean {
    return this.writes.size >= MAX_WRITES;
  }

  /** Takes each commit of an indexed actor, with the digest in its header. */
  observe({ key, revision, operation }: Entry, digest = ''): void {
    if (operation === 'delete') this.writes.delete(key);
    else this.writes.set(key, { key, revision, digest });
  }

  /** Covers each write that was observed before the call, unless its actor has a later one. */
  async flush(signal: AbortSignal): Promise<void> {
    const kinds = new Map<string, Write[]>();
    for (const write of this.writes.values()) {
      const plural = pluralOf(write.key);
      if (!kinds.has(plural)) kinds.set(plural, []);
      kinds.get(plural)!.push(write);
    }
    for (const [plural, writes] of kinds) {
      await this.store(new ShapeSamples(this.bucket, plural), await this.byShape(writes), signal);
      for (const write of writes) if (this.writes.get(write.key) === write) this.writes.delete(write.key);
    }
  }

  private async byShape(writes: readonly Write[]): Promise<Map<string, Group>> {
    const groups = new Map<string, Group>();
    const add = (digest: string, write: Write, record?: ActorRecord) => {
      if (!groups.has(digest))
        groups.set(digest, { writes: [], revision: 0, shape: record && shapeOf(this.rules, record) });
      const group = groups.get(digest)!;
      group.writes.push(write);
      group.revision = Math.max(group.revision, write.revision);
    };
    const unknown: Write[] = [];
    for (const write of writes) {
      if (DIGEST.test(write.digest)) add(write.digest, write);
      else unknown.push(write);
    }
    await inParallel(unknown, Math.min(unknown.length, PARALLEL_READS), async (write) => {
      const record = await recordSince(this.bucket, write.key, write.revision);
      if (record) add(shapeDigest(this.rules, record), write, record);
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
      if (covers(sample, group.revision)) continue;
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
