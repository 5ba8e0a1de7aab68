// Builds the output of `describe`: indented lines with tab-separated columns, which are aligned at the end.

import { printableLine } from '../print/printable.ts';
import { alignTabs, DESCRIBE_TABS } from '../print/tabs.ts';
import { longTime } from '../print/time.ts';

export interface TimeSettings {
  readonly nowMs: number;
  readonly utcOffsetMinutes: (ms: number) => number;
}

export class DescribeWriter {
  readonly timeSettings: TimeSettings;
  readonly #lines: string[] = [];

  constructor(timeSettings: TimeSettings) {
    this.timeSettings = timeSettings;
  }

  /** Adds one line, indented by two spaces per level. Cells are separated by tabs. */
  line(level: number, text: string): void {
    this.#lines.push('  '.repeat(level) + printableLine(text));
  }

  /** Adds text that keeps its lines, such as a heading or the file in a ConfigMap. */
  block(text: string): void {
    for (const line of text.split('\n')) this.line(0, line);
  }

  /** Adds a `Name:   value` line. */
  field(level: number, name: string, value: unknown): void {
    this.line(level, `${name}:\t${value}`);
  }

  /** Formats a timestamp as `kubectl describe` does. */
  time(time: string | undefined): string {
    return longTime(time, this.timeSettings.utcOffsetMinutes);
  }

  /** Adds a map such as labels, one pair per line, or `<none>` if it is empty. */
  map(name: string, map: Readonly<Record<string, string>> | undefined, separator = '='): void {
    const pairs = Object.entries(map ?? {}).sort(([left], [right]) => (left < right ? -1 : 1));
    this.list(
      name,
      pairs.map(([key, value]) => `${key}${separator}${value}`),
    );
  }

  list(name: string, values: readonly string[]): void {
    const [first = '<none>', ...more] = values;
    this.field(0, name, first);
    for (const value of more) this.line(0, `\t${value}`);
  }

  /** Adds annotations. Long or multi-line values are printed below their key. */
  annotations(map: Readonly<Record<string, string>> | undefined): void {
    const shown = Object.entries(map ?? {})
      .filter(([key]) => key !== 'kubectl.kubernetes.io/last-applied-configuration')
      .sort(([left], [right]) => (left < right ? -1 : 1));
    if (shown.length === 0) this.field(0, 'Annotations', '<none>');
    for (const [index, [key, value]] of shown.entries()) {
      const head = index === 0 ? 'Annotations:' : '';
      const text = value.replace(/\n$/, '');
      if (text.length + key.length + 2 <= MAX_ANNOTATION && !text.includes('\n')) {
        this.line(0, `${head}\t${key}: ${text}`);
        continue;
      }
      this.line(0, `${head}\t${key}:`);
      for (const line of text.split('\n')) this.line(0, `\t  ${shorten(line)}`);
    }
  }

  toString(): string {
    return `${alignTabs(this.#lines.join('\n'), DESCRIBE_TABS)}\n`;
  }
}

/** kubectl's maximum length of an annotation on one line. */
const MAX_ANNOTATION = 140;

function shorten(text: string): string {
  return text.length <= MAX_ANNOTATION - 2 ? text : `${text.slice(0, MAX_ANNOTATION - 2)}...`;
}
