// The terms under which the index finds an actor, and the header in which each commit names them. Pure.
import { isUnboundedPlural } from '../../../../messaging/identity.ts';
import { type ActorRecord, isPending } from '../record/record.ts';
import { type ShapeRules, shapeDigest } from '../record/shape.ts';
import { pluralOf } from '../view/view-entry.ts';

/** By term, the time from which it applies, or 0. A term has up to 64 letters, digits and dashes. */
export type Terms = Readonly<Record<string, number>>;

/** Of an actor that its owner must find without a message. Its time is the first deadline, or 0 for unfinished work. */
export const WAKE_TERM = 'wake';
/** Of an object that the garbage collector must know: it has owners, or its deletion waits for its dependents. */
export const GC_TERM = 'gc';
/** Of an actor that is stuck or quarantined. */
export const STUCK_TERM = 'stuck';
export const NO_TERMS: Terms = {};

/** Every host must be able to apply them to every record, so they run no code of a kind. */
export interface IndexRules extends ShapeRules {
  termsOf(plural: string, record: ActorRecord): Terms;
  /** By plural, a digest of the settings on which the kind's terms depend, if any. A change reindexes the kind. */
  schemas(): Readonly<Record<string, string>>;
  /** @internal True if the release that stored the record gave it no such term, so a missing entry is no damage. */
  isLaterTerm?(record: ActorRecord, term: string): boolean;
}

/** What the index knows of one version of an actor. */
export interface Indexed {
  readonly schema: string;
  readonly terms: Terms;
  /** The time of the commit, by the clock that set the times of the terms. */
  readonly storedAt?: number;
  readonly shape?: string;
}

export interface TermsHeader extends Indexed {
  /** The terms of the version that the commit replaced. */
  readonly was: Terms;
}

/** Raise it when a record gets other terms than in a release. Headers and checkpoints of another format are ignored. */
export const INDEX_FORMAT = 1;
const MAX_HEADER_BYTES = 1_024;
const CACHED_HEADERS = 256;
const TERM = /^[A-Za-z0-9-]{1,64}$/;
/** Any client can write a key. No actor has one that does not match. */
const ACTOR_KEY = /^[\w-]{1,320}\.[\w-]{1,128}\.[\w=-]{1,2500}$/;

/** The rules of a runtime whose kinds have no running work. */
export const WAKE_RULES: IndexRules = {
  termsOf: (_plural, record) => wakeTerms(record, false),
  schemas: () => ({}),
  shapeText: () => '{}',
};

export function wakeTerms({ actor }: ActorRecord, hasRunningWork: boolean): Terms {
  if (hasRunningWork || (!actor.settled && !actor.quarantine) || isPending(actor.outgoing))
    return { [WAKE_TERM]: 0 };
  let first = Number.POSITIVE_INFINITY;
  for (const at of Object.values(actor.deadlines ?? NO_TERMS)) if (at < first) first = Number(at);
  return first < Number.POSITIVE_INFINITY ? { [WAKE_TERM]: Math.max(0, first) } : NO_TERMS;
}

/** Only custom kinds and dead letters are indexed, since every view holds the other kinds. */
export function isIndexed(key: string): boolean {
  return isUnboundedPlural(pluralOf(key)) && ACTOR_KEY.test(key);
}

/** `record` is undefined for an actor that does not exist. A malformed one is left to its owner. */
export function indexedOf(rules: IndexRules, plural: string, record: ActorRecord | undefined): Indexed {
  const schema = rules.schemas()[plural] ?? '';
  if (!record) return { schema, terms: NO_TERMS };
  try {
    const { storedAt } = record.actor;
    return { schema, terms: rules.termsOf(plural, record), storedAt, shape: shapeDigest(rules, record) };
  } catch {
    return { schema, terms: { [WAKE_TERM]: 0 } };
  }
}

/** Undefined if the commit must go without a header, so that the indexer reads its record. */
export function encodeTerms(now: Indexed | undefined, before: Indexed | undefined): string | undefined {
  if (!now || now.schema !== before?.schema) return undefined;
  const { schema, terms, storedAt = 0, shape = '' } = now;
  const text = JSON.stringify([INDEX_FORMAT, schema, terms, before.terms, storedAt, shape]);
  return text.length <= MAX_HEADER_BYTES ? text : undefined;
}

/** The commits of a kind repeat a few headers, apart from those with a timer. */
const decoded = new Map<string, TermsHeader | undefined>();

/** Undefined for a header that is missing or malformed. */
export function decodeTerms(text: string | undefined): TermsHeader | undefined {
  if (!text) return undefined;
  const known = decoded.get(text);
  if (known) return known;
  const header = parseTerms(text);
  if (decoded.size >= CACHED_HEADERS) decoded.clear();
  if (!header?.storedAt && text.length <= MAX_HEADER_BYTES) decoded.set(text, header);
  return header;
}

function parseTerms(text: string): TermsHeader | undefined {
  try {
    const [format, schema, terms, was, storedAt, shape] = JSON.parse(text);
    if (format !== INDEX_FORMAT || typeof schema !== 'string' || typeof shape !== 'string') return undefined;
    if (!areTerms(terms) || !areTerms(was)) return undefined;
    return { schema, terms, was, storedAt: Number(storedAt) || undefined, shape: shape || undefined };
  } catch {
    return undefined;
  }
}

function areTerms(value: Terms): boolean {
  if (typeof value !== 'object' || value === null) return false;
  for (const term in value) if (!TERM.test(term) || !Number.isFinite(value[term])) return false;
  return true;
}
