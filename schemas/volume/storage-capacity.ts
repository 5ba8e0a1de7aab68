// The kind CSIStorageCapacity, storage.k8s.io/v1: how much storage of a class a driver can provision for some nodes.
import { name } from '../columns/column.ts';
import { sameJson } from '../json.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { subdomainErrors } from '../names.ts';
import { type KubeObject, objectMeta } from '../object.ts';
import { nanosOf } from '../quantity.ts';
import { type LabelSelector, labelSelector } from '../references.ts';
import { anyText, quantity, text } from '../scalars.ts';
import { checkLabelSelector } from '../selector.ts';
import { orZero, struct } from '../shape.ts';
import { STORAGE_API } from './storage-class.ts';

export interface StorageCapacity extends KubeObject {
  storageClassName: string;
  nodeTopology?: LabelSelector;
  capacity?: string;
  maximumVolumeSize?: string;
}

const storageCapacity = struct(
  'CSIStorageCapacity',
  {
    apiVersion: meta(text, `Always ${STORAGE_API}.`),
    kind: meta(text, 'Always CSIStorageCapacity.'),
    metadata: objectMeta,
    storageClassName: orZero(meta(anyText, 'The class whose volumes can be provisioned.')),
  },
  {
    capacity: meta(quantity, 'The free storage.'),
    maximumVolumeSize: meta(quantity, 'The largest volume that can be provisioned. Default: the capacity.'),
    nodeTopology: meta(labelSelector, 'The nodes with access to the storage; none when absent.'),
  },
);

export const storageCapacityKind: Kind<'csistoragecapacities', StorageCapacity> = {
  kind: 'CSIStorageCapacity',
  apiVersion: STORAGE_API,
  plural: 'csistoragecapacities',
  singular: 'csistoragecapacity',
  shortNames: [],
  namespaced: true,
  categories: [],
  status: 'none',
  columns: [
    name,
    { header: 'StorageClassName', cell: ({ storageClassName }: StorageCapacity) => storageClassName },
    { header: 'Capacity', cell: ({ capacity }: StorageCapacity) => capacity ?? '<unset>' },
  ],
  codec: meta(storageCapacity, 'The storage of a class that is available to some nodes.'),
  rules: ({ nodeTopology, storageClassName, capacity }: StorageCapacity, findings) => {
    checkLabelSelector(nodeTopology, 'nodeTopology', findings);
    findings.invalidEach('storageClassName', storageClassName, subdomainErrors(storageClassName));
    if (capacity !== undefined && nanosOf(capacity) < 0n)
      findings.invalid('capacity', capacity, 'must be greater than or equal to 0');
  },
  updateRules: (before: StorageCapacity, after: StorageCapacity, findings) => {
    for (const field of ['nodeTopology', 'storageClassName'] as const) {
      if (!sameJson(before[field], after[field])) findings.invalid(field, after[field], 'field is immutable');
    }
  },
};
