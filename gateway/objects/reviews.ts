// TokenReview and the access reviews. A host computes the status, and nothing is stored.
import { REVIEW_GROUPS, type ReviewKind } from '../../schemas/access/reviews.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { sendAccessRequest } from '../permission.ts';
import type { GatewayRequest } from '../request.ts';
import type { JsonResponse } from '../responses.ts';

export async function handleReview(
  request: GatewayRequest,
  kind: ReviewKind,
  namespace?: string,
): Promise<JsonResponse> {
  if (request.headers.accept?.split(',').every((type) => /;\s*as=Table\b/.test(type))) {
    const status = new TroupeError(
      'BAD_REQUEST',
      `the resource ${kind} does not support being converted to a Table`,
    ).toStatus();
    return { status: 406, value: { ...status, reason: 'NotAcceptable', code: 406 } };
  }
  const given = await request.body();
  if (!isPlainObject(given) || (given.kind ?? kind) !== kind)
    throw new TroupeError('BAD_REQUEST', `the body of the request must be a ${kind}`);
  const status = await sendAccessRequest(request.client, 'review', {
    kind,
    user: request.user!,
    namespace,
    spec: given.spec,
  });
  return {
    status: 201,
    value: { apiVersion: `${REVIEW_GROUPS[kind]}/v1`, kind, metadata: {}, ...given, status },
  };
}
