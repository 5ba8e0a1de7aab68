// Collects the validation errors of one object, with the wording and order of Kubernetes' field errors
// (`spec.containers[0].image: Required value`). Codecs and rules report into it.
import type { Cause } from './errors.ts';

/** At most this many causes and unknown fields are listed. An object with more is still rejected. */
const MAX_LISTED = 100;
const MAX_QUOTED_CHARS = 500;
/** Replaces a confidential value in errors. The text is Kubernetes'. */
export const REDACTED = '<secret contents redacted>';
/** The message of a cause with the reason `FieldUnknown` starts with this. A hint may follow. */
export const UNKNOWN_FIELD = 'unknown field';

/**
 * Formats a value as Kubernetes quotes it in an error: strings in quotes, objects as JSON. Long values are truncated.
 */
export function quote(value: unknown): string {
  if (value === undefined || value === null) return 'null';
  const text = jsonOf(value);
  return text.length <= MAX_QUOTED_CHARS ? text : `${text.slice(0, MAX_QUOTED_CHARS)}…`;
}

function jsonOf(value: unknown): string {
  try {
    return JSON.stringify(value) ?? String(value);
  } catch {
    // The value is nested too deeply, or is a bigint.
    return typeof value === 'object' ? '{…}' : String(value);
  }
}

/** The validation results for one object. `clean` is true if there are no errors. */
export class Findings {
  readonly causes: Cause[] = [];
  /** The paths of unknown fields. */
  readonly unknown: string[] = [];
  /** Returned to the client with a successful write. Each starts with a field path. */
  readonly warnings: string[] = [];
  /** A value has the wrong type, so the rules that check values cannot run. */
  mistyped = false;
  private readonly confidential: readonly string[];

  /** `confidential`: the paths whose values, and the values that contain them, are never quoted. */
  constructor(confidential: readonly string[] = []) {
    this.confidential = confidential;
  }

  get clean(): boolean {
    return this.causes.length === 0;
  }

  wrongType(field: string, value: unknown, detail: string): void {
    this.mistyped = true;
    this.add('FieldValueTypeInvalid', field, `Invalid value: ${this.quote(field, value)}: ${detail}`);
  }

  required(field: string, detail = ''): void {
    this.add('FieldValueRequired', field, detail ? `Required value: ${detail}` : 'Required value');
  }

  invalid(field: string, value: unknown, detail: string): void {
    this.add('FieldValueInvalid', field, `Invalid value: ${this.quote(field, value)}: ${detail}`);
  }

  /** Reports one error for each of `details`, which is empty for a valid value. */
  invalidEach(field: string, value: unknown, details: readonly string[]): void {
    for (const detail of details) this.invalid(field, value, detail);
  }

  unsupported(field: string, value: unknown, supported: readonly string[]): void {
    const names = supported.map(quote).join(', ');
    this.add(
      'FieldValueNotSupported',
      field,
      `Unsupported value: ${this.quote(field, value)}: supported values: ${names}`,
    );
  }

  duplicate(field: string, value: unknown): void {
    this.add('FieldValueDuplicate', field, `Duplicate value: ${this.quote(field, value)}`);
  }

  forbidden(field: string, detail: string): void {
    this.add('FieldValueForbidden', field, `Forbidden: ${detail}`);
  }

  notFound(field: string, value: unknown): void {
    this.add('FieldValueNotFound', field, `Not found: ${this.quote(field, value)}`);
  }

  tooLong(field: string, maxBytes: number): void {
    this.add('FieldValueTooLong', field, `Too long: may not be more than ${maxBytes} bytes`);
  }

  tooMany(field: string, actual: number, max: number): void {
    this.add('FieldValueTooMany', field, `Too many: ${actual}: must have at most ${max} items`);
  }

  /** An unknown field where that is an error. `path` leads to the object that has it. */
  unsupportedField(path: string, name: string, supported: readonly string[]): void {
    this.forbidden(child(path, name), `unknown field; supported fields: ${supported.join(', ')}`);
  }

  unknownField(field: string): void {
    if (this.unknown.length < MAX_LISTED) this.unknown.push(field);
  }

  warn(text: string): void {
    if (this.warnings.length < MAX_LISTED && !this.warnings.includes(text)) this.warnings.push(text);
  }

  /**
   * Warns instead of rejecting. For rules that stored pod templates may violate, since rejecting their pods would stop
   * a running workload.
   */
  tolerateEach(field: string, details: readonly string[]): void {
    for (const detail of details) this.warn(`${field}: Kubernetes would reject this value: ${detail}`);
  }

  /** True if `other` has each of these causes too. Size errors do not quote the value, so they never match. */
  isCoveredBy(other: Findings): boolean {
    const isKnown = ({ reason, field, message }: Cause) =>
      reason !== 'FieldValueTooLong' &&
      other.causes.some((old) => old.field === field && old.message === message);
    return this.causes.length < MAX_LISTED && this.causes.every(isKnown);
  }

  /** Adds the findings for the part of the object at `path`. */
  include(path: string, { causes, warnings }: Pick<Findings, 'causes' | 'warnings'>): void {
    for (const text of warnings) this.warn(child(path, text));
    for (const { reason, field, message } of causes) this.add(reason, child(path, field), message);
  }

  /** All causes, with those of the metadata first, as in Kubernetes. */
  inOrder(): Cause[] {
    const isMetadata = (cause: Cause) => cause.field.startsWith('metadata.');
    return [...this.causes.filter(isMetadata), ...this.causes.filter((cause) => !isMetadata(cause))];
  }

  /** A map key is not confidential, and already appears in the path. */
  private quote(field: string, value: unknown): string {
    // A rule may quote a whole list for each of its items.
    if (this.causes.length >= MAX_LISTED) return '';
    const isHidden = this.confidential.some((path) => pathsOverlap(path, field));
    return isHidden && !field.endsWith(`[${value}]`) ? quote(REDACTED) : quote(value);
  }

  private add(reason: string, field: string, message: string): void {
    if (this.causes.length >= MAX_LISTED) return;
    if (this.causes.some((cause) => cause.field === field && cause.message === message)) return;
    this.causes.push({ reason, message, field });
  }
}

/** Whether the paths are equal, or one is a prefix of the other. */
function pathsOverlap(path: string, field: string): boolean {
  const isWithin = (to: string, from: string) =>
    to === from || from === '' || (to.startsWith(from) && ['.', '['].includes(to.charAt(from.length)));
  return isWithin(path, field) || isWithin(field, path);
}

/** Joins causes as Kubernetes does: `[a, b]` for several, and the plain text for one. */
export function causesText(causes: readonly Cause[]): string {
  const texts = causes.map((cause) => (cause.field ? `${cause.field}: ${cause.message}` : cause.message));
  return texts.length === 1 ? texts[0]! : `[${texts.join(', ')}]`;
}

/** The indexes of the values that equal an earlier one. */
export function repeatedIndexes(values: readonly unknown[]): number[] {
  const seen = new Set<unknown>();
  return values.flatMap((value, index) => (seen.size === seen.add(value).size ? index : []));
}

/** Appends a field name to a path, which may be empty. */
export function child(path: string, name: string): string {
  return path === '' ? name : `${path}.${name}`;
}
