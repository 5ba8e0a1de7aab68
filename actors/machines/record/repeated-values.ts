// Finds the large values that a user's record repeats, which format 5 stores once (store/record/shared-values.ts).

import { TAG } from '../../../schemas/custom/tagged-values.ts';
import { sameJson } from '../../../schemas/json.ts';
import {
  type ActorRecord,
  inputPagesOf,
  type LargeInput,
  type SharedForm,
  type Tags,
} from '../../runtime/index.ts';
import { packsToPage } from './stored-calls.ts';

/** A smaller value saves too little to be worth a reference. */
export const SHARING_LIMITS = { minBytes: 4 * 1024 };
/** These bound the search, which follows every step. */
const MAX_DEPTH = 3;
const MAX_FIELDS = 64;
const MAX_SOURCES = 32;
const MAX_REFERENCES = 16;

type Fields = Record<string, unknown>;
type Reference = SharedForm['shared'][number];
type Path = Reference[0];

/** Undefined if the record repeats no large value, and names no page. */
export function sharedFormOf({ object, actor }: ActorRecord, objectBytes: number): SharedForm | undefined {
  const isSmall =
    objectBytes < SHARING_LIMITS.minBytes && !(actor.machine?.actors && isLarge(actor.machine.actors));
  if (isSmall && !('inputs' in actor)) return undefined;
  const sharing = new Sharing();
  for (const part of ['status', 'spec'] as const) sharing.offer(object[part], ['object', part]);
  const context = sharing.without(actor.context, ['actor', 'context']);
  let { machine } = actor;
  if (machine?.actors) sharing.offer(actor.context, ['actor', 'context']);
  for (const [ref, child] of Object.entries(machine?.actors ?? {})) {
    for (const field of ['input', 'context'] as const) {
      const path = ['actor', 'machine', 'actors', ref, field];
      const value = sharing.without(child[field], path);
      sharing.offer(child[field], path);
      if (value === child[field]) continue;
      machine = {
        ...machine,
        actors: { ...machine!.actors, [ref]: { ...machine!.actors![Number(ref)]!, [field]: value } },
      };
    }
  }
  if (sharing.references.length === 0 && inputPagesOf({ actor }).length === 0) return undefined;
  return { actor: { ...actor, context, machine }, shared: sharing.references };
}

/** The machine of `withRetry` keeps the input of its attempts in its context. */
const INPUT_FIELDS = [['input'], ['context', 'input']];

/** Undefined if no child has a large input, and no calls are packed. */
export function largeInputsOf(record: ActorRecord): LargeInput[] | undefined {
  const paths: Path[] = [];
  const children = record.actor.machine?.actors;
  for (const ref in children)
    for (const fields of INPUT_FIELDS)
      if (isLarge(valueAt(children[Number(ref)], fields)))
        paths.push(['actor', 'machine', 'actors', ref, ...fields]);
  const packs = record.actor.outgoing?.calls ? packsToPage(record.actor.outgoing) : [];
  if (paths.length === 0) return packs.length > 0 ? packs : undefined;
  const form = sharedFormOf(record, Infinity) ?? record;
  const inputs = paths.map((path) => ({
    path,
    value: valueAt(record, path),
    isShared: !isLarge(valueAt(form, path)),
  }));
  return [...inputs, ...packs];
}

function valueAt(value: unknown, path: Path): unknown {
  for (const key of path) value = (value as Fields | null | undefined)?.[key];
  return value;
}

class Sharing {
  readonly references: Reference[] = [];
  private readonly sources: (readonly [value: unknown, path: Path])[] = [];

  /** Later values may refer to this one and its parts. References are filled in in order, so it can have some. */
  offer(value: unknown, path: Path, depth = 0): void {
    if (this.sources.length >= MAX_SOURCES || !isLarge(value)) return;
    this.sources.push([value, path]);
    if (depth < MAX_DEPTH)
      for (const key of keysOf(value)) this.offer((value as Fields)[key], [...path, key], depth + 1);
  }

  /** Returns the same value if nothing of it is shared. */
  without(value: unknown, path: Path, depth = 0): unknown {
    if (this.sources.length === 0 || this.references.length >= MAX_REFERENCES || !isLarge(value))
      return value;
    const same = this.sources.find(([source]) => isSame(source, value));
    if (same) {
      this.references.push([path, same[1]]);
      return null;
    }
    for (const [source, from] of this.sources) {
      const tags = tagsOf(value, source);
      if (!tags) continue;
      this.references.push([path, from, tags]);
      return null;
    }
    if (Array.isArray(value)) return this.withoutStart(value, path);
    let rest = value as Fields;
    for (const key of depth < MAX_DEPTH ? keysOf(value) : []) {
      const inner = this.without(rest[key], [...path, key], depth + 1);
      if (inner !== rest[key]) rest = { ...rest, [key]: inner };
    }
    return rest;
  }

  private withoutStart(items: readonly unknown[], path: Path): readonly unknown[] {
    for (const [source, from] of this.sources) {
      if (!Array.isArray(source)) continue;
      let count = 0;
      while (count < Math.min(items.length, source.length) && isSame(items[count], source[count])) count += 1;
      if (!isLarge(items.slice(0, count))) continue;
      this.references.push([path, from, count]);
      return items.slice(count);
    }
    return items;
  }
}

/** The fields that a path can name. An object with very many is a table, whose rows are not searched. */
function keysOf(value: unknown): string[] {
  const keys = isFields(value) ? Object.keys(value) : [];
  return keys.length > MAX_FIELDS ? [] : keys;
}

/** The order of fields counts, since a program can see it. */
function isSame(left: unknown, right: unknown): boolean {
  return left === right || (sameJson(left, right) && JSON.stringify(left) === JSON.stringify(right));
}

/** Undefined unless `plain` is `value` without some of its tags. */
function tagsOf(value: unknown, plain: unknown): Tags | undefined {
  const tags = new Map<string, number[]>();
  let part = 0;
  const matches = (given: unknown, right: unknown): boolean => {
    const tag = tagOf(right) === undefined ? tagOf(given) : undefined;
    if (tag !== undefined) (tags.get(tag) ?? tags.set(tag, []).get(tag)!).push(part);
    part += 1;
    const left = tag === undefined ? given : (given as Fields).value;
    if (left === null || ['string', 'number', 'boolean'].includes(typeof left)) return left === right;
    if (Array.isArray(left) && Array.isArray(right))
      return left.length === right.length && [...left].every((item, at) => matches(item, right[at]));
    if (!isFields(left) || !isFields(right)) return false;
    const [keys, others] = [storedKeys(left), storedKeys(right)];
    return (
      keys.length === others.length &&
      keys.every((key, at) => key === others[at] && matches(left[key], right[key]))
    );
  };
  return matches(value, plain) ? [...tags].map(([tag, parts]) => [{ [TAG]: tag }, parts]) : undefined;
}

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value as Fields).toJSON;
}

function storedKeys(fields: Fields): string[] {
  return Object.keys(fields).filter((key) => fields[key] !== undefined);
}

function tagOf(value: unknown): string | undefined {
  const isTagged =
    isFields(value) && typeof value[TAG] === 'string' && sameJson(Object.keys(value), [TAG, 'value']);
  return isTagged ? (value[TAG] as string) : undefined;
}

/** An estimate, which visits no more of the value than it needs. */
function isLarge(value: unknown): boolean {
  let bytes = 0;
  for (const open = [value]; open.length > 0 && bytes < SHARING_LIMITS.minBytes; ) {
    const one = open.pop();
    if (typeof one === 'string') bytes += one.length + 2;
    else if (typeof one !== 'object' || one === null) bytes += 1;
    else if (Array.isArray(one)) {
      bytes += one.length;
      if (bytes < SHARING_LIMITS.minBytes) open.push(...one);
    } else {
      for (const key in one) {
        bytes += key.length + 4;
        open.push((one as Fields)[key]);
      }
    }
  }
  return bytes >= SHARING_LIMITS.minBytes;
}
