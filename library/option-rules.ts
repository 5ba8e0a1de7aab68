// Rules for the options of library functions, which JavaScript callers pass unchecked. Errors name the option and
// never quote its value, which may be a credential.
import { TroupeError } from '../schemas/errors.ts';

/** Throws `BAD_REQUEST` if the option at `path` is invalid. */
export type Rule = (value: unknown, path: string) => void;

export function refuse(path: string, reason: string): never {
  throw new TroupeError('BAD_REQUEST', `${path}: ${reason}`);
}

export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function must(expected: string, isValid: (value: unknown) => boolean): Rule {
  return (value, path) => {
    if (!isValid(value)) refuse(path, `must be ${expected}`);
  };
}

export const text: Rule = must('a non-empty string', (value) => typeof value === 'string' && value !== '');

export const ofType = (...types: string[]): Rule =>
  must(`a ${types.join(' or a ')}`, (value) => types.includes(typeof value));

export const oneOf = (...choices: string[]): Rule =>
  must(`"${choices.join('" or "')}"`, (value) => choices.includes(value as string));

export const atLeast = (min: number): Rule =>
  must(`a number of at least ${min}`, (value) => typeof value === 'number' && value >= min);

export const integer = (min: number): Rule =>
  must(`an integer of at least ${min}`, (value) => Number.isInteger(value) && (value as number) >= min);

export const withMethods = (...names: string[]): Rule =>
  must(
    `an object with the methods ${names.join(', ')}`,
    (value) => isRecord(value) && names.every((name) => typeof value[name] === 'function'),
  );

/** An object with any keys. */
export function mapOf(valueRule: Rule, keyRule?: Rule): Rule {
  return (map, path) => {
    if (!isRecord(map)) refuse(path, 'must be an object');
    for (const [key, value] of Object.entries(map)) {
      const at = `${path}[${JSON.stringify(key)}]`;
      keyRule?.(key, at);
      valueRule(value, at);
    }
  };
}

/** An object with only these keys, all optional. */
export function fields<T>(rules: Record<keyof T, Rule>): Rule {
  const known = Object.keys(rules);
  return (object, path) => {
    if (!isRecord(object)) refuse(path, 'must be an object');
    for (const [key, value] of Object.entries(object)) {
      if (value === undefined) continue;
      if (!known.includes(key))
        refuse(`${path}.${key}`, `unknown option; supported options: ${known.join(', ')}`);
      rules[key as keyof T](value, `${path}.${key}`);
    }
  };
}
