// Resolves the name of a new object: the given name, or one generated from `generateName`. A retried request generates
// the same name, so it creates only one object. Pure.
import { hashOf } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';

/** Kubernetes' lengths: the maximum name, the maximum generated prefix, and the random suffix. */
const MAX_NAME = 253;
const MAX_PREFIX = 58;
const SUFFIX_LENGTH = 5;

/** `randomSuffix` generates the suffix for a request that has no ID. */
export function resolveName(
  verb: string,
  { name }: { readonly name: string },
  body: unknown,
  id: string | undefined,
  randomSuffix: (length: number) => string,
): { name: string; body: unknown } {
  if (name !== '' || verb !== 'create') return { name, body };
  const document = (body ?? {}) as Partial<KubeObject>;
  const own = metadataString(document, 'name');
  if (own) {
    if (own.length > MAX_NAME) {
      throw new TroupeError('INVALID', `metadata.name: Too long: may not be more than ${MAX_NAME} bytes`);
    }
    return { name: own, body };
  }
  const prefix = metadataString(document, 'generateName');
  if (!prefix) {
    const text = 'name or generateName is required';
    throw new TroupeError('INVALID', `metadata.name: Required value: ${text}`);
  }
  const generated =
    id === undefined ? prefix.slice(0, MAX_PREFIX) + randomSuffix(SUFFIX_LENGTH) : generatedName(prefix, id);
  return { name: generated, body: { ...document, metadata: { ...document.metadata, name: generated } } };
}

/** Generates a name deterministically from the request ID. */
export function generatedName(prefix: string, id: string): string {
  const suffix = (hashOf(id) % 36 ** SUFFIX_LENGTH).toString(36).padStart(SUFFIX_LENGTH, '0');
  return prefix.slice(0, MAX_PREFIX) + suffix;
}

function metadataString(
  { metadata }: Partial<KubeObject>,
  field: 'name' | 'generateName',
): string | undefined {
  const value: unknown = metadata?.[field];
  if (value === undefined || value === null || typeof value === 'string') return value ?? undefined;
  throw new TroupeError('INVALID', `metadata.${field}: Invalid value: must be a string`);
}
