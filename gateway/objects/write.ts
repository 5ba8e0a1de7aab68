// The create and replace verbs, and the options of all writes: field validation, field manager and dry run.
import type { Client } from '../../messaging/client/index.ts';
import type { ApiAnswer } from '../../messaging/client/request.ts';
import { HEADER } from '../../messaging/envelope.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { ValueAnswer } from '../answers.ts';
import type { Asked } from '../request.ts';
import { formOf } from './form.ts';
import type { Target } from './target.ts';

interface WriteOptions {
  readonly fieldValidation: string;
  readonly fieldManager: string;
  readonly dryRun?: true;
}

/** As in Kubernetes, a PUT creates a missing object of these kinds. Admission then requires the `create` permission. */
const CREATED_BY_UPDATE = [
  'clusterrolebindings',
  'clusterroles',
  'endpoints',
  'events',
  'leases',
  'limitranges',
  'rolebindings',
  'roles',
  'services',
];

/** Converts the query of a write to options for the NATS API. Errors: `INVALID`. */
export function writeOptions({ query, headers }: Asked): WriteOptions {
  const fieldValidation = query.get('fieldValidation') || 'Warn';
  if (!['Strict', 'Warn', 'Ignore'].includes(fieldValidation)) {
    throw unsupported('fieldValidation', fieldValidation, ['Ignore', 'Strict', 'Warn']);
  }
  const fieldManager = query.get('fieldManager') || managerOf(headers['user-agent']);
  return {
    fieldValidation,
    fieldManager,
    ...(isTrial(query.getAll('dryRun')) && { dryRun: true }),
  };
}

/** As in Kubernetes, the default field manager is the client's name. */
function managerOf(userAgent = ''): string {
  return userAgent.split('/')[0]!.slice(0, 128) || 'unknown';
}

/** Errors: `INVALID` for an unknown value, because the client may have intended a dry run. */
export function isTrial(words: readonly unknown[]): boolean {
  const other = words.find((word) => word !== 'All');
  if (other !== undefined) throw unsupported('dryRun', other, ['All']);
  return words.length > 0;
}

function unsupported(field: string, value: unknown, supported: readonly string[]): TroupeError {
  const words = supported.map((word) => `"${word}"`).join(', ');
  const text = `Unsupported value: ${JSON.stringify(value)}: supported values: ${words}`;
  return new TroupeError('INVALID', `${field}: ${text}`, {
    details: { causes: [{ reason: 'FieldValueNotSupported', message: text, field }] },
  });
}

export async function createObject({ door }: Client, asked: Asked, target: Target): Promise<ValueAnswer> {
  const body = await objectIn(asked, target);
  // The host takes the name from the object, or generates one.
  const id = { ...target.id, name: '' };
  return written(asked, target, await door.ask('create', id, { body, options: writeOptions(asked) }), 201);
}

export async function replaceObject({ door }: Client, asked: Asked, target: Target): Promise<ValueAnswer> {
  const body = await objectIn(asked, target);
  const request = { body, options: writeOptions(asked) };
  try {
    return written(asked, target, await door.ask('replace', target.id, request));
  } catch (error) {
    // A body with a UID refers to an object that no longer exists, so the client does not intend to create one.
    const mayCreate = CREATED_BY_UPDATE.includes(target.kind.plural) && !body.metadata?.uid;
    if (!mayCreate || !hasCode(error, 'NOT_FOUND')) throw error;
    const fresh = { ...body, metadata: { ...body.metadata, resourceVersion: undefined } };
    return written(asked, target, await door.ask('create', target.id, { ...request, body: fresh }), 201);
  }
}

export function written(asked: Asked, { kind }: Target, answer: ApiAnswer, status?: number): ValueAnswer {
  const { value, warnings, headers } = answer;
  const made = headers[HEADER.result] === 'created' ? 201 : 200;
  return { status: status ?? made, value: formOf(asked, kind).one(value as KubeObject), warnings };
}

/** Errors: `BAD_REQUEST`, with kube-apiserver's wording, if the body has another kind than the path. */
async function objectIn(asked: Asked, { kind, id }: Target): Promise<Partial<KubeObject>> {
  const body = (await asked.body()) as Partial<KubeObject> | undefined;
  if (typeof body !== 'object' || body === null || Array.isArray(body)) {
    throw new TroupeError('BAD_REQUEST', 'the body of the request must be an object');
  }
  const { apiVersion = kind.apiVersion, kind: given = kind.kind } = body;
  if (given !== kind.kind) {
    const version = String(apiVersion).split('/').at(-1);
    throw new TroupeError(
      'BAD_REQUEST',
      `${given} in version "${version}" cannot be handled as a ${kind.kind}`,
    );
  }
  if (apiVersion !== kind.apiVersion) {
    const expected = `does not match the expected API version (${kind.apiVersion})`;
    throw new TroupeError('BAD_REQUEST', `the API version in the data (${apiVersion}) ${expected}`);
  }
  const namespace = body.metadata?.namespace ?? '';
  if (kind.namespaced && namespace !== '' && namespace !== id.namespace) {
    const text = 'the namespace of the provided object does not match the namespace sent on the request';
    throw new TroupeError('BAD_REQUEST', text);
  }
  return { ...body, apiVersion: kind.apiVersion, kind: kind.kind };
}
