// The delete and deletecollection verbs. Their options are in the body or, for older clients, in the query.
import type { Client } from '../../client/index.ts';
import type { ActorId } from '../../messaging/identity.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { GatewayLimits } from '../limits.ts';
import { booleanParam, integerParam, listOptionsOf, textParam } from '../query.ts';
import type { GatewayRequest } from '../request.ts';
import type { JsonResponse } from '../responses.ts';
import { representationFor } from './representation.ts';
import type { Target } from './target.ts';
import { parseDryRunValues } from './write.ts';

/** As in Kubernetes, the response is the object even if it was removed immediately. */
const RETURNS_DELETED = ['pods', 'services'];

/**
 * As in Kubernetes, deleting these without a propagation policy keeps their pods. The NATS API deletes the dependents
 * of every kind.
 */
const ORPHANS_BY_DEFAULT = ['jobs', 'replicationcontrollers'];
const JOB_WARNING =
  'child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them or set ' +
  'propagationPolicy=Orphan to suppress this warning';

interface DeleteOptions {
  readonly dryRun?: unknown;
  readonly gracePeriodSeconds?: number;
  readonly propagationPolicy?: string;
  readonly orphanDependents?: boolean;
  readonly preconditions?: object;
}

interface DeleteRequest {
  readonly warnings: readonly string[];
  readonly body: Readonly<Record<string, unknown>> & { readonly preconditions?: object };
  readonly options: { readonly dryRun?: true };
}

export async function deleteObject(
  client: Client,
  request: GatewayRequest,
  target: Target,
): Promise<JsonResponse> {
  const { kind, id } = target;
  const deletion = await parseDeleteRequest(request, id);
  const { warnings } = deletion;
  const object = await sendDelete(client, id, deletion);
  // A client that receives an object instead of a Status waits until that object is removed.
  if (object.metadata.deletionTimestamp && (isTerminating(object) || RETURNS_DELETED.includes(id.plural))) {
    return { value: representationFor(request, kind).object(object), warnings };
  }
  const [group] = kind.apiVersion.includes('/') ? kind.apiVersion.split('/') : [];
  const details = { name: id.name, group, kind: kind.resource ?? id.plural, uid: object.metadata.uid };
  return { value: { kind: 'Status', apiVersion: 'v1', metadata: {}, status: 'Success', details }, warnings };
}

/** Deletes the objects that match the selectors, and responds with their list. */
export async function deleteCollection(
  client: Client,
  request: GatewayRequest,
  { kind, id }: Target,
  { deletionsAtOnce }: GatewayLimits,
): Promise<JsonResponse> {
  const deletion = await parseDeleteRequest(request, id);
  const { list } = await client.raw.list(id, listOptionsOf(request.query), request.signal, request.limiter);
  const { metadata, items } = list;
  await inParallel(items, deletionsAtOnce, async (object) => {
    if (request.signal.aborted) return;
    const { name, namespace = '', uid } = object.metadata;
    const one = {
      ...deletion,
      body: { ...deletion.body, preconditions: { uid, ...deletion.body.preconditions } },
    };
    await sendDelete(client, { ...id, name, namespace }, one).catch((error: unknown) => {
      // The object was already deleted, or replaced by another with the same name.
      if (!hasCode(error, 'NOT_FOUND', 'CONFLICT')) throw error;
    });
  });
  return { value: representationFor(request, kind).list({ metadata, items }), warnings: deletion.warnings };
}

/** Returns the deleted object, or a Status if the reply that contained the object was lost. */
async function sendDelete(
  { raw }: Client,
  id: ActorId,
  { body, options }: DeleteRequest,
): Promise<KubeObject> {
  return (await raw.ask('delete', id, { body, options })).value as KubeObject;
}

/** An object with no grace period and no finalizers is removed immediately. */
function isTerminating({ metadata }: KubeObject): boolean {
  return (metadata.deletionGracePeriodSeconds ?? 0) > 0 || (metadata.finalizers ?? []).length > 0;
}

async function parseDeleteRequest(
  request: GatewayRequest,
  { plural, name }: ActorId,
): Promise<DeleteRequest> {
  const { query } = request;
  // For a collection, `resourceVersion` is an option of the list.
  const given = ((await request.body()) ?? (name ? preconditionsIn(query) : {})) as DeleteOptions;
  if (typeof given !== 'object' || Array.isArray(given)) {
    throw new TroupeError('BAD_REQUEST', 'the body of the request must be DeleteOptions');
  }
  const { dryRun, ...rest } = given;
  const body = {
    gracePeriodSeconds: integerParam(query, 'gracePeriodSeconds'),
    ...(!hasPolicy(rest) && {
      propagationPolicy: textParam(query, 'propagationPolicy'),
      orphanDependents: booleanParam(query, 'orphanDependents'),
    }),
    ...rest,
  };
  // As in Kubernetes, a negative grace period is one second.
  if ((body.gracePeriodSeconds ?? 0) < 0) body.gracePeriodSeconds = 1;
  const isDry = parseDryRunValues([...query.getAll('dryRun'), dryRun ?? []].flat());
  const options = isDry ? ({ dryRun: true } as const) : {};
  if (hasPolicy(body) || !ORPHANS_BY_DEFAULT.includes(plural)) return { body, options, warnings: [] };
  const orphaning = { ...body, orphanDependents: undefined, propagationPolicy: 'Orphan' };
  return { body: orphaning, options, warnings: plural === 'jobs' ? [JOB_WARNING] : [] };
}

function hasPolicy({ propagationPolicy, orphanDependents }: DeleteOptions): boolean {
  return (propagationPolicy ?? orphanDependents ?? null) !== null;
}

function preconditionsIn(query: URLSearchParams): DeleteOptions {
  const uid = textParam(query, 'uid');
  const resourceVersion = textParam(query, 'resourceVersion');
  return uid || resourceVersion ? { preconditions: { uid, resourceVersion } } : {};
}
