// The kind Namespace.

import type * as t from 'io-ts';
import { NAMESPACE_COLUMNS } from './columns/core.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { labelErrors, qualifiedNameErrors } from './names.ts';
import { type KubeObject, objectOf } from './object.ts';
import { text, time } from './scalars.ts';
import { list, struct } from './shape.ts';

export const namespaceSpec = struct(
  'NamespaceSpec',
  {},
  { finalizers: meta(list(text), 'Finalizers that must complete before the namespace is deleted.') },
);

const namespaceCondition = struct(
  'NamespaceCondition',
  { type: text, status: text },
  { lastTransitionTime: time, message: text, reason: text },
);

export const namespaceStatus = struct(
  'NamespaceStatus',
  {},
  {
    phase: meta(text, 'Active, or Terminating while its objects are removed.'),
    conditions: meta(list(namespaceCondition), { listType: 'map', mergeKey: 'type' }),
  },
);

export type Namespace = KubeObject<t.TypeOf<typeof namespaceSpec>, t.TypeOf<typeof namespaceStatus>>;

/** Every namespace has this label with its name, so that selectors can match it by name. */
export const NAME_LABEL = 'kubernetes.io/metadata.name';

/** The finalizer that keeps a namespace until its objects are deleted. */
export const CONTENT_FINALIZER = 'kubernetes';

export const namespaceKind: Kind<'namespaces', Namespace> = {
  kind: 'Namespace',
  apiVersion: 'v1',
  plural: 'namespaces',
  isNamespace: true,
  singular: 'namespace',
  shortNames: ['ns'],
  namespaced: false,
  categories: [],
  columns: NAMESPACE_COLUMNS,
  nameErrors: labelErrors,
  defaults(namespace: Namespace): Namespace {
    const { metadata } = namespace;
    if (metadata.name) metadata.labels = { ...metadata.labels, [NAME_LABEL]: metadata.name };
    return namespace;
  },
  // Only the `finalize` subresource changes the spec.
  prepareUpdate: ({ spec }: Namespace, wanted: Namespace) => ({ ...wanted, spec }),
  rules({ spec }: Namespace, findings) {
    for (const name of spec?.finalizers ?? []) {
      findings.invalidEach('spec.finalizers', name, qualifiedNameErrors(name));
    }
  },
  selectableFields: ['status.phase'],
  codec: meta(
    objectOf('Namespace', 'v1', namespaceSpec, namespaceStatus),
    'A scope for object names. Deleting a namespace deletes its objects.',
  ),
};
