// The expected state after a step, learned from two undisturbed runs, and the differences of another run from it.
import type { KubeObject } from '../../schemas/object.ts';
import { differingPaths, type Fields, unmatched, varyingPaths } from '../programs/fields.ts';
import { NothingToTest } from '../programs/runs.ts';
import { type State, type StateRules, stateOf } from './state.ts';

export interface OperatorDifference {
  /** Such as `ConfigMap default/web-*`, where `*` stands for a generated part of the name. */
  readonly object: string;
  /** The field. Absent if the number of objects differs. */
  readonly path?: string;
  readonly message: string;
}

const MAX_VALUE_LENGTH = 200;
/** Shorter values of Secrets would match unrelated text. */
const MIN_SECRET_LENGTH = 4;

const kindOf = (label: string): string => label.slice(0, label.indexOf(' '));

export class Expectation {
  /** The fields whose values differ between the undisturbed runs, as `LABEL: PATH`. */
  readonly varying = new Set<string>();
  readonly objectCount: number;
  readonly #rules: StateRules;
  readonly #expected: State;
  readonly #secrets: readonly string[];

  /** Errors: `NothingToTest` if the runs differ in more than names and values. */
  constructor(first: readonly KubeObject[], second: readonly KubeObject[], ignore: readonly string[]) {
    const [a, b] = [stateOf(first, { ignore }), stateOf(second, { ignore })];
    const kinds = new Set([...a.keys()].filter((label) => !b.has(label)).map(kindOf));
    this.#rules = {
      ignore,
      hasRandomName: (kind, label) => kinds.has(kind) && !(a.has(label) && b.has(label)),
    };
    this.#expected = stateOf(first, this.#rules);
    this.#secrets = secretValues(first);
    this.objectCount = first.length;
    const other = stateOf(second, this.#rules);
    for (const [label, group] of this.#expected) {
      for (const path of varyingPaths(group, other.get(label) ?? [])) this.varying.add(`${label}: ${path}`);
    }
    const lines = this.differences(second).map(differenceText);
    if (lines.length > 0) {
      const advice = 'fix the race in the operator, or ignore the kind or field';
      throw new NothingToTest(`two undisturbed runs ended differently; ${advice}:\n${lines.join('\n')}`);
    }
  }

  differences(objects: readonly KubeObject[]): OperatorDifference[] {
    const actual = stateOf(objects, this.#rules);
    const secrets = [...this.#secrets, ...secretValues(objects)];
    return [...new Set([...this.#expected.keys(), ...actual.keys()])].sort().flatMap((label) => {
      const [expected, found] = [this.#groupOf(this.#expected, label), this.#groupOf(actual, label)];
      if (expected.length !== found.length)
        return [{ object: label, message: `expected ${expected.length}, found ${found.length}` }];
      const show = (value: string | undefined): string => {
        if (value === undefined) return 'no value';
        if (kindOf(label) === 'Secret' || secrets.some((secret) => value.includes(secret)))
          return '<redacted>';
        return value.length > MAX_VALUE_LENGTH ? `${value.slice(0, MAX_VALUE_LENGTH)}…` : value;
      };
      const { missing, extra } = unmatched(expected, found);
      return missing.flatMap((fields, index) =>
        differingPaths(fields, extra[index]!).map((path) => ({
          object: label,
          path,
          message: `expected ${show(fields.get(path))}, found ${show(extra[index]!.get(path))}`,
        })),
      );
    });
  }

  /** A varying field must be present, but may have any value. */
  #groupOf(state: State, label: string): Fields[] {
    const masked = ([path, value]: [string, string]): [string, string] => [
      path,
      this.varying.has(`${label}: ${path}`) ? '<any value>' : value,
    ];
    return (state.get(label) ?? []).map((fields) => new Map([...fields].map(masked)));
  }
}

export function differenceText({ object, path, message }: OperatorDifference): string {
  return `${object}${path ? ` ${path}` : ''}: ${message}`;
}

/** The values of Secrets, encoded and decoded, as they appear inside a JSON string. */
function secretValues(objects: readonly KubeObject[]): string[] {
  return objects
    .filter(({ apiVersion, kind }) => apiVersion === 'v1' && kind === 'Secret')
    .flatMap((secret) => Object.values((secret as { data?: Record<string, string> }).data ?? {}))
    .flatMap((value) => [value, JSON.stringify(Buffer.from(value, 'base64').toString()).slice(1, -1)])
    .filter((value) => value.length >= MIN_SECRET_LENGTH);
}
