// The requests by which a gateway has a host authenticate and authorize its clients: `api.access.<operation>._._`.
import type { Attributes } from '../schemas/access/attributes.ts';
import type { ReviewKind } from '../schemas/access/reviews.ts';
import type { UserInfo } from '../schemas/access/user.ts';
import { hasCode, type TroupeError } from '../schemas/errors.ts';
import { asTroupeError } from './envelope.ts';
import type { Clock } from './ports.ts';

export const ACCESS_VERB = 'access';

/** Starts every token that `troupe kubeconfig create` issues. */
export const ISSUED_TOKEN_PREFIX = 'troupe_';

/** The operation `check`. The reply is the UserInfo that the request counts as. */
export interface AccessCheck {
  /** A user whom the gateway has authenticated, or else a bearer token. */
  readonly user?: UserInfo;
  readonly token?: string;
  /** Instead of both: the ID of an issued credential that NATS has authenticated. */
  readonly credential?: string;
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

/** The reply of the operation `ready`. */
export interface Readiness {
  /** A quorum confirms the leader of the store. */
  readonly quorum: boolean;
  /** The host's view has everything that this leader has. */
  readonly view: boolean;
}

/** How long a host waits for either before it reports that it is not ready. */
export const READINESS_MS = 2_000;

/** How often an open watch or stream is authorized again. */
const RECHECK_MS = 10_000;
/** It survives checks that reach no verdict for this long, which covers an election. */
const UNVERIFIED_MS = 30_000;

/** Repeats `check` while a request is open. Resolves to the error that must end it, or undefined once it has ended. */
export async function untilRevoked(
  clock: Clock,
  check: () => Promise<unknown>,
  ended: AbortSignal,
): Promise<TroupeError | undefined> {
  for (let allowedAt = clock.monotonic(); ; ) {
    await clock.sleep(RECHECK_MS, ended);
    if (ended.aborted) return undefined;
    try {
      await check();
      allowedAt = clock.monotonic();
    } catch (error) {
      if (ended.aborted) return undefined;
      const isDenied = hasCode(error, 'UNAUTHORIZED', 'FORBIDDEN');
      if (isDenied || clock.monotonic() - allowedAt >= UNVERIFIED_MS) return asTroupeError(error);
    }
  }
}
