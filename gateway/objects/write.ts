// The create and replace verbs, and the options of all writes: field validation, field manager and dry run.
import type { Client } from '../../client/index.ts';
import type { ApiResponse } from '../../client/request.ts';
import { decode, HEADER } from '../../messaging/envelope.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { ForwardedBody, GatewayRequest } from '../request.ts';
import type { JsonResponse } from '../responses.ts';
import { representationFor, requestedForm } from './representation.ts';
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
export function writeOptions({ query, headers }: GatewayRequest): WriteOptions {
  const fieldValidation = query.get('fieldValidation') || 'Warn';
  if (!['Strict', 'Warn', 'Ignore'].includes(fieldValidation)) {
    throw unsupported('fieldValidation', fieldValidation, ['Ignore', 'Strict', 'Warn']);
  }
  const fieldManager = query.get('fieldManager') || managerOf(headers['user-agent']);
  return {
    fieldValidation,
    fieldManager,
    ...(parseDryRunValues(query.getAll('dryRun')) && { dryRun: true }),
  };
}

/** As in Kubernetes, the default field manager is the client's name. */
function managerOf(userAgent = ''): string {
  return userAgent.split('/')[0]!.slice(0, 128) || 'unknown';
}

/** Errors: `INVALID` for an unknown value, because the client may have intended a dry run. */
export function parseDryRunValues(values: readonly unknown[]): boolean {
  const other = values.find((item) => item !== 'All');
  if (other !== undefined) throw unsupported('dryRun', other, ['All']);
  return values.length > 0;
}

function unsupported(field: string, value: unknown, supported: readonly string[]): TroupeError {
  const values = supported.map((item) => `"${item}"`).join(', ');
  const text = `Unsupported value: ${JSON.stringify(value)}: supported values: ${values}`;
  return new TroupeError('INVALID', `${field}: ${text}`, {
    details: { causes: [{ reason: 'FieldValueNotSupported', message: text, field }] },
  });
}

export async function createObject(
  { raw }: Client,
  request: GatewayRequest,
  target: Target,
): Promise<JsonResponse> {
  const { body, json } = await readBodyObject(request, target);
  // The host takes the name from the object, or generates one.
  const id = { ...target.id, name: '' };
  return writeResultResponse(
    request,
    target,
    await raw.ask('create', id, {
      body,
      json,
      options: writeOptions(request),
      acceptsBatch: !requestedForm(request),
    }),
    201,
  );
}

export async function replaceObject(
  { raw }: Client,
  request: GatewayRequest,
  target: Target,
): Promise<JsonResponse> {
  const { body, json } = await readBodyObject(request, target);
  checkName(body.metadata?.name, target.id.name);
  const args = {
    body: withoutZeroVersion(body),
    json,
    options: writeOptions(request),
    acceptsBatch: !requestedForm(request),
  };
  try {
    return writeResultResponse(request, target, await raw.ask('replace', target.id, args));
  } catch (error) {
    // A body with a UID refers to an object that no longer exists, so the client does not intend to create one.
    const mayCreate = CREATED_BY_UPDATE.includes(target.kind.plural) && !body.metadata?.uid;
    if (!mayCreate || !hasCode(error, 'NOT_FOUND')) throw error;
    const whole = json ? (decode(json) as KubeObject) : body;
    const fresh = { ...whole, metadata: { ...whole.metadata, resourceVersion: undefined } };
    return writeResultResponse(
      request,
      target,
      await raw.ask('create', target.id, { ...args, body: fresh, json: undefined }),
      201,
    );
  }
}

/** Errors: `BAD_REQUEST`, with kube-apiserver's wording. */
function checkName(given: string | undefined, name: string): void {
  if (given === name) return;
  const text = given
    ? `(${given}) does not match the name on the URL (${name})`
    : `(${name} based on URL) was undeterminable: name must be provided`;
  throw new TroupeError('BAD_REQUEST', `the name of the object ${text}`);
}

/** As in Kubernetes, the version "0" counts as none. */
function withoutZeroVersion<T extends Partial<KubeObject>>(body: T): T {
  if (body.metadata?.resourceVersion !== '0') return body;
  return { ...body, metadata: { ...body.metadata, resourceVersion: undefined } };
}

export function writeResultResponse(
  request: GatewayRequest,
  { kind }: Target,
  reply: ApiResponse,
  status?: number,
): JsonResponse {
  const { value, batch, warnings, headers } = reply;
  const defaultStatus = headers[HEADER.result] === 'created' ? 201 : 200;
  return {
    status: status ?? defaultStatus,
    value: batch ? undefined : representationFor(request, kind).object(value as KubeObject),
    json: batch && [batch],
    warnings: [...request.warnings, ...warnings],
  };
}

/** Errors: `BAD_REQUEST`, with kube-apiserver's wording, if the body has another kind than the path. */
async function readBodyObject(
  request: GatewayRequest,
  { kind, id }: Target,
): Promise<ForwardedBody<Partial<KubeObject>>> {
  const { body, json } = (await request.forwardedBody(needsNoChange)) as ForwardedBody<
    Partial<KubeObject> | undefined
  >;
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
  return json ? { body, json } : { body: { ...body, apiVersion: kind.apiVersion, kind: kind.kind } };
}

function needsNoChange({ apiVersion, kind, metadata }: Partial<KubeObject>): boolean {
  return apiVersion !== undefined && kind !== undefined && metadata?.resourceVersion !== '0';
}
