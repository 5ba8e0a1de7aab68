// Readers for options: those of API verbs, of library functions and of scenario files. They are the `Read` functions
// that shapes are made of and report into the same Findings, but an unknown field is an error.
//
// A public function has one table of `fields`, which the compiler matches with the type of its options. The table
// validates them, and docs/reference/options.md is generated from it and from the comments of that type.
import { TroupeError } from './errors.ts';
import { child, Findings } from './findings.ts';
import { isPlainObject } from './json.ts';
import type { Read } from './shape.ts';

/** What the reference says about a value. */
export interface RuleDescription {
  /** Completes "must be". */
  readonly expected?: string;
  readonly isRequired?: boolean;
  /** The option may be absent, but not undefined. */
  readonly isTarget?: boolean;
  /** Accepted, but listed nowhere. */
  readonly isHidden?: boolean;
  /** The options of the object, or of each item if `itemPath` is set. */
  readonly fields?: Readonly<Record<string, Rule>>;
  readonly itemPath?: string;
}

export type Rule = Read<unknown> & RuleDescription;
export type Table<T> = Rule & { readonly fields: Readonly<Record<keyof T, Rule>> };

/** `read` must be a new function, because it gets the description. */
export const described = (description: RuleDescription, read: Read<unknown>): Rule =>
  Object.assign(read, description);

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

/**
 * An options argument. A field is optional unless it is `mandatory`. One that is undefined counts as absent, unless it
 * is a `target`.
 */
export function fields<T>(rules: Record<keyof T, Rule>): Table<T> {
  const entries = Object.entries<Rule>(rules);
  const names = entries.filter(([, rule]) => !rule.isHidden).map(([name]) => name);
  const read: Rule = (value, path, findings) => {
    if (!isPlainObject(value))
      return findings.wrongType(path, value, `must be an object with the fields ${names.join(', ')}`);
    const given = Object.keys(value).filter((name) => value[name] !== undefined);
    for (const name of given) if (!Object.hasOwn(rules, name)) findings.unsupportedField(path, name, names);
    for (const [name, rule] of entries) {
      if (rule.isTarget && name in value && (value[name] ?? '') === '')
        findings.invalid(child(path, name), value[name], unset(value[name]));
      else if (given.includes(name)) rule(value[name], child(path, name), findings);
    }
    for (const [name, { isRequired, expected }] of entries)
      if (isRequired && value[name] === undefined)
        findings.required(child(path, name), `must be ${expected}`);
    return value;
  };
  return Object.assign(read, { expected: 'an object', fields: rules });
}

export const mandatory = (rule: Rule): Rule =>
  described({ ...rule, isRequired: true }, (...args) => rule(...args));

/** An option that chooses a store or a cluster. A variable that is not set must not select the default one. */
export const target = (rule: Rule): Rule =>
  described({ ...rule, isTarget: true }, (...args) => rule(...args));

const unset = (value: unknown) =>
  `is ${value === '' ? 'empty' : value}; if it comes from an environment variable, set that variable`;

/** A value that the code which uses it checks. */
export const checkedLater = (expected: string): Rule => described({ expected }, (value) => value);

export const hidden: Rule = described({ isHidden: true }, (value) => value);

/** Applies `rule` only to some values, and accepts the others. */
export const when = (applies: (value: unknown) => boolean, rule: Rule): Rule =>
  described(rule, (value, path, findings) => (applies(value) ? rule(value, path, findings) : value));

export const nullable = (rule: Rule): Rule => when((value) => value !== null, rule);

/** Applies both rules. The description of the first takes precedence. */
export const both = (first: Rule, second: Rule): Rule =>
  described({ ...second, ...first }, (...args) => {
    first(...args);
    return second(...args);
  });

export function arrayOf(itemRule: Rule, expected = 'an array'): Rule {
  return described({ expected, fields: itemRule.fields, itemPath: '[]' }, (items, path, findings) => {
    if (!Array.isArray(items)) return findings.wrongType(path, items, `must be ${expected}`);
    for (const [index, item] of items.entries()) itemRule(item, `${path}[${index}]`, findings);
    return items;
  });
}

/** The values of an object whose keys the user chooses. Combine it with a rule for the object itself. */
export function eachValue(rule: Rule): Rule {
  return described({ fields: rule.fields, itemPath: '.NAME' }, (map, path, findings) => {
    for (const [name, value] of Object.entries(map ?? {})) rule(value, child(path, name), findings);
    return map;
  });
}

/** An object with any keys. */
export function mapOf(valueRule: Rule, keyRule?: Rule): Rule {
  const description = { expected: 'an object', fields: valueRule.fields, itemPath: '.NAME' };
  return described(description, (map, path, findings) => {
    if (!isPlainObject(map)) return findings.wrongType(path, map, 'must be an object');
    for (const [key, value] of Object.entries(map)) {
      const at = `${path}[${JSON.stringify(key)}]`;
      keyRule?.(key, at, findings);
      valueRule(value, at, findings);
    }
    return map;
  });
}

/** Reads a scalar with `parse`, which returns undefined for an invalid value. */
export function scalar<T>(expected: string, parse: (value: unknown) => T | undefined): Read<T> {
  const read: Read<T> = (value, path, findings) => {
    const parsed = parse(value);
    if (parsed === undefined) findings.invalid(path, value, `must be ${expected}`);
    return parsed as T;
  };
  return Object.assign(read, { expected });
}

/** A value that `isValid` accepts. It is returned unchanged. */
export function must(expected: string, isValid: (value: unknown) => boolean): Rule {
  return described({ expected }, (value, path, findings) => {
    if (!isValid(value)) findings.invalid(path, value, `must be ${expected}`);
    return value;
  });
}

const quotedChoices = (choices: readonly string[]) => `"${choices.join('" or "')}"`;

export function oneOf(...choices: string[]): Rule {
  return described({ expected: quotedChoices(choices) }, (value, path, findings) => {
    if (!choices.includes(value as string)) findings.unsupported(path, value, choices);
    return value;
  });
}

export function integer(min: number, max = Number.POSITIVE_INFINITY): Read<number> {
  const range = Number.isFinite(max) ? `between ${min} and ${max}` : `of at least ${min}`;
  return scalar(`an integer ${range}`, (value) =>
    typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max ? value : undefined,
  );
}

export const text: Rule = must('a non-empty string', (value) => typeof value === 'string' && value !== '');

export const anyObject: Rule = must('an object', isPlainObject);

/** A count, or `Infinity` for no limit. */
export const limit: Rule = must(
  'a whole number from 1',
  (value) => value === Infinity || (Number.isInteger(value) && Number(value) >= 1),
);

export const percent: Rule = must(
  'a number greater than 0 and at most 100',
  (value) => typeof value === 'number' && value > 0 && value <= 100,
);

export const ofType = (...types: string[]): Rule =>
  must(types.map((type) => `${type === 'object' ? 'an' : 'a'} ${type}`).join(' or '), (value) =>
    types.includes(typeof value),
  );

export const atLeast = (min: number): Rule =>
  must(`a number of at least ${min}`, (value) => typeof value === 'number' && value >= min);

export const withMethods = (...names: string[]): Rule =>
  must(
    `an object with the ${names.length > 1 ? 'methods' : 'method'} ${names.join(', ')}`,
    (value) => isPlainObject(value) && names.every((name) => typeof value[name] === 'function'),
  );

export function refuse(path: string, reason: string): never {
  throw new TroupeError('BAD_REQUEST', `${path}: ${reason}`, { details: { option: path, reason } });
}

/** A function can be called often, so each text is emitted once, and only this many. */
const MAX_WARNINGS = 1_000;
const warned = new Set<string>();

export function warnOnce(message: string): void {
  if (warned.has(message) || warned.size >= MAX_WARNINGS) return;
  warned.add(message);
  process.emitWarning(message, { code: 'TROUPE_OPTION' });
}

interface Wording {
  invalid(path: string, detail: string): string;
  required(path: string, detail: string): string;
  unknown(path: string, name: string, supported: string): string;
}

const ARGUMENT_WORDING: Wording = {
  invalid: (path, detail) => `${path}: ${detail}`,
  required: (path) => `${path}: is required`,
  unknown: (path, name, supported) => `${child(path, name)}: unknown option; supported options: ${supported}`,
};

const definitionWording = (owner: string): Wording => ({
  invalid: (path, detail) => `${owner}: ${path || 'the options'} ${detail}`,
  required: (path, detail) => `${owner}: ${path} ${path.includes('.') ? detail : 'is required'}`,
  unknown(path, name, supported) {
    const [item, option] = path.endsWith(']') ? [`${path}: `, name] : ['', child(path, name)];
    return `${owner}: ${item}unknown option "${option}"; the options are ${supported}`;
  },
});

/** Reports each finding at once. It never quotes the value, which may be a credential. */
class OptionFindings extends Findings {
  private readonly wording: Wording;
  private readonly report: (message: string) => void;

  constructor(wording: Wording, report: (message: string) => void) {
    super();
    this.wording = wording;
    this.report = report;
  }

  override invalid(path: string, _value: unknown, detail: string): void {
    this.report(this.wording.invalid(path, detail));
  }

  override wrongType(path: string, value: unknown, detail: string): void {
    this.invalid(path, value, detail);
  }

  override required(path: string, detail = ''): void {
    this.report(this.wording.required(path, detail));
  }

  override unsupported(path: string, value: unknown, supported: readonly string[]): void {
    this.invalid(path, value, `must be ${quotedChoices(supported)}`);
  }

  override unsupportedField(path: string, name: string, supported: readonly string[]): void {
    this.report(this.wording.unknown(path, name, supported.join(', ')));
  }
}

/** Validates an argument of a library function, which `path` names. Errors: `BAD_REQUEST`. */
export function checkArgument(rule: Rule, value: unknown, path: string): void {
  const fail = (message: string) => {
    throw new TroupeError('BAD_REQUEST', message);
  };
  rule(value, path, new OptionFindings(ARGUMENT_WORDING, fail));
}

/** As a listener, a function can get a signal's name, an event or an error, which are no options. */
export function isOptions(value: unknown): boolean {
  return isPlainObject(value) && value.constructor?.name === 'Object';
}

/** For the extra arguments of a function that has no options. Errors: `BAD_REQUEST`. */
export function refuseOptions(extra: readonly unknown[], name: string, advice?: string): void {
  if (extra.some(isOptions))
    throw new TroupeError('BAD_REQUEST', `${name} takes no options${advice ? `; ${advice}` : ''}`);
}

/** Validates the options that define a kind or a part of its machine, which `owner` names. Errors: `INVALID`. */
export function checkDefinition(
  rule: Rule,
  options: unknown,
  owner: string,
  errorOf = (message: string): Error => new TroupeError('INVALID', message),
): void {
  const fail = (message: string) => {
    throw errorOf(message);
  };
  rule(options, '', new OptionFindings(definitionWording(owner), fail));
}
