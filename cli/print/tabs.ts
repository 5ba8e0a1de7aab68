// Aligns text in columns by the rules of Go's text/tabwriter, which kubectl uses. A tab ends a cell, and adjacent lines
// with a cell in the same column share that column's width. Text after a line's last tab is not part of any column.

export interface TabOptions {
  /** Minimum width of a column, including padding. */
  readonly minWidth: number;
  /** Spaces between the longest text of a column and the next column. */
  readonly padding: number;
}

/** The settings of kubectl's tables. */
export const TABLE_TABS: TabOptions = { minWidth: 6, padding: 3 };
/** The settings of `kubectl describe`. */
export const DESCRIBE_TABS: TabOptions = { minWidth: 0, padding: 2 };

/** Replaces tabs with the spaces that align the columns. */
export function alignTabs(text: string, options: TabOptions): string {
  const lines = text.split('\n').map((line) => line.split('\t'));
  const widths = lines.map((cells) => new Array<number>(Math.max(0, cells.length - 1)).fill(0));
  measure(lines, widths, 0, lines.length, 0, options);
  return lines
    .map((cells, row) => cells.map((cell, column) => pad(cell, widths[row]![column])).join(''))
    .join('\n');
}

/**
 * Sets the width of `column` for each run of lines that have a cell there, then recurses into the next column of that
 * run.
 */
function measure(
  lines: string[][],
  widths: number[][],
  from: number,
  to: number,
  column: number,
  options: TabOptions,
): void {
  for (let row = from; row < to; row += 1) {
    if (column >= lines[row]!.length - 1) continue;
    const first = row;
    let width = options.minWidth;
    for (; row < to && column < lines[row]!.length - 1; row += 1) {
      const length = codePointCount(lines[row]![column]!);
      width = Math.max(width, length + options.padding);
    }
    for (let line = first; line < row; line += 1) widths[line]![column] = width;
    measure(lines, widths, first, row, column + 1, options);
    row -= 1;
  }
}

/** Counts code points, as tabwriter does. */
export function codePointCount(text: string): number {
  let length = 0;
  for (const _ of text) length += 1;
  return length;
}

function pad(cell: string, width: number | undefined): string {
  return width === undefined ? cell : cell + ' '.repeat(Math.max(0, width - codePointCount(cell)));
}
