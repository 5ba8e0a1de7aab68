// Renders objects as rows of a `meta.k8s.io/v1 Table`, which `kubectl get` requests and prints.

import { metadataOnly } from '../../messaging/batch-form.ts';
import { allColumnsOf } from '../../schemas/columns/columns.ts';
import type { Kind } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';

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
      // Cells are not truncated, as in Kubernetes. The client shortens long values.
      cells: columns.map(({ cell }) => cell(object, nowMs, true)),
      ...(includeObject === 'Object' && { object }),
      ...(includeObject === 'Metadata' && { object: metadataOnly(object) }),
    })),
  };
}
