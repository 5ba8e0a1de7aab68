// Reads what the gateway must know of a JSON text without parsing it: the fields that identify its object, its depth,
// and the keys that it repeats within one object, of which JSON.parse silently keeps the last value.
import { orElse } from '../../schemas/errors.ts';
import { child } from '../../schemas/findings.ts';
import type { KubeObject } from '../../schemas/object.ts';

const MAX_LISTED = 100;
const [QUOTE, COMMA, BACKSLASH] = [0x22, 0x2c, 0x5c];
const [OPEN_BRACE, CLOSE_BRACE, OPEN_BRACKET, CLOSE_BRACKET] = [0x7b, 0x7d, 0x5b, 0x5d];
const TYPE_FIELDS = new Set(['apiVersion', 'kind']);
const METADATA_FIELDS = new Set(['name', 'namespace', 'uid', 'resourceVersion']);
const PLAIN_VALUE = /\s*:\s*"([^"\\]*)"/y;

export interface Scan {
  /** The paths of the repeated keys, such as `spec.ports[0].name`. */
  readonly duplicates: readonly string[];
  /** The most objects and lists that are open at once. */
  readonly depth: number;
  /**
   * `apiVersion`, `kind`, and the name, namespace, UID and resource version. Undefined if one of them is not a string
   * without escapes, or if the text is incomplete.
   */
  readonly head: Partial<KubeObject> | undefined;
}

/** An object or a list that the scan is inside of. */
interface Level {
  /** Absent for a list. */
  readonly keys: Set<string> | undefined;
  /** The key or index of the current value. Undefined while the next string is a key. */
  at: string | number | undefined;
}

/** It does not check the syntax. For a text that is not JSON, the result means nothing. */
export function scanJson(json: string): Scan {
  const found: string[] = [];
  const levels: Level[] = [];
  const type: Record<string, string> = {};
  const metadata: Record<string, string> = {};
  let level: Level | undefined;
  let depth = 0;
  let isPlain = true;
  for (let index = 0; index < json.length && found.length < MAX_LISTED; index += 1) {
    const char = json.charCodeAt(index);
    if (char === QUOTE) {
      const start = index;
      index = endOfString(json, start);
      if (!level?.keys || level.at !== undefined) continue;
      const key = keyOf(json.slice(start + 1, index));
      level.at = key;
      if (level.keys.has(key)) found.push(pathOf(levels));
      level.keys.add(key);
      const isType = levels.length === 1 && TYPE_FIELDS.has(key);
      if (!isType && !(levels.length === 2 && levels[0]!.at === 'metadata' && METADATA_FIELDS.has(key)))
        continue;
      PLAIN_VALUE.lastIndex = index + 1;
      const value = PLAIN_VALUE.exec(json)?.[1];
      if (value === undefined) isPlain = false;
      else (isType ? type : metadata)[key] = value;
    } else if (char === OPEN_BRACE || char === OPEN_BRACKET) {
      level = char === OPEN_BRACE ? { keys: new Set(), at: undefined } : { keys: undefined, at: 0 };
      depth = Math.max(depth, levels.push(level));
    } else if (char === CLOSE_BRACE || char === CLOSE_BRACKET) {
      levels.pop();
      level = levels.at(-1);
    } else if (char === COMMA && level) level.at = level.keys ? undefined : Number(level.at) + 1;
  }
  const head: object | undefined = isPlain && !level ? { ...type, metadata } : undefined;
  return { duplicates: [...new Set(found)], depth, head };
}

function keyOf(raw: string): string {
  return raw.includes('\\') ? orElse(raw, () => JSON.parse(`"${raw}"`) as string) : raw;
}

/** The index of the closing quote: the first one after an even number of backslashes. */
function endOfString(json: string, start: number): number {
  for (let end = json.indexOf('"', start + 1); end >= 0; end = json.indexOf('"', end + 1)) {
    let before = end - 1;
    while (json.charCodeAt(before) === BACKSLASH) before -= 1;
    if ((end - before) % 2 === 1) return end;
  }
  return json.length;
}

function pathOf(levels: readonly Level[]): string {
  return levels.reduce((path, { keys, at }) => (keys ? child(path, String(at)) : `${path}[${at}]`), '');
}
