// Finds the dead letters that are addressed to one actor, in the order in which they were stored, in bounded memory.
//
// That order is the order of their revisions, so many of them are read from the store in pages, and a few are found
// through the index. A refused redelivery rewrites a dead letter, which then names its place and has a term of its own.

import { type ActorId, fromToken } from '../../../messaging/identity.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import {
  type DeadLetter,
  type DeadLetterSpec,
  deadLetterKind,
  isRetried,
  orderOf,
} from '../../../schemas/dead-letter.ts';
import { hasCode } from '../../../schemas/errors.ts';
import {
  type ActorRecord,
  decodeTerms,
  headersAfter,
  readMark,
  recordIn,
  untilCurrent,
} from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { readStorePage } from '../history/store-page.ts';

/** A view with up to `inView` dead letters is searched, and up to `page` are read at once. */
export const QUEUE_LIMITS = { inView: 64, page: 512 };
const PAGE_BYTES = 8 * 2 ** 20;
const PARALLEL_READS = 16;

const { plural } = deadLetterKind;

export interface QueuedLetter {
  readonly id: ActorId;
  readonly order: number;
  readonly isRetried: boolean;
  /** Without its content. */
  readonly object: Pick<DeadLetter, 'metadata' | 'spec'>;
}

/** The dead letters with an order in the range `(after, upTo]`. */
export interface LetterRange {
  readonly after: number;
  readonly upTo: number;
}

export function letterTerms({ spec }: DeadLetter): Record<string, number> {
  return spec?.receiver ? { [termOf(spec.receiver, spec.order !== undefined)]: 0 } : {};
}

function termOf(
  { kind, namespace, name }: NonNullable<DeadLetterSpec['receiver']>,
  isRewritten: boolean,
): string {
  return `d${sha256(JSON.stringify([kind, namespace || '', name, isRewritten])).slice(0, 24)}`;
}

/** The first dead letters of the range, which are all of it up to `end`. Errors: those of the store. */
export async function nextLetters(
  host: VerbHost,
  to: ActorId,
  { after, upTo }: LetterRange,
): Promise<{ readonly letters: QueuedLetter[]; readonly end: number }> {
  const { view, index, bucket } = host;
  const receiver = { kind: fromToken(to.plural), namespace: to.namespace, name: to.name };
  const terms = [termOf(receiver, false), termOf(receiver, true)] as const;
  const found = new Map<string, QueuedLetter>();
  const isQueued = (record: ActorRecord | undefined): record is ActorRecord =>
    record !== undefined && terms.some((term) => term in letterTerms(record.object as DeadLetter));
  const add = (key: string, record: ActorRecord | undefined, revision: number) => {
    if (!isQueued(record) || record.object.metadata.deletionTimestamp) return;
    const { metadata, spec } = record.object as DeadLetter;
    const order = orderOf({
      ...record.object,
      metadata: { ...metadata, resourceVersion: `${revision}` },
    } as DeadLetter);
    const id = { plural, namespace: metadata.namespace ?? '', name: metadata.name };
    const { kind, origin, code, sender, release } = spec!;
    const object = { metadata, spec: { kind, origin, code, sender, release, receiver: spec!.receiver } };
    if (order > after)
      found.set(key, { id, order, object, isRetried: isRetried(record.object as DeadLetter) });
  };
  const read = async (key: string) => {
    const entry = await bucket.get(key);
    if (entry) add(key, recordIn(entry), entry.revision);
  };
  const readTerm = async (term: string, maxKeys?: number) => {
    const { keys } = await index.lookUp(term, { plural, maxKeys, signal: view.stopped });
    await inParallel([...keys.keys()], PARALLEL_READS, read);
  };
  let end = upTo;
  await view.freshness.confirm();
  if (view.idle.isWhole(plural) && view.count(plural) <= QUEUE_LIMITS.inView)
    for (const entry of view.all(plural)) add(entry.key, entry.record, entry.revision);
  else {
    try {
      await readTerm(terms[0], QUEUE_LIMITS.page);
    } catch (error) {
      if (!hasCode(error, 'TOO_LARGE')) throw error;
      const limits = { maxEntries: QUEUE_LIMITS.page, maxBytes: PAGE_BYTES };
      const accepts = (entry: Parameters<typeof recordIn>[0]) => isQueued(recordIn(entry));
      const page = await readStorePage(host, { filter: `${plural}.*.*`, after, upTo, ...limits, accepts });
      for (const entry of page.entries) add(entry.key, recordIn(entry), entry.revision);
      const copied = await copiedLetters(host, terms[0], { after, upTo: page.end });
      await inParallel(copied.keys, PARALLEL_READS, read);
      end = copied.end;
    }
    await readTerm(terms[1]);
  }
  const letters = [...found.values()].filter(({ order }) => order <= end);
  return { letters: letters.sort((left, right) => left.order - right.order), end };
}

/** The first dead letters of the range that the cleaner has moved, and that may have the term: all up to `end`. */
async function copiedLetters({ bucket, view }: VerbHost, term: string, { after, upTo }: LetterRange) {
  const keys = new Map<number, string>();
  let end = upTo;
  const keepFirst = () => {
    const later = [...keys.keys()].sort((left, right) => left - right).slice(QUEUE_LIMITS.page);
    for (const revision of later) keys.delete(revision);
    if (later.length > 0) end = later[0]! - 1;
  };
  // The cleaner copies nothing after the mark.
  if (after < (await readMark(bucket)).compactedRevision) {
    const from = after < view.epoch ? 0 : after;
    const headers = headersAfter(bucket, from, { filter: `${plural}.*.*`, signal: view.stopped });
    await untilCurrent(headers, ({ key, origin, terms }) => {
      if (!origin || origin.revision <= after || origin.revision > end) return;
      const header = decodeTerms(terms);
      // An earlier release has stored dead letters without terms.
      if (header && Object.keys(header.terms).some(isLetterTerm) && !(term in header.terms)) return;
      if (keys.set(origin.revision, key).size >= 2 * QUEUE_LIMITS.page) keepFirst();
    });
  }
  keepFirst();
  return { keys: [...keys.values()], end };
}

function isLetterTerm(term: string): boolean {
  return /^d[\da-f]{24}$/.test(term);
}
