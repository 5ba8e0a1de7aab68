// Formats tables for `get`. A table remembers its column widths, so that rows printed later by a watch stay aligned.

import type { Column } from '../../schemas/columns/column.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { printableLine } from './printable.ts';
import { alignTabs, codePointCount, TABLE_TABS } from './tabs.ts';

export interface TableOptions {
  readonly columns: readonly Column[];
  readonly withNamespace?: boolean;
  readonly showLabels?: boolean;
  readonly noHeaders?: boolean;
  /** A prefix for each name, such as `pod/`. */
  readonly prefix?: string;
}

export class Table {
  readonly #options: TableOptions;
  readonly #widths: number[] = [];
  #isHeaderDone: boolean;

  constructor(options: TableOptions) {
    this.#options = options;
    this.#isHeaderDone = options.noHeaders === true;
  }

  /** Formats the rows of these objects. The first call includes the header. */
  rows(objects: readonly KubeObject[], nowMs: number): string {
    const lines = objects.map((object) => this.#cells(object, nowMs).map(oneLine));
    if (!this.#isHeaderDone) lines.unshift(this.#headers().map(oneLine));
    this.#isHeaderDone = true;
    for (const cells of lines) {
      for (const [column, cell] of cells.slice(0, -1).entries()) {
        const width = Math.max(TABLE_TABS.minWidth, codePointCount(cell) + TABLE_TABS.padding);
        this.#widths[column] = Math.max(this.#widths[column] ?? 0, width);
      }
    }
    return lines.map((cells) => `${this.#line(cells)}\n`).join('');
  }

  #headers(): string[] {
    const { columns, withNamespace, showLabels } = this.#options;
    const headers = columns.map(({ header }) => header);
    return [...(withNamespace ? ['NAMESPACE'] : []), ...headers, ...(showLabels ? ['LABELS'] : [])];
  }

  #cells(object: KubeObject, nowMs: number): string[] {
    const { columns, withNamespace, showLabels, prefix = '' } = this.#options;
    const cells = columns.map(({ cell, header }) => {
      const text = cell(object, nowMs);
      return header === 'NAME' ? prefix + text : text;
    });
    const { namespace = '', labels } = object.metadata;
    return [...(withNamespace ? [namespace] : []), ...cells, ...(showLabels ? [labelsText(labels)] : [])];
  }

  #line(cells: readonly string[]): string {
    return cells
      .map((cell, column) =>
        column === cells.length - 1 ? cell : cell + ' '.repeat(this.#widths[column]! - codePointCount(cell)),
      )
      .join('');
  }
}

/** Aligns rows of cells, each on one line. */
export function alignRows(rows: readonly (readonly unknown[])[], options = TABLE_TABS): string {
  const lines = rows.map((cells) => cells.map((cell) => oneLine(String(cell ?? ''))).join('\t'));
  return `${alignTabs(lines.join('\n'), options)}\n`;
}

/** `a=1,b=2`, or `<none>`. */
export function labelsText(labels: Readonly<Record<string, string>> | undefined, separator = ','): string {
  const pairs = Object.entries(labels ?? {})
    .sort(([left], [right]) => (left < right ? -1 : 1))
    .map(([key, value]) => `${key}=${value}`);
  return pairs.length > 0 ? pairs.join(separator) : '<none>';
}

/** Escapes line breaks and control characters, so that user-supplied text cannot break the table or the terminal. */
export function oneLine(text: string): string {
  return printableLine(text).replaceAll('\t', ' ');
}
