// Readers for options: those of API verbs, of library functions and of scenario files. They are the `Read` functions
// that shapes are made of and report into the same Findings, but an unknown field is an error.
import { TroupeError } from './errors.ts';
import { child, Findings } from './findings.ts';
import { isPlainObject } from './json.ts';
import type { Read } from './shape.ts';

export type Rule = Read<unknown>;

export interface Field {
  readonly read: Rule;
  readonly isRequired?: boolean;
  /** Null counts as absent, as in YAML and JSON. Otherwise it is passed to `read`. */
  readonly isNullable?: boolean;
  /** Read in place of an absent value. */
  readonly fallback?: unknown;
}

export type Fields = Readonly<Record<string, Field>>;

export const optional = (read: Rule, fallback?: unknown): Field => ({ read, fallback, isNullable: true });
export const required = (read: Rule): Field => ({ read, isRequired: true, isNullable: true });

/** An object with only these fields. `nameOf` gives the name in the input for a key of the result. */
export function closedObject<T>(knownFields: Fields, nameOf = (key: string) => key): Read<T> {
  const names = Object.keys(knownFields).map(nameOf);
  return (value, path, findings) => {
    const result: Record<string, unknown> = {};
    if (!isPlainObject(value)) {
      findings.wrongType(path, value, 'must be an object');
      return result as T;
    }
    for (const name of Object.keys(value)) {
      if (!names.includes(name)) findings.unsupportedField(path, name, names);
    }
    for (const [key, { read, isRequired, isNullable, fallback }] of Object.entries(knownFields)) {
      const name = nameOf(key);
      const given = isNullable ? (value[name] ?? fallback) : value[name];
      if (given !== undefined) result[key] = read(given, child(path, name), findings);
      else if (isRequired) findings.required(child(path, name));
    }
    return result as T;
  };
}

/** An options argument: every field is optional, and a field that is undefined counts as absent. */
export function fields<T>(rules: Record<keyof T, Rule>): Rule {
  const knownFields = Object.entries<Rule>(rules).map(([name, read]) => [name, { read }]);
  const read = closedObject(Object.fromEntries(knownFields));
  return (value, path, findings) => {
    if (!isPlainObject(value)) return read(value, path, findings);
    const defined = Object.entries(value).filter(([, given]) => given !== undefined);
    return read(Object.fromEntries(defined), path, findings);
  };
}

/** An object with any keys. */
export function mapOf(valueRule: Rule, keyRule?: Rule): Rule {
  return (map, path, findings) => {
    if (!isPlainObject(map)) return findings.wrongType(path, map, 'must be an object');
    for (const [key, value] of Object.entries(map)) {
      const at = `${path}[${JSON.stringify(key)}]`;
      keyRule?.(key, at, findings);
      valueRule(value, at, findings);
    }
    return map;
  };
}

/** Reads a scalar with `parse`, which returns undefined for an invalid value. */
export function scalar<T>(expected: string, parse: (value: unknown) => T | undefined): Read<T> {
  return (value, path, findings) => {
    const parsed = parse(value);
    if (parsed === undefined) findings.invalid(path, value, `must be ${expected}`);
    return parsed as T;
  };
}

/** A value that `isValid` accepts. It is returned unchanged. */
export function must(expected: string, isValid: (value: unknown) => boolean): Rule {
  return (value, path, findings) => {
    if (!isValid(value)) findings.invalid(path, value, `must be ${expected}`);
    return value;
  };
}

export function oneOf(...choices: string[]): Rule {
  return (value, path, findings) => {
    if (!choices.includes(value as string)) findings.unsupported(path, value, choices);
    return value;
  };
}

export function integer(min: number, max = Number.POSITIVE_INFINITY): Read<number> {
  const range = Number.isFinite(max) ? `between ${min} and ${max}` : `of at least ${min}`;
  return scalar(`an integer ${range}`, (value) =>
    typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max ? value : undefined,
  );
}

export const text: Rule = must('a non-empty string', (value) => typeof value === 'string' && value !== '');

export const percent: Rule = must(
  'a number greater than 0 and at most 100',
  (value) => typeof value === 'number' && value > 0 && value <= 100,
);

export const ofType = (...types: string[]): Rule =>
  must(`a ${types.join(' or a ')}`, (value) => types.includes(typeof value));

export const atLeast = (min: number): Rule =>
  must(`a number of at least ${min}`, (value) => typeof value === 'number' && value >= min);

export const withMethods = (...names: string[]): Rule =>
  must(
    `an object with the methods ${names.join(', ')}`,
    (value) => isPlainObject(value) && names.every((name) => typeof value[name] === 'function'),
  );

export function refuse(path: string, reason: string): never {
  throw new TroupeError('BAD_REQUEST', `${path}: ${reason}`);
}

/** Throws at the first finding. It never quotes the value, which may be a credential. */
class ArgumentFindings extends Findings {
  override invalid(path: string, _value: unknown, detail: string): void {
    refuse(path, detail);
  }

  override wrongType(path: string, _value: unknown, detail: string): void {
    refuse(path, detail);
  }

  override required(path: string): void {
    refuse(path, 'is required');
  }

  override unsupported(path: string, _value: unknown, supported: readonly string[]): void {
    refuse(path, `must be "${supported.join('" or "')}"`);
  }

  override unsupportedField(path: string, name: string, supported: readonly string[]): void {
    refuse(child(path, name), `unknown option; supported options: ${supported.join(', ')}`);
  }
}

/** Validates an argument of a library function, which `path` names. Errors: `BAD_REQUEST`. */
export function checkArgument(rule: Rule, value: unknown, path: string): void {
  rule(value, path, new ArgumentFindings());
}
