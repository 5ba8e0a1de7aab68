// A **page** is a plain record that holds a part of an actor outside the actor's record. It is in the object bucket, so
// it is replicated and backed up with its actor. Its name starts with the actor's kind and namespace, by which a host
// checks the access of a limited service. This file names, writes, reads and deletes pages; their users decide when.
//
//   Receipts (request-pages.ts)   plural `requestids`         written again as it fills, and removed when it expires
//   A log (log-pages.ts)          plural `logpages-<digest>`  written once, and removed by a trim or a deletion
//   An input (input-pages.ts)     plural `logpages-inputs<n>` written once, and removed when no record names it

import { isStoreFull, NO_ENTRY } from '../../../../messaging/buckets.ts';
import { type ActorId, idOfKey, keyOf } from '../../../../messaging/identity.ts';
import { inParallel } from '../../../../messaging/parallel.ts';
import type { Bucket, Entry, World } from '../../../../messaging/ports.ts';
import { updateWithRetry } from '../../../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import { timestamp } from '../../../../schemas/time.ts';
import { plainRecord } from '../record/plain-records.ts';
import { type ActorRecord, decodeRecord, encodeRecord } from '../record/record.ts';

/** The plural of the pages of receipts. */
export const PAGES = 'requestids';
/** A filter needs the log in the first token of a key, since hosts take every second token for a namespace. */
export const LOG_PREFIX = 'logpages-';
/** Part of the stored format. */
export const PAGE_GROUPS = 16;
export const PARALLEL_PAGES = 8;
const RETRY = { maxAttempts: 5, conflicts: ['STALE_REVISION'] } as const;

export interface PageHost {
  readonly world: World;
  readonly bucket: Bucket;
}

/** True for the key or the plural of a page of a log or an input. */
export function isLogKey(key: string): boolean {
  return key.startsWith(LOG_PREFIX) && /^logpages-[a-z0-9]+(\.|$)/.test(key);
}

/** The `kind` of the pages with this plural; undefined if it has no pages. */
export function pageKindOf(plural: string): string | undefined {
  return plural === PAGES ? 'RequestIds' : isLogKey(plural) ? 'LogPage' : undefined;
}

/** The sweep checks one group at a time. */
export function groupPlural(of: 'heads' | 'inputs', group: number): string {
  return `${LOG_PREFIX}${of}${group % PAGE_GROUPS}`;
}

export function pageIn<Plural extends string>(
  plural: Plural,
  owner: ActorId,
  ...parts: readonly (string | number)[]
): ActorId<Plural> {
  return { plural, namespace: '', name: [owner.plural, owner.namespace, ...parts].join('/') };
}

/** The kind and the namespace of the actor that a page belongs to. */
export function ownerOfPage({ name }: ActorId): Omit<ActorId, 'name'> {
  const [plural = '', namespace = ''] = name.split('/');
  return { plural, namespace };
}

/** For a page that has its actor's name in `spec.actor`: that actor, and the other parts of the page's name. */
export function actorOfPage({ key, value }: Entry): { id: ActorId; parts: string[] } {
  const [plural = '', namespace = '', ...parts] = idOfKey(key).name.split('/');
  return { id: { plural, namespace, name: String(decodeRecord(value, key).object.spec!.actor) }, parts };
}

export function pageRecord({ plural, name }: ActorId, spec: Record<string, unknown>): ActorRecord {
  return plainRecord({ apiVersion: 'troupe.dev/v1', kind: pageKindOf(plural)!, metadata: { name }, spec });
}

/** Writes a page whose key has never been written. Otherwise resolves to what the key has, which may be a tombstone. */
export async function createPage(
  bucket: Bucket,
  id: ActorId,
  spec: Record<string, unknown>,
): Promise<Entry | undefined> {
  try {
    await bucket.update(keyOf(id), encodeRecord(pageRecord(id, spec)), NO_ENTRY);
    return undefined;
  } catch (error) {
    const entry = hasCode(error, 'STALE_REVISION') && (await bucket.get(keyOf(id), { confirmed: true }));
    if (!entry) throw error;
    return entry;
  }
}

/** For a page that is written once: any server's copy is right, and only its absence needs a quorum. */
export async function readPage(bucket: Bucket, id: ActorId): Promise<Entry | undefined> {
  return (await bucket.get(keyOf(id))) ?? bucket.get(keyOf(id), { confirmed: true });
}

/** Reads the actor's record with a quorum, and resolves to true if it does not need the pages. */
export type IsObsolete = () => Promise<boolean>;

/**
 * Deletes pages that a commit has made obsolete, and that were read after it. Those of one group are deleted in order.
 *
 * Each page is first written again, and its deletion is a compare-and-set on that write. A store loses only the end of
 * its log. So if it loses the commit, it also loses that write, and a deletion that is still on its way fails.
 * Errors: `GONE` if the store has lost the commit; those of the store.
 */
export async function deletePages(
  host: PageHost,
  groups: readonly (readonly Entry[])[],
  isObsolete: IsObsolete,
): Promise<void> {
  const { bucket } = host;
  const pages = groups.flat();
  if (pages.length === 0) return;
  /** Undefined once the page is deleted. */
  const revisions = new Map<Entry, number | undefined>();
  await updateWithRetry(RETRY, async (attempt) => {
    await inParallel(pages, PARALLEL_PAGES, async (page) => {
      const current = attempt === 0 ? page : await bucket.get(page.key, { confirmed: true });
      if (current?.operation !== 'put') revisions.set(page, undefined);
      // The write of another remover serves too, so two do not keep each other from deleting.
      else
        revisions.set(page, current.revision > page.revision ? current.revision : await mark(host, current));
    });
    if (!(await isObsolete())) throw new TroupeError('GONE', 'the actor needs its pages again');
    await inParallel(groups, PARALLEL_PAGES, async (group) => {
      for (const page of group) if (revisions.get(page)) await bucket.delete(page.key, revisions.get(page)!);
    });
  });
}

/** The timestamp lets the write use the reserve of a full store. Readers ignore it. */
async function mark({ bucket, world }: PageHost, { key, value, revision }: Entry): Promise<number> {
  const { object, actor } = decodeRecord(value, key);
  const metadata = { ...object.metadata, deletionTimestamp: timestamp(world.clock.now()) };
  return bucket
    .update(key, encodeRecord({ object: { ...object, metadata }, actor }), revision)
    .catch((error) => {
      // Only deletions can free a store that has no room even for this.
      if (isStoreFull(error)) return revision;
      throw error;
    });
}
