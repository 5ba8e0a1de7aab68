// The StorageClass kind, storage.k8s.io/v1: a named class of storage and the provisioner that creates its volumes.

import { describeChanges } from '../changes.ts';
import { age } from '../columns/column.ts';
import { STORAGE_CLASS_COLUMNS } from '../columns/volumes.ts';
import type { Findings } from '../findings.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { qualifiedNameErrors } from '../names.ts';
import { type KubeObject, objectMeta } from '../object.ts';
import { anyText, choice, flag, text } from '../scalars.ts';
import { list, map, struct } from '../shape.ts';
import { isDefaultClass, isFallbackClass } from './default-class.ts';

export interface StorageClass extends KubeObject {
  provisioner: string;
  parameters?: Record<string, string>;
  reclaimPolicy?: 'Delete' | 'Retain';
  mountOptions?: string[];
  allowVolumeExpansion?: boolean;
  volumeBindingMode?: 'Immediate' | 'WaitForFirstConsumer';
  allowedTopologies?: { matchLabelExpressions?: { key: string; values: string[] }[] }[];
}

export const STORAGE_API = 'storage.k8s.io/v1';

const topology = struct(
  'TopologySelectorTerm',
  {},
  {
    matchLabelExpressions: meta(
      list(
        struct(
          'TopologySelectorLabelRequirement',
          {
            key: meta(text, 'A label of nodes, such as topology.kubernetes.io/zone.'),
            values: meta(list(text), 'The values that it may have.'),
          },
          {},
        ),
      ),
      { description: 'Requirements on the labels of a node, which must all hold.', listType: 'atomic' },
    ),
  },
);

const storageClass = struct(
  'StorageClass',
  {
    apiVersion: meta(text, `Always ${STORAGE_API}.`),
    kind: meta(text, 'Always StorageClass.'),
    metadata: objectMeta,
    provisioner: meta(text, 'The provisioner that creates the volumes.'),
  },
  {
    allowVolumeExpansion: meta(flag, 'If true, volumes expand when their claims request more storage.'),
    allowedTopologies: meta(list(topology), {
      description: 'Topologies in which volumes may be provisioned.',
      listType: 'atomic',
    }),
    mountOptions: meta(list(text), {
      description: 'Mount options for volumes of this class.',
      listType: 'atomic',
    }),
    parameters: meta(map(anyText), 'Parameters passed to the provisioner.'),
    reclaimPolicy: meta(choice('Delete', 'Retain'), {
      description: 'What happens to a volume when its claim is deleted.',
      default: 'Delete',
    }),
    volumeBindingMode: meta(choice('Immediate', 'WaitForFirstConsumer'), {
      description: 'When a claim is bound: immediately, or once a pod that uses it is scheduled.',
      default: 'Immediate',
    }),
  },
);

export const storageClassKind: Kind<'storageclasses', StorageClass> = {
  kind: 'StorageClass',
  apiVersion: STORAGE_API,
  plural: 'storageclasses',
  singular: 'storageclass',
  shortNames: ['sc'],
  namespaced: false,
  categories: [],
  columns: [...STORAGE_CLASS_COLUMNS, age],
  status: 'none',
  codec: meta(storageClass, 'A class of storage and its provisioner.'),
  defaults: (object: StorageClass) => {
    object.reclaimPolicy ||= 'Delete';
    object.volumeBindingMode ||= 'Immediate';
    return object;
  },
  rules: ({ provisioner, allowedTopologies = [] }: StorageClass, findings) => {
    checkTopologies(allowedTopologies, findings);
    if (provisioner === '') return;
    findings.invalidEach('provisioner', provisioner, qualifiedNameErrors(provisioner.toLowerCase()));
  },
  updateRules: checkClassUpdate,
};

function checkTopologies(terms: NonNullable<StorageClass['allowedTopologies']>, findings: Findings): void {
  terms.forEach(({ matchLabelExpressions: expressions = [] }, i) => {
    const path = `allowedTopologies[${i}].matchLabelExpressions`;
    if (expressions.length === 0) findings.required(path);
    const keys = new Set<string>();
    expressions.forEach(({ key, values }, j) => {
      findings.invalidEach(`${path}[${j}].key`, key, qualifiedNameErrors(key));
      if (keys.has(key)) findings.duplicate(`${path}[${j}].key`, key);
      if (values.length === 0) findings.required(`${path}[${j}].values`);
      keys.add(key);
    });
  });
}

function checkClassUpdate(before: StorageClass, after: StorageClass, findings: Findings): void {
  const isSame = (field: 'parameters' | 'provisioner' | 'reclaimPolicy' | 'volumeBindingMode') =>
    describeChanges(before[field], after[field], field).length === 0;
  if (!isSame('parameters')) findings.forbidden('parameters', 'updates to parameters are forbidden.');
  if (!isSame('provisioner')) findings.forbidden('provisioner', 'updates to provisioner are forbidden.');
  if (!isSame('reclaimPolicy'))
    findings.forbidden('reclaimPolicy', 'updates to reclaimPolicy are forbidden.');
  if (!isSame('volumeBindingMode')) {
    findings.invalid('volumeBindingMode', after.volumeBindingMode, 'field is immutable');
  }
}

/**
 * The class for claims that specify none. Among several defaults the newest wins, as in Kubernetes, and a fallback
 * class ranks last.
 */
export function defaultStorageClassOf(classes: Iterable<StorageClass>): StorageClass | undefined {
  const rankOf = (one: StorageClass) =>
    `${isFallbackClass(one) ? 0 : 1} ${one.metadata.creationTimestamp} ${one.metadata.name}`;
  let newest: StorageClass | undefined;
  for (const one of classes) {
    if (isDefaultClass(one) && (!newest || rankOf(one) > rankOf(newest))) newest = one;
  }
  return newest;
}
