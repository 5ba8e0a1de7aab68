// The name of an object that is to be made: the one given, or one made up from `generateName`. A request that comes
// again makes up the same name, so that it makes one object. Pure.
import { hashOf } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';

/** Kubernetes' bounds: of any name, of what a generated one begins with, and its random end. */
const MAX_NAME = 253;
const MAX_PREFIX = 58;
const TAIL = 5;

/** `randomTail`: the end of a name made up for a request without identity. */
export function named(
  verb: string,
  { name }: { readonly name: string },
  body: unknown,
  id: string | undefined,
  randomTail: (length: number) => string,
): { name: string; body: unknown } {
  if (name !== '' || verb !== 'create') return { name, body };
  const document = (body ?? {}) as Partial<KubeObject>;
  const own = textOf(document, 'name');
  if (own) {
    if (own.length > MAX_NAME) {
      throw new TroupeError('INVALID', `metadata.name: Too long: may not be more than ${MAX_NAME} bytes`);
    }
    return { name: own, body };
  }
  const prefix = textOf(document, 'generateName');
  if (!prefix) {
    const text = 'name or generateName is required';
    throw new TroupeError('INVALID', `metadata.name: Required value: ${text}`);
  }
  const made = id === undefined ? prefix.slice(0, MAX_PREFIX) + randomTail(TAIL) : generatedName(prefix, id);
  return { name: made, body: { ...document, metadata: { ...document.metadata, name: made } } };
}

/** The name that is made up for a request with this identity: always the same. */
export function generatedName(prefix: string, id: string): string {
  const tail = (hashOf(id) % 36 ** TAIL).toString(36).padStart(TAIL, '0');
  return prefix.slice(0, MAX_PREFIX) + tail;
}

function textOf({ metadata }: Partial<KubeObject>, field: 'name' | 'generateName'): string | undefined {
  const value: unknown = metadata?.[field];
  if (value === undefined || value === null || typeof value === 'string') return value ?? undefined;
  throw new TroupeError('INVALID', `metadata.${field}: Invalid value: must be a string`);
}
