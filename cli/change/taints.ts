// Parses `key=value:Effect`, `key:Effect-` and `key-` arguments and applies them to a node's taints, with kubectl's
// rules and messages. Pure.
import { parseTaint } from '../../daemon/node/settings/taint-text.ts';
import type { Taint } from '../../schemas/pod/affinity.ts';
import { UsageError } from '../errors.ts';

export interface TaintChange {
  readonly add: readonly Taint[];
  /** An entry without an effect removes all taints with that key. */
  readonly remove: readonly { readonly key: string; readonly effect?: string }[];
}

export function parseTaintChange(words: readonly string[]): TaintChange {
  const add: Taint[] = [];
  const remove: { key: string; effect?: string }[] = [];
  const seen = new Set<string>();
  for (const word of words) {
    const isRemoval = word.endsWith('-');
    const { key, value, effect } = parseTaint(isRemoval ? word.slice(0, -1) : word);
    if (isRemoval) {
      remove.push(effect === undefined ? { key } : { key, effect });
      continue;
    }
    if (effect === undefined) throw new UsageError(`unknown taint spec: ${word}`);
    if (seen.has(`${key}:${effect}`)) {
      throw new UsageError(`duplicated taints with the same key and effect: ${key}:${effect}`);
    }
    seen.add(`${key}:${effect}`);
    add.push({ key, effect: effect as Taint['effect'], ...(value === '' ? {} : { value }) });
  }
  for (const { key, effect } of remove) {
    const both = add.find((taint) => taint.key === key && (effect === undefined || effect === taint.effect));
    if (both)
      throw new UsageError(
        `can not both modify and remove the following taint(s) in the same command: ${key}`,
      );
  }
  return { add, remove };
}

/** Returns the taints after the change. Throws kubectl's error message if the change cannot be applied. */
export function applyTaintChange(
  node: string,
  present: readonly Taint[],
  { add, remove }: TaintChange,
  overwrite: boolean,
): Taint[] {
  const isSame = (one: Taint) => (other: Taint) => one.key === other.key && one.effect === other.effect;
  const conflicts = add.filter((taint) => present.some(isSame(taint)));
  if (conflicts.length > 0 && !overwrite) {
    const keys = [...new Set(conflicts.map(({ key }) => key))].join(',');
    throw new UsageError(
      `node ${node} already has ${keys} taint(s) with same effect(s) and --overwrite is false`,
    );
  }
  const isRemoved = (taint: Taint) =>
    remove.some(({ key, effect }) => key === taint.key && (effect === undefined || effect === taint.effect));
  for (const { key, effect } of remove) {
    const exists = present.some(
      (taint) => taint.key === key && (effect === undefined || effect === taint.effect),
    );
    const label = effect === undefined ? key : `${key}:${effect}`;
    if (!exists) throw new UsageError(`taint "${label}" not found`);
  }
  return [...add, ...present.filter((taint) => !isRemoved(taint) && !add.some(isSame(taint)))];
}

/** Returns the result to print for a node after the change. */
export function taintResultText({ add, remove }: TaintChange): string {
  if (remove.length === 0) return 'tainted';
  return add.length === 0 ? 'untainted' : 'modified';
}
