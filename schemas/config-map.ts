// The ConfigMap kind: key-value data that pods consume as environment variables or files. This file also has the rules
// that Secrets share: valid keys, the size limit and `immutable`.

import { base64, bytesOfBase64 } from './base64.ts';
import { CONFIG_MAP_COLUMNS } from './columns/core.ts';
import type { Findings } from './findings.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { configKeyErrors } from './names.ts';
import { type KubeObject, objectMeta } from './object.ts';
import { flag, text } from './scalars.ts';
import { map, struct } from './shape.ts';

/** The maximum total size of all values, before base64 encoding. */
export const MAX_CONFIG_BYTES = 1_048_576;
const IMMUTABLE = 'field is immutable when `immutable` is set';

export interface ConfigMap extends KubeObject {
  readonly data?: Record<string, string>;
  /** Values in base64. */
  readonly binaryData?: Record<string, string>;
  readonly immutable?: boolean;
}

const configMap = struct(
  'ConfigMap',
  { apiVersion: meta(text, 'Always v1.'), kind: meta(text, 'Always ConfigMap.'), metadata: objectMeta },
  {
    data: meta(map(text), 'String values by key.'),
    binaryData: meta(map(base64), 'Binary values by key, in base64; keys must not also appear in data.'),
    immutable: meta(flag, 'If true, the values cannot be changed.'),
  },
);

export const configMapKind: Kind<'configmaps', ConfigMap> = {
  kind: 'ConfigMap',
  apiVersion: 'v1',
  plural: 'configmaps',
  hasLargeValues: true,
  singular: 'configmap',
  shortNames: ['cm'],
  namespaced: true,
  categories: [],
  columns: CONFIG_MAP_COLUMNS,
  status: 'none',
  codec: meta(configMap, 'Configuration that pods consume as files or environment variables.'),
  rules: checkConfigMap,
  updateRules: (before, after, findings) => checkImmutable(before, after, ['data', 'binaryData'], findings),
};

function checkConfigMap({ data = {}, binaryData = {} }: ConfigMap, findings: Findings): void {
  let sizeBytes = 0;
  for (const [key, value] of Object.entries(data)) {
    checkKey('data', key, findings);
    if (Object.hasOwn(binaryData, key)) {
      findings.invalid(`data[${key}]`, key, 'duplicate of key present in binaryData');
    }
    sizeBytes += Buffer.byteLength(value);
  }
  for (const [key, value] of Object.entries(binaryData)) {
    checkKey('binaryData', key, findings);
    sizeBytes += bytesOfBase64(value);
  }
  // Kubernetes uses the path `[]` for an error about the whole object.
  if (sizeBytes > MAX_CONFIG_BYTES) findings.tooLong('[]', MAX_CONFIG_BYTES);
}

export function checkKey(field: string, key: string, findings: Findings): void {
  findings.invalidEach(`${field}[${key}]`, key, configKeyErrors(key));
}

type Values = KubeObject & { immutable?: boolean };

/** Reports changes to an object that is marked immutable. */
export function checkImmutable(
  before: Values,
  after: Values,
  fields: readonly string[],
  findings: Findings,
): void {
  if (before.immutable !== true) return;
  if (after.immutable !== true) findings.forbidden('immutable', IMMUTABLE);
  for (const field of fields) {
    if (!sameValues(before[field], after[field])) findings.forbidden(field, IMMUTABLE);
  }
}

function sameValues(before: unknown, after: unknown): boolean {
  const [oldValues, newValues] = [before ?? {}, after ?? {}] as [
    Record<string, string>,
    Record<string, string>,
  ];
  const keys = Object.keys(oldValues);
  return (
    keys.length === Object.keys(newValues).length && keys.every((key) => oldValues[key] === newValues[key])
  );
}
