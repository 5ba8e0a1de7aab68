// The error for a manifest without `kind` or `apiVersion`.
import { TroupeError } from './errors.ts';
import { quote } from './findings.ts';
import type { KubeObject } from './object.ts';

/** It quotes only what identifies the object, which may be a Secret or a list of Secrets. */
export function missingType(field: 'kind' | 'apiVersion', object: object): TroupeError {
  const { apiVersion, kind, metadata } = object as Partial<KubeObject>;
  const text = (value: unknown) => (typeof value === 'string' ? value : undefined);
  const shown = {
    apiVersion: text(apiVersion),
    kind: text(kind),
    metadata: metadata && { name: text(metadata.name), namespace: text(metadata.namespace) },
  };
  const name = field === 'kind' ? 'Kind' : field;
  return new TroupeError('BAD_REQUEST', `Object '${name}' is missing in '${quote(shown)}'`);
}
