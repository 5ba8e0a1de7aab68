// Parses field selectors such as `status.phase!=Running,spec.nodeName=n1`, and matches them against objects. Values are
// compared as strings, and a missing field is the empty string.
import * as E from 'fp-ts/lib/Either.js';
import { stuckConditionOf } from './custom/stuck.ts';
import { TroupeError } from './errors.ts';
import { quote } from './findings.ts';
import { isPlainObject } from './json.ts';
import type { Kind } from './kind.ts';
import type { KubeObject } from './object.ts';

export interface FieldRequirement {
  readonly field: string;
  readonly equal: boolean;
  readonly value: string;
}

export type FieldSelector = readonly FieldRequirement[];

const STATE = 'state';
const STUCK = 'stuck';
const RECORD_VERSION = 'recordVersion';
const ALWAYS_SELECTABLE = ['metadata.name', 'metadata.namespace'];
/** These fields are omitted from the stored object when they are false. */
const BOOLEANS = ['spec.hostNetwork', 'spec.unschedulable'];

/**
 * Parses a field selector. If a kind is given, rejects fields that are not selectable for it. Errors: `BAD_REQUEST`.
 */
export function parseFieldSelector(text: string, kind?: Kind): E.Either<TroupeError, FieldSelector> {
  const requirements: FieldRequirement[] = [];
  for (const term of splitTerms(text)) {
    if (term === '') continue;
    const requirement = parseTerm(term);
    if (requirement === undefined) {
      return refuse(`invalid selector: '${text}'; can't understand '${term}'`);
    }
    if (kind !== undefined && !isSelectable(requirement.field, kind)) {
      return refuse(`${quote(requirement.field)} is not a known field selector: field label not supported`);
    }
    requirements.push({ ...requirement, field: kind?.storedField?.(requirement.field) ?? requirement.field });
  }
  return E.right(requirements);
}

/** Whether the object satisfies every requirement. `state` and `version` are those of its actor's record. */
export function matchesFields(
  selector: FieldSelector,
  object: KubeObject,
  state?: unknown,
  version = 1,
): boolean {
  return selector.every((term) => holdsFor(term, fieldValue(term.field, object, state, version)));
}

/** What a requirement on this field is compared with: the state, or else a text. */
export function fieldValue(field: string, object: KubeObject, state: unknown, version: number): unknown {
  if (field === STATE) return state;
  return field === RECORD_VERSION ? String(version) : fieldText(object, field);
}

/** `found` is the result of {@link fieldValue}. */
export function holdsFor({ field, equal, value }: FieldRequirement, found: unknown): boolean {
  return (field === STATE ? isInState(found, value) : found === value) === equal;
}

/** As xstate's `matches`: `shipping` matches every state inside it, and `shipping.packed` one of them. */
export function isInState(state: unknown, path: string): boolean {
  if (!isPlainObject(state)) return state === path;
  return Object.entries(state).some(
    ([key, inner]) =>
      path === key || (path.startsWith(`${key}.`) && isInState(inner, path.slice(key.length + 1))),
  );
}

/** A stored field can list alternatives, as in `a|b|=0`. The first one that is set counts, and `=0` is a constant. */
export function fieldText(object: KubeObject, path: string): string {
  if (path === STUCK) return String(stuckConditionOf(object) !== undefined);
  if (path.includes('|')) return path.split('|').reduce((text, one) => text || fieldText(object, one), '');
  if (path.startsWith('=')) return path.slice(1);
  let value: unknown = object;
  for (const key of path.split('.')) {
    value = isPlainObject(value) && Object.hasOwn(value, key) ? value[key] : undefined;
  }
  if (value === undefined || value === null) return BOOLEANS.includes(path) ? 'false' : '';
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}

function isSelectable(field: string, kind: Kind): boolean {
  if (field === STATE || field === STUCK || field === RECORD_VERSION)
    return kind.isSelectableByState === true;
  return ALWAYS_SELECTABLE.includes(field) || (kind.selectableFields ?? []).includes(field);
}

function refuse(message: string): E.Either<TroupeError, never> {
  return E.left(new TroupeError('BAD_REQUEST', message));
}

/** Splits at unescaped commas. */
function splitTerms(text: string): string[] {
  return text.match(/(?:\\.|[^,\\])+/gs) ?? [];
}

function parseTerm(term: string): FieldRequirement | undefined {
  const parts = /^((?:\\.|[^=!\\])+)(==|!=|=)(.*)$/s.exec(term);
  if (parts === null) return undefined;
  const value = unescapeValue(parts[3]!);
  return value === undefined ? undefined : { field: parts[1]!.trim(), equal: parts[2] !== '!=', value };
}

/** A backslash may escape only a comma, an equals sign or a backslash. */
function unescapeValue(text: string): string | undefined {
  if (/(?<!\\)(?:\\\\)*=/.test(text) || /\\(?![\\,=])/.test(text.replaceAll('\\\\', ''))) return undefined;
  return text.replace(/\\([\\,=])/g, '$1');
}
