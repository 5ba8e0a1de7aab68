// In format 5, a large input of an invocation can be in a page (pages.ts). The record has null in its place, and names
// the page in `actor.inputs`. Such pages are in the key space of logs, so they have the same permissions.
//
// A page is written before the first commit that names it, and its key has the revision that this commit replaces. A
// later commit names it only if its predecessor does. So once a newer record does not name it, none ever will.

import { type ActorId, hashOf, idOfKey, keyOf } from '../../../../messaging/identity.ts';
import { inParallel } from '../../../../messaging/parallel.ts';
import type { Bucket, Entry } from '../../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import { readPlainRecord } from '../record/plain-records.ts';
import { type ActorRecord, recordIn } from '../record/record.ts';
import { type InputPage, inputPagesOf, withValueAt } from '../record/shared-values.ts';
import { newestVersion, type RecordCodec, versionOf } from '../record/versions.ts';
import {
  actorOfPage,
  createPage,
  deletePages,
  groupPlural,
  PARALLEL_PAGES,
  type PageHost,
  pageIn,
  readPage,
} from './pages.ts';

type PageName = Pick<InputPage, 'digest' | 'base'>;

function pageId(actorKey: string, { digest, base }: PageName): ActorId {
  return pageIn(groupPlural('inputs', hashOf(digest)), idOfKey(actorKey), digest, base);
}

export function inputKeysOf(actorKey: string, record: ActorRecord): string[] {
  return inputPagesOf(record).map((page) => keyOf(pageId(actorKey, page)));
}

/** It can be repeated. Errors: those of the store. */
export async function writeInput(bucket: Bucket, key: string, page: PageName, input: unknown): Promise<void> {
  const found = await createPage(bucket, pageId(key, page), { actor: idOfKey(key).name, input });
  if (found && found.operation !== 'put')
    throw new TroupeError('STALE_REVISION', `"${found.key}" was removed`);
}

/** The whole record. `pageAt` returns the page that has a key. */
export function withPages(
  key: string,
  record: ActorRecord,
  pageAt: (key: string) => ActorRecord,
): ActorRecord {
  if (inputPagesOf(record).length === 0) return record;
  const { inputs: _, ...actor } = record.actor as ActorRecord['actor'] & { inputs?: unknown };
  let whole: ActorRecord = { object: record.object, actor };
  for (const page of inputPagesOf(record)) {
    const text = JSON.stringify(pageAt(keyOf(pageId(key, page))).object.spec!.input);
    for (const path of page.paths) whole = withValueAt(whole, path, JSON.parse(text));
  }
  return whole;
}

/**
 * The whole record, also of a retained version: a page is deleted after the last version that names it is replaced, so
 * history keeps it at least as long. Errors: `INTERNAL` if the store has lost a page; those of the store.
 */
export async function withInputs(bucket: Bucket, key: string, record: ActorRecord): Promise<ActorRecord> {
  const pages = new Map<string, ActorRecord>();
  await inParallel(inputPagesOf(record), PARALLEL_PAGES, async (page) => {
    const pageKey = keyOf(pageId(key, page));
    const newest = await readPage(bucket, pageId(key, page));
    const entries = newest?.operation === 'put' ? [newest] : await bucket.history(pageKey);
    const found = entries.map(recordIn).find(Boolean);
    if (found) return pages.set(pageKey, found);
    if (await areObsolete(bucket, key, [page]))
      throw new TroupeError('UNAVAILABLE', `"${key}" has changed while it was read`);
    throw new TroupeError('INTERNAL', `the store has lost "${pageKey}", an input of "${key}"`);
  });
  return withPages(key, record, (pageKey) => pages.get(pageKey)!);
}

/** True if the kind's `upgrades` would get the record without an input. */
export function lacksInputs(record: ActorRecord | undefined, codec: RecordCodec | undefined): boolean {
  return !!record && !!codec && inputPagesOf(record).length > 0 && versionOf(record) < newestVersion(codec);
}

/** For a reader that shows no input, and so needs the pages only for `upgrades`. Errors: those of `withInputs`. */
export async function upgradable<Stored extends ActorRecord | undefined>(
  bucket: Bucket,
  key: string,
  record: Stored,
  codec: RecordCodec | undefined,
): Promise<Stored | ActorRecord> {
  return lacksInputs(record, codec) ? withInputs(bucket, key, record!) : record;
}

/** Call it after a commit that does not name the pages. Never rejects. */
export async function removeInputs(host: PageHost, key: string, pages: readonly PageName[]): Promise<void> {
  const { bucket, world } = host;
  try {
    const groups: Entry[][] = [];
    for (const page of pages) {
      const entry = await bucket.get(keyOf(pageId(key, page)));
      if (entry?.operation === 'put') groups.push([entry]);
    }
    await deletePages(host, groups, () => areObsolete(bucket, key, pages));
  } catch (error) {
    if (!hasCode(error, 'GONE'))
      world.trace.log('warn', 'an input stays stored until the next sweep', { key, message: String(error) });
  }
}

/** Deletes a page that a crash has left. */
export async function sweepInput(host: PageHost, entry: Entry): Promise<void> {
  const { id, parts } = actorOfPage(entry);
  const isObsolete = () =>
    areObsolete(host.bucket, keyOf(id), [{ digest: parts[0]!, base: Number(parts[1]) }]);
  if (await isObsolete()) await deletePages(host, [[entry]], isObsolete);
}

async function areObsolete(bucket: Bucket, key: string, pages: readonly PageName[]): Promise<boolean> {
  const current = await readPlainRecord(bucket, idOfKey(key), { confirmed: true });
  if (!current) return true;
  const named = inputPagesOf(current.record);
  return pages.every(
    ({ digest, base }) =>
      current.revision > base && !named.some((one) => one.digest === digest && one.base === base),
  );
}
