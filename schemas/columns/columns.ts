// The columns of a kind, for `troupe get` and for the Table responses that kubectl requests.
import { columnsFor } from '../custom/printer-columns.ts';
import type { Kind } from '../kind.ts';
import type { Column } from './column.ts';

/** All columns of a kind. */
export function allColumnsOf({ columns, printerColumns }: Kind): readonly Column[] {
  return columns ?? columnsFor(printerColumns);
}

/** The columns to print, with upper-case headers. */
export function columnsOf(kind: Kind, wide: boolean): Column[] {
  return allColumnsOf(kind)
    .filter((column) => wide || !column.wide)
    .map((column) => ({
      ...column,
      header: column.header.toUpperCase(),
      cell: (object, nowMs) => column.cell(object, nowMs, wide),
    }));
}
