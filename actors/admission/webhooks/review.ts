// Builds the `request` of an AdmissionReview, and converts a denial in its `response` to an error.

import { deleteOptionsOf } from '../../../messaging/verb-options.ts';
import { ADMINISTRATOR, serviceAccountUser, type UserInfo } from '../../../schemas/access/user.ts';
import { ERRORS, type ErrorCode, TroupeError } from '../../../schemas/errors.ts';
import { converted, groupOf, type Kind, resourceOf, versionOf } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { AdmissionRequest } from '../../resources/index.ts';

/** The request of an AdmissionReview, with the types of the fields that authorization reads. */
export interface ReviewAttributes {
  readonly userInfo: UserInfo;
  readonly requestResource: { readonly group: string; readonly resource: string };
  readonly requestSubResource?: string;
  readonly namespace?: string;
  readonly name: string;
  readonly [field: string]: unknown;
}

const OPTIONS = { CREATE: 'CreateOptions', UPDATE: 'UpdateOptions', DELETE: 'DeleteOptions' } as const;
/**
 * The error codes that a denial may return. Controllers would misread others, such as 404, as the state of the object.
 */
const DENIALS: readonly ErrorCode[] = ['FORBIDDEN', 'INVALID', 'INTERNAL', 'TOO_MANY_REQUESTS'];
const MAX_MESSAGE = 4_096;

/** Builds the review request. `kind` is the API version that the webhook receives. */
export async function buildReviewRequest(request: AdmissionRequest, kind: Kind): Promise<ReviewAttributes> {
  const { id, operation, subresource, object, oldObject, resourceVersion, dryRun } = request;
  // The object of a subresource can be of another kind, such as Scale.
  const isOwn = object.kind === kind.kind;
  const toReviewObject = async (one: KubeObject) => {
    if (!isOwn) return one;
    const metadata = { ...one.metadata, resourceVersion: resourceVersion?.toString() };
    return converted({ ...one, metadata }, kind);
  };
  const groupVersion = (of: { apiVersion: string }) => ({ group: groupOf(of), version: versionOf(of) });
  const typeOf = (version: Kind) => ({ ...groupVersion(isOwn ? version : object), kind: object.kind });
  const resource = (version: Kind) => ({ ...groupVersion(version), resource: resourceOf(version) });
  return {
    kind: typeOf(kind),
    resource: resource(kind),
    subResource: subresource,
    requestKind: typeOf(request.kind),
    requestResource: resource(request.kind),
    requestSubResource: subresource,
    name: id.name,
    namespace: id.plural === 'namespaces' ? id.name : id.namespace || undefined,
    operation,
    userInfo: request.user ?? senderOf(request),
    object: operation === 'DELETE' ? null : await toReviewObject(object),
    oldObject: oldObject ? await toReviewObject(oldObject) : null,
    dryRun,
    options: optionsOf(request),
  };
}

function optionsOf({ operation, options, body, dryRun }: AdmissionRequest): object | null {
  if (operation === 'CONNECT') return null;
  const { fieldManager, fieldValidation } = options;
  const own = operation === 'DELETE' ? deleteOptionsOf(body, options) : { fieldManager, fieldValidation };
  return {
    ...own,
    apiVersion: 'meta.k8s.io/v1',
    kind: OPTIONS[operation],
    dryRun: dryRun ? ['All'] : undefined,
  };
}

/**
 * The user reported for a request that has none. Matches Kubernetes, because policies usually exempt nodes and the
 * ServiceAccounts of kube-system.
 */
function senderOf({ from = '' }: AdmissionRequest): UserInfo {
  if (from === 'api') return ADMINISTRATOR;
  if (from.startsWith('node/'))
    return { username: `system:node:${from.slice('node/'.length)}`, groups: ['system:nodes'] };
  const [, kind = 'troupe'] = /^([a-z]+?)s?[._]/.exec(from) ?? [];
  return serviceAccountUser('kube-system', `${kind}-controller`);
}

export function webhookDenial(webhook: string, status: Record<string, unknown> | undefined): TroupeError {
  const code = DENIALS.find((one) => ERRORS[one].http === status?.code) ?? 'BAD_REQUEST';
  const reason = String(status?.message || status?.reason || '').slice(0, MAX_MESSAGE);
  const message = `admission webhook "${webhook}" denied the request${reason ? `: ${reason}` : ' without explanation'}`;
  // Without causes, the client treats a 429 as a full queue and retries it.
  return new TroupeError(code, message, {
    details: { webhook, ...(code === 'TOO_MANY_REQUESTS' && { causes: [] }) },
  });
}
