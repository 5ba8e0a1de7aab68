// TokenReview and the access reviews. A host computes the status, and nothing is stored.
import { REVIEW_GROUPS, type ReviewKind } from '../../schemas/access/reviews.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { isPlainObject } from '../../schemas/shape.ts';
import type { ValueAnswer } from '../answers.ts';
import { askAccess } from '../permission.ts';
import type { Asked } from '../request.ts';

export async function answerReview(asked: Asked, kind: ReviewKind, namespace?: string): Promise<ValueAnswer> {
  const given = await asked.body();
  if (!isPlainObject(given) || (given.kind ?? kind) !== kind)
    throw new TroupeError('BAD_REQUEST', `the body of the request must be a ${kind}`);
  const status = await askAccess(asked.client, 'review', {
    kind,
    user: asked.who!,
    namespace,
    spec: given.spec,
  });
  return {
    status: 201,
    value: { apiVersion: `${REVIEW_GROUPS[kind]}/v1`, kind, metadata: {}, ...given, status },
  };
}
