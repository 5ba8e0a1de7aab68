// Objects as rows of a `meta.k8s.io/v1 Table`, which is what kubectl asks for with `get`: it prints them as they come.

import { allColumnsOf } from '../../schemas/columns/columns.ts';
import type { Kind } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';

export interface TableOptions {
  readonly nowMs: number;
  /** What stands in each row beside its cells; kubectl takes namespace and labels from there. Metadata when absent. */
  readonly includeObject?: 'None' | 'Metadata' | 'Object';
}

export interface Table {
  readonly kind: 'Table';
  readonly apiVersion: 'meta.k8s.io/v1';
  readonly metadata: object;
  readonly columnDefinitions: readonly object[];
  readonly rows: readonly { readonly cells: readonly string[]; readonly object?: unknown }[];
}

/** The table of these objects. The metadata of their list, if there is one, is put in by who has it. */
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
      // Whole, as Kubernetes gives them; what is too long is for the client to cut.
      cells: columns.map(({ cell }) => cell(object, nowMs, true)),
      ...(includeObject === 'Object' && { object }),
      ...(includeObject === 'Metadata' && { object: metadataOf(object) }),
    })),
  };
}

function metadataOf({ metadata }: KubeObject): object {
  return { kind: 'PartialObjectMetadata', apiVersion: 'meta.k8s.io/v1', metadata };
}
