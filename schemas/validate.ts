// The single entry point for objects from outside: finds the object's kind, decodes it, sets defaults and checks the
// rules. Errors use Kubernetes' wording. The input is never modified.

import * as E from 'fp-ts/lib/Either.js';
import { type Cause, TroupeError } from './errors.ts';
import { causesText, Findings, quote, UNKNOWN_FIELD } from './findings.ts';
import { isPlainObject, isTooDeep, MAX_DEPTH } from './json.ts';
import { fieldHint } from './k3s-hints.ts';
import type { Kind } from './kind.ts';
import { kindOf } from './kind-table.ts';
import { checkMetadata, checkMetadataUpdate } from './metadata-rules.ts';
import { missingType, noMatchingKind } from './missing-type.ts';
import type { KubeObject } from './object.ts';
import { dropZeroValues, keepStoredZeroValues } from './zero-values.ts';

export interface Validated {
  /** The decoded object with defaults. It still has its unknown fields. */
  readonly object: KubeObject;
  /** Such as `unknown field "spec.contaniers"`, if validation is not strict. */
  readonly warnings: string[];
}

/**
 * Decodes and validates an object of a kind in {@link KINDS}, or of the given kind.
 *
 * Errors: `BAD_REQUEST` if the value is not an object, has no kind, or has unknown fields in strict mode; `UNSUPPORTED`
 * for a kind that is not served; otherwise `INVALID`, with one cause per field.
 *
 * @example
 * const result = validate(JSON.parse(body), { strict: true });
 * if (E.isLeft(result)) throw result.left; // Pod "web" is invalid: spec.containers[0].image: Required value
 */
export function validate(
  value: unknown,
  options: { strict: boolean; kind?: Kind },
): E.Either<TroupeError, Validated> {
  const decoded = decodeObject(value, options);
  return E.isLeft(decoded) ? decoded : checkDecoded(decoded.right);
}

export interface Decoded {
  readonly object: KubeObject;
  readonly kind: Kind;
  readonly findings: Findings;
}

/**
 * The first half of {@link validate}: types and defaults. Mutating admission runs between the halves. `checked` is an
 * object that is known not to be nested too deeply.
 */
export function decodeObject(
  value: unknown,
  options: { strict: boolean; kind?: Kind; checked?: KubeObject },
): E.Either<TroupeError, Decoded> {
  const found = kindFor(value, options.kind);
  if (found instanceof TroupeError) return E.left(found);
  if (hasTooDeepField(value as Fields, options.checked as Fields | undefined)) {
    return E.left(new TroupeError('BAD_REQUEST', `the object is nested more than ${MAX_DEPTH} levels deep`));
  }
  const findings = new Findings(found.confidential);
  const object = found.codec.read(value, '', findings) as KubeObject;
  if (findings.mistyped) return E.left(invalid(found, nameOf(object), findings.inOrder()));
  if (options.strict && findings.unknown.length > 0) return E.left(unknownFields(found, object, findings));
  dropZeroValues(object, found);
  if (found.namespaced && !object.metadata.namespace) object.metadata.namespace = 'default';
  const complete: KubeObject = found.defaults?.(object) ?? object;
  return E.right({ object: complete, kind: found, findings });
}

/** The second half of {@link validate}: the rules. An update may keep the errors of the `stored` object. */
export function checkDecoded(
  { object: complete, kind: found, findings }: Decoded,
  stored?: KubeObject,
): E.Either<TroupeError, Validated> {
  checkMetadata(complete, found, findings);
  found.rules?.(complete, findings, stored);
  if (!findings.clean) {
    if (!stored || !hadErrors(stored, found, findings))
      return E.left(invalid(found, nameOf(complete), findings.inOrder()));
    for (const cause of findings.causes) findings.warn(causesText([cause]));
  }
  if (stored) keepStoredZeroValues(stored, complete, found);
  const warnings = findings.unknown.map((field) => unknownFieldText(found, field));
  warnings.push(...findings.warnings);
  if (found.warning) warnings.push(found.warning);
  return E.right({ object: complete, warnings });
}

// COMPAT(0.1.0): also serves every later release that lacks a validation rule.
/** An object that was stored before a rule existed must stay editable, and its finalizers removable. */
function hadErrors(stored: KubeObject, kind: Kind, findings: Findings): boolean {
  if (kind.jsonSchema) return false;
  const decoded = decodeObject(stored, { strict: false, kind });
  return (
    E.isRight(decoded) &&
    E.isLeft(checkDecoded(decoded.right)) &&
    findings.isCoveredBy(decoded.right.findings)
  );
}

/** Checks that `after` may replace `before`. Both must be results of {@link validate}. */
export function validateUpdate(
  before: KubeObject,
  after: KubeObject,
  kind: Kind | undefined = kindOf(after),
): E.Either<TroupeError, KubeObject> {
  if (kind === undefined) return E.left(noMatchingKind(after));
  const findings = new Findings(kind.confidential);
  checkMetadataUpdate(before.metadata, after.metadata, findings);
  kind.updateRules?.(before, after, findings);
  return findings.clean ? E.right(after) : E.left(invalid(kind, nameOf(after), findings.inOrder()));
}

/** `Pod "web" is invalid: spec.containers[0].image: Required value`, as an error with its causes. */
export function invalid(kind: Kind, name: string, causes: readonly Cause[]): TroupeError {
  const group = kind.apiVersion.includes('/') ? `.${kind.apiVersion.split('/')[0]}` : '';
  const text = `${kind.kind}${group} ${quote(name)} is invalid: ${causesText(causes)}`;
  return new TroupeError('INVALID', text, { details: { name, kind: kind.kind, causes } });
}

export function unknownFieldText(kind: Kind, field: string): string {
  return `${UNKNOWN_FIELD} ${quote(field)}${fieldHint(kind, field)}`;
}

function unknownFields(kind: Kind, object: KubeObject, findings: Findings): TroupeError {
  const version = kind.apiVersion.split('/').at(-1);
  const listed = findings.unknown.map((field) => unknownFieldText(kind, field));
  const head = `${kind.kind} in version ${quote(version)} cannot be handled as a ${kind.kind}`;
  const causes = findings.unknown.map((field) => ({
    reason: 'FieldUnknown',
    message: `${UNKNOWN_FIELD}${fieldHint(kind, field)}`,
    field,
  }));
  return new TroupeError('BAD_REQUEST', `${head}: strict decoding error: ${listed.join(', ')}`, {
    details: { name: nameOf(object), kind: kind.kind, causes },
  });
}

function kindFor(value: unknown, own?: Kind): Kind | TroupeError {
  if (!isPlainObject(value)) {
    return new TroupeError(
      'BAD_REQUEST',
      `an object was expected, with apiVersion and kind: ${outlineOf(value)}`,
    );
  }
  const { apiVersion, kind } = value;
  if (typeof kind !== 'string' || kind === '') return missingType('kind', value);
  if (typeof apiVersion !== 'string' || apiVersion === '') return missingType('apiVersion', value);
  if (own && kind === own.kind && apiVersion === own.apiVersion) return own;
  return kindOf({ apiVersion, kind }) ?? noMatchingKind({ apiVersion, kind });
}

/** Describes a value without its content, because a list or string may contain Secrets. */
function outlineOf(value: unknown): string {
  if (Array.isArray(value) && value.length > 0) return '[…]';
  return typeof value === 'string' ? '"…"' : quote(value);
}

function nameOf(object: KubeObject): string {
  return object.metadata.name || object.metadata.generateName || '';
}

type Fields = Readonly<Record<string, unknown>>;

/** Skips the fields that the object shares with `checked`. */
function hasTooDeepField(object: Fields, checked: Fields | undefined): boolean {
  if (object === checked) return false;
  return Object.keys(object).some((key) => object[key] !== checked?.[key] && isTooDeep(object[key], 1));
}
