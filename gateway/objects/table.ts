// Renders objects as rows of a `meta.k8s.io/v1 Table`, which `kubectl get` requests and prints.

import { metadataOnly } from '../../messaging/batch-form.ts';
import type { Column } from '../../schemas/columns/column.ts';
import { allColumnsOf } from '../../schemas/columns/columns.ts';
import type { Kind } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';

const NEWLINE = 10;

export interface TableOptions {
  readonly nowMs: number;
  /** The object data included in each row. kubectl reads the namespace and labels from it. Default: Metadata. */
  readonly includeObject?: 'None' | 'Metadata' | 'Object';
}

export interface Table {
  readonly kind: 'Table';
  readonly apiVersion: 'meta.k8s.io/v1';
  readonly metadata: object;
  readonly columnDefinitions: readonly object[];
  readonly rows: readonly { readonly cells: readonly string[]; readonly object?: unknown }[];
}

/** Builds the table for these objects. The caller adds the list metadata, if any. */
export function tableOf(
  kind: Kind,
  objects: readonly KubeObject[],
  { nowMs, includeObject = 'Metadata' }: TableOptions,
): Table {
  const columns = allColumnsOf(kind);
  return {
    kind: 'Table',
    apiVersion: 'meta.k8s.io/v1',
    metadata: {},
    columnDefinitions: columns.map(({ header, wide }) => ({
      name: header,
      type: 'string',
      format: header === 'Name' ? 'name' : '',
      description: '',
      priority: wide ? 1 : 0,
    })),
    rows: objects.map((object) => ({
      cells: cellsOf(columns, object, nowMs),
      ...(includeObject === 'Object' && { object }),
      ...(includeObject === 'Metadata' && { object: metadataOnly(object) }),
    })),
  };
}

/** The JSON array of the rows, with their metadata, for a page in the form `rows`. */
export function encodeRows(kind: Kind, page: Uint8Array, nowMs: number): Uint8Array {
  const columns = allColumnsOf(kind);
  const lines = Buffer.from(page.buffer, page.byteOffset, page.length);
  const parts: Uint8Array[] = [Buffer.from('[')];
  for (let at = 0; at < lines.length; ) {
    const middle = lines.indexOf(NEWLINE, at);
    const end = lines.indexOf(NEWLINE, middle + 1);
    const cells = cellsOf(columns, JSON.parse(lines.toString('utf8', middle, end)), nowMs);
    parts.push(
      Buffer.from(`${at > 0 ? '},' : ''}{"cells":${JSON.stringify(cells)},"object":`),
      lines.subarray(at, middle),
    );
    at = end + 1;
  }
  return Buffer.concat([...parts, Buffer.from(lines.length > 0 ? '}]' : ']')]);
}

/** Cells are not truncated, as in Kubernetes. The client shortens long values. */
function cellsOf(columns: readonly Column[], object: KubeObject, nowMs: number): string[] {
  return columns.map(({ cell }) => cell(object, nowMs, true));
}
