// The errors for a manifest without `kind` or `apiVersion`, or with ones that are not served.

import { TroupeError } from './errors.ts';
import { quote } from './findings.ts';
import { kindHint } from './k3s-hints.ts';
import type { Kind } from './kind.ts';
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

export function noMatchingKind(
  { apiVersion, kind }: Pick<KubeObject, 'apiVersion' | 'kind'>,
  served?: readonly Kind[],
): TroupeError {
  const text = `no matches for kind ${quote(kind)} in version ${quote(apiVersion)}`;
  return new TroupeError('UNSUPPORTED', text + kindHint(String(apiVersion), String(kind), served));
}
