// Parses the `key=value` (set) and `key-` (remove) arguments of a command line. Pure.
import { UsageError } from '../errors.ts';

export interface Pairs {
  readonly set: Readonly<Record<string, string>>;
  readonly remove: readonly string[];
}

/** Splits the arguments into object names and the pairs that follow them. */
export function splitPairs(args: readonly string[]): { objects: string[]; pairs: string[] } {
  const first = args.findIndex((arg) => arg.includes('=') || (arg.endsWith('-') && arg.length > 1));
  const at = first < 0 ? args.length : first;
  return { objects: args.slice(0, at), pairs: args.slice(at) };
}

/** `noun` is "label" or "annotation", for error messages. */
export function parsePairs(words: readonly string[], noun: string): Pairs {
  const set: Record<string, string> = {};
  const remove: string[] = [];
  for (const word of words) {
    const at = word.indexOf('=');
    if (at > 0) {
      const key = word.slice(0, at);
      if (Object.hasOwn(set, key)) throw new UsageError(`invalid ${noun}s: the key "${key}" is set twice`);
      set[key] = word.slice(at + 1);
    } else if (at < 0 && word.endsWith('-') && word.length > 1) remove.push(word.slice(0, -1));
    else throw new UsageError(`unrecognized argument: ${word}, expected key=value or key-`);
  }
  for (const key of remove) {
    if (Object.hasOwn(set, key)) throw new UsageError(`cannot modify and remove the same ${noun}: "${key}"`);
  }
  return { set, remove };
}
