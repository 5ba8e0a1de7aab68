// The kind VolumeAttributesClass, storage.k8s.io/v1: parameters that a CSI driver can change on an existing volume.
import { age, name } from '../columns/column.ts';
import { sameJson } from '../json.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { qualifiedNameErrors } from '../names.ts';
import { type KubeObject, objectMeta } from '../object.ts';
import { anyText, text } from '../scalars.ts';
import { map, struct } from '../shape.ts';
import { STORAGE_API } from './storage-class.ts';

export interface AttributesClass extends KubeObject {
  driverName: string;
  parameters?: Record<string, string>;
}

const attributesClass = struct(
  'VolumeAttributesClass',
  {
    apiVersion: meta(text, `Always ${STORAGE_API}.`),
    kind: meta(text, 'Always VolumeAttributesClass.'),
    metadata: objectMeta,
    driverName: meta(text, 'The CSI driver that applies the parameters.'),
  },
  { parameters: meta(map(anyText), 'Parameters passed to the driver; at least one.') },
);

export const attributesClassKind: Kind<'volumeattributesclasses', AttributesClass> = {
  kind: 'VolumeAttributesClass',
  apiVersion: STORAGE_API,
  plural: 'volumeattributesclasses',
  singular: 'volumeattributesclass',
  shortNames: ['vac'],
  namespaced: false,
  categories: [],
  status: 'none',
  columns: [name, { header: 'DriverName', cell: ({ driverName }: AttributesClass) => driverName }, age],
  codec: meta(attributesClass, 'Mutable attributes of volumes, which the sidecars of a CSI driver apply.'),
  rules: ({ driverName, parameters = {} }: AttributesClass, findings) => {
    if (driverName)
      findings.invalidEach('driverName', driverName, qualifiedNameErrors(driverName.toLowerCase()));
    if (Object.keys(parameters).length === 0)
      findings.required('parameters', 'must contain at least one key/value pair');
    if ('' in parameters) findings.invalid('parameters', '', 'field can not be empty.');
  },
  updateRules: (before: AttributesClass, after: AttributesClass, findings) => {
    for (const field of ['driverName', 'parameters'] as const) {
      if (!sameJson(before[field], after[field]))
        findings.forbidden(field, `updates to ${field} are forbidden.`);
    }
  },
};
