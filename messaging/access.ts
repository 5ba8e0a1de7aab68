// The requests by which a gateway has a host authenticate and authorize its clients: `api.access.<operation>._._`.
import type { Attributes } from '../schemas/access/attributes.ts';
import type { ReviewKind } from '../schemas/access/reviews.ts';
import type { UserInfo } from '../schemas/access/user.ts';

export const ACCESS_VERB = 'access';

/** Starts every token that `troupe kubeconfig create` issues. */
export const ISSUED_TOKEN_PREFIX = 'troupe_';

/** The operation `check`. The reply is the UserInfo that the request counts as. */
export interface AccessCheck {
  /** A user whom the gateway has authenticated, or else a bearer token. */
  readonly user?: UserInfo;
  readonly token?: string;
  readonly impersonate?: UserInfo;
  /** Without attributes, the client is only authenticated. */
  readonly attributes?: Attributes;
}

/** The operation `review`. The reply is the review's status. */
export interface ReviewRequest {
  readonly kind: ReviewKind;
  /** The user who creates the review. */
  readonly user: UserInfo;
  /** The namespace of a LocalSubjectAccessReview. */
  readonly namespace?: string;
  readonly spec: unknown;
}
