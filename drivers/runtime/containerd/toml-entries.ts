// Splits a TOML document into its keys, so that two documents can be merged and an error can name a line. Values stay
// as they are written: containerd parses them.
import { TroupeError } from '../../../schemas/errors.ts';

export interface TomlEntry {
  /** The names of the enclosing tables, and then the key. */
  readonly path: readonly string[];
  /** The TOML text of a value other than a table. */
  readonly value: string;
  readonly line: number;
  /** True below a `[[header]]`, where paths repeat. */
  readonly isInArray?: boolean;
}

const BLANK = /[ \t]+|#.*/;
const MULTI_LINE_STRING = /"""(?:\\[\s\S]|[^\\])*?"{3,5}|'''[\s\S]*?'{3,5}/;
const STRING = /"(?:\\.|[^"\\\n])*"|'[^'\n]*'/;
const TOKEN = new RegExp(
  `${BLANK.source}|(${MULTI_LINE_STRING.source}|${STRING.source}|[\\w+:-]+|[\\s\\S])`,
  'g',
);
const BARE_KEY = /^[\w-]+$/;
const BARE_VALUE = /^(true|false|[+-]?(inf|nan|\d[\w+:.-]*))$/;
const MAX_DEPTH = 32;

/** Errors: `SETUP`, which names the line and quotes nothing. */
export function tomlEntries(text: string, file: string): TomlEntry[] {
  return new Scanner(text, file).document();
}

class Scanner {
  private readonly file: string;
  /** In reverse order. */
  private readonly tokens: string[];
  private line = 1;

  constructor(text: string, file: string) {
    this.file = file;
    const matches = `${text.replace(/\r\n?/g, '\n')}\n`.matchAll(TOKEN);
    this.tokens = [...matches].flatMap(([, token]) => token ?? []).reverse();
  }

  document(): TomlEntry[] {
    const entries: TomlEntry[] = [];
    let table: string[] = [];
    let isInArray = false;
    while (this.tokens.length > 0) {
      if (this.skips('\n')) continue;
      if (this.skips('[')) {
        isInArray = this.skips('[');
        table = this.key();
        if (!this.skips(']') || (isInArray && !this.skips(']'))) this.fail('"]"');
      } else for (const entry of this.pair(table)) entries.push({ ...entry, isInArray });
      if (!this.skips('\n')) this.fail('the end of the line');
    }
    return entries;
  }

  private pair(table: readonly string[]): TomlEntry[] {
    const { line } = this;
    const path = [...table, ...this.key()];
    if (path.length > MAX_DEPTH) this.fail(`at most ${MAX_DEPTH} nested tables`);
    if (!this.skips('=')) this.fail('"="');
    if (!this.skips('{')) return [{ path, line, value: this.next === '[' ? this.array() : this.scalar() }];
    const entries: TomlEntry[][] = [];
    while (!this.skips('}')) {
      if (entries.length > 0 && !this.skips(',')) this.fail('"," or "}"');
      entries.push(this.pair(path));
    }
    return entries.flat();
  }

  private key(): string[] {
    const names: string[] = [];
    do {
      names.push(BARE_KEY.test(this.next) ? this.next : (stringOf(this.next) ?? this.fail('a key')));
      this.take();
    } while (this.skips('.'));
    return names;
  }

  private scalar(): string {
    if (/^["']./.test(this.next)) return this.take();
    const { line } = this;
    let value = this.take();
    while (this.skips('.')) value += `.${this.take()}`;
    return BARE_VALUE.test(value) ? value : this.fail('a value; a string needs quotes', line);
  }

  private array(): string {
    const { line } = this;
    let value = this.take();
    for (let depth = 1; depth > 0; ) {
      const token = this.take() || this.fail('"]"', line);
      if (token === '[') depth += 1;
      if (token === ']') depth -= 1;
      value += /\w$/.test(value.slice(-1)) && /^\w/.test(token) ? ` ${token}` : token;
    }
    return value;
  }

  private get next(): string {
    return this.tokens.at(-1) ?? '';
  }

  private take(): string {
    const token = this.tokens.pop() ?? '';
    this.line += token.split('\n').length - 1;
    return token;
  }

  private skips(token: string): boolean {
    return this.next === token && this.take() === token;
  }

  private fail(expected: string, line = this.line): never {
    throw new TroupeError('SETUP', `${this.file}:${line}: invalid TOML: expected ${expected}`);
  }
}

/** The content of a string on one line, or undefined for another value. */
export function stringOf(value: string): string | undefined {
  if (/^'[^']*'$/.test(value)) return value.slice(1, -1);
  try {
    return value.startsWith('"') ? JSON.parse(value) : undefined;
  } catch {
    return undefined;
  }
}

export function dottedKey(path: readonly string[]): string {
  return path.map((name) => (BARE_KEY.test(name) ? name : JSON.stringify(name))).join('.');
}

/** Of the entries with one path, the last is written. Each table comes before those in it. */
export function tomlText(entries: readonly Pick<TomlEntry, 'path' | 'value'>[]): string {
  const tables = new Map<string, Map<string, string>>();
  for (const { path, value } of entries) {
    const name = dottedKey(path.slice(0, -1));
    tables.set(name, (tables.get(name) ?? new Map()).set(dottedKey(path.slice(-1)), value));
  }
  const lines = [...tables.keys()]
    .sort()
    .flatMap((name) => [
      ...(name ? [`[${name}]`] : []),
      ...[...tables.get(name)!].map(([key, value]) => `${key} = ${value}`),
    ]);
  return `${lines.join('\n')}\n`;
}
