// The invariant of the index, checked on the contents of a memory bucket with none of the index's own code.
import type { BucketState } from '../../../messaging/memory/bucket-state.ts';
import type { Entry } from '../../../messaging/ports.ts';

export const jsonOf = (entry: Entry | undefined) =>
  entry?.operation === 'put' ? JSON.parse(Buffer.from(entry.value).toString()) : undefined;

/** The keys of the entries that are missing or late, although no write after a usable checkpoint covers them. */
export function missingEntries(
  state: BucketState,
  plural: string,
  termsOf: (record: any, schema?: string) => Record<string, number>,
): string[] {
  const objectAt = (key: string) => jsonOf(state.newest(key, 0))?.object;
  const checkpoint = objectAt('indexes._.checkpoint')?.status;
  const epoch = jsonOf(state.snapshot('clusters.>', 0)[0])?.object.spec.epoch ?? { revision: 0, offset: 0 };
  if (checkpoint?.epoch !== epoch.revision) return [];
  const sequence = checkpoint.revision - epoch.offset;
  if (objectAt('compactions._.history')?.status.tombstoneRevision > sequence) return [];
  return state.snapshot(`${plural}.>`, 0).flatMap((actor) =>
    Object.entries(termsOf(jsonOf(actor), checkpoint.schemas[plural])).flatMap(([term, at]) => {
      const key = `index-${term}._.${actor.key.replaceAll('.', '=2F')}`;
      const isRecent = Math.max(actor.revision, state.newest(key, 0)?.revision ?? 0) > sequence;
      return isRecent || objectAt(key)?.spec.at <= at ? [] : key;
    }),
  );
}
