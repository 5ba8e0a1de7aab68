// Lists the keys of a TOML document, so that two documents can be merged and an error can name a key and its line.
import { parse, stringify, TomlError, type TomlTable, type TomlValue } from 'smol-toml';
import { orElse, TroupeError } from '../../../schemas/errors.ts';

export interface TomlEntry {
  /** The names of the enclosing tables, and then the key. */
  readonly path: readonly string[];
  /** Not a table. An integer is a bigint, because containerd distinguishes `1` from `1.0`. */
  readonly value: TomlValue;
}

const MAX_DEPTH = 32;

/** Errors: `SETUP`, which names the line and quotes nothing. */
export function tomlEntries(text: string, file: string): TomlEntry[] {
  const entriesOf = (value: TomlValue, path: readonly string[]): TomlEntry[] => {
    if (path.length > MAX_DEPTH)
      throw new TroupeError('SETUP', `${file}: has more than ${MAX_DEPTH} nested tables`);
    if (!isTable(value)) return [{ path, value }];
    return Object.entries(value).flatMap(([name, inner]) => entriesOf(inner, [...path, name]));
  };
  try {
    return entriesOf(parse(text, { integersAsBigInt: true }), []);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    // The further lines of the message quote the file, which can have credentials.
    const [, reason] = /: (.*)/.exec(error.message)!;
    throw new TroupeError('SETUP', `${file}:${error.line}: invalid TOML: ${reason}`);
  }
}

/** Of the entries with one path, the last is written. */
export function tomlText(entries: readonly TomlEntry[]): string {
  const root: TomlTable = Object.create(null);
  for (const { path, value } of entries) {
    let table = root;
    for (const name of path.slice(0, -1)) {
      if (!isTable(table[name])) table[name] = Object.create(null);
      table = table[name] as TomlTable;
    }
    table[path.at(-1)!] = value;
  }
  return stringify(root, { numbersAsFloat: true });
}

/** The line at which a valid document sets a key. The parser gives no positions, so this bisects the lines. */
export function lineOfKey(text: string, key: string): number {
  const lines = text.split(/(?<=\n)/);
  let [without, line] = [0, lines.length];
  while (line - without > 1) {
    const middle = Math.floor((without + line) / 2);
    let entries: TomlEntry[] | undefined;
    // The lines up to the middle can end inside a value.
    for (let end = middle; !entries && end <= lines.length; end += 1)
      entries = orElse(undefined, () => tomlEntries(lines.slice(0, end).join(''), ''));
    if (entries?.some(({ path }) => dottedKey(path) === key)) line = middle;
    else without = middle;
  }
  return line;
}

export function stringOf(value: TomlValue | undefined): string | undefined {
  return typeof value === 'string' ? value : undefined;
}

export function dottedKey(path: readonly string[]): string {
  return path.map((name) => (/^[\w-]+$/.test(name) ? name : JSON.stringify(name))).join('.');
}

function isTable(value: TomlValue | undefined): value is TomlTable {
  return typeof value === 'object' && !Array.isArray(value) && !(value instanceof Date);
}
