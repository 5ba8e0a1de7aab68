// The requests that a gateway sends to a host to authenticate and authorize its clients: `api.access.<operation>._._`.
import type { Attributes } from '../schemas/access/attributes.ts';
import type { ReviewKind } from '../schemas/access/reviews.ts';
import type { UserInfo } from '../schemas/access/user.ts';
import { hasCode, type TroupeError } from '../schemas/errors.ts';
import { asTroupeError } from './envelope.ts';
import type { Clock, Timer } from './ports.ts';

export const ACCESS_VERB = 'access';

/** The `Troupe-From` header of a gateway's requests, and of those that a host forwards for a limited user. */
export const GATEWAY_SENDER = 'gateway';
export const USER_SENDER = 'user';

/** The prefix of every token that `troupe kubeconfig create` issues. */
export const ISSUED_TOKEN_PREFIX = 'troupe_';
/** The name of the extension that has the NATS connection of a kubeconfig's user. */
export const NATS_EXTENSION = 'troupe.dev/nats';

/** The `check` operation. The reply is the effective user of the request. */
export interface AccessCheck {
  /** Either a user that the gateway has authenticated, or a bearer token. */
  readonly user?: UserInfo;
  readonly token?: string;
  /** An alternative to `user` and `token`: the ID of an issued credential that NATS has authenticated. */
  readonly credential?: string;
  readonly impersonate?: UserInfo;
  /** Without attributes, the client is only authenticated. */
  readonly attributes?: Attributes;
  /** For the audit log: the reply, or the details of the error, also get the field `access`. */
  readonly wantsDecision?: boolean;
  /** Adds the field `flow` to the reply: the request's flow and priority level. */
  readonly wantsFlow?: boolean;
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

/** The reply of the operation `keys`: the issuer of ServiceAccount tokens, and its public JSON Web Keys. */
export interface IssuerKeys {
  readonly issuer: string;
  readonly keys: readonly Readonly<Record<string, unknown>>[];
}

/** The reply of the operation `ready`. */
export interface Readiness {
  /** A quorum confirms the leader of the store. */
  readonly quorum: boolean;
  /** The host's view has caught up with that leader. */
  readonly view: boolean;
}

/** How long a host waits for each check before it reports that it is not ready. */
export const READINESS_MS = 2_000;

/** How often an open watch or stream is authorized again. */
const RECHECK_MS = 10_000;
/** How long a request stays open while checks fail without a decision. Long enough for a leader election. */
const UNVERIFIED_MS = 30_000;

/** Repeats `check` until the timer is cancelled, or calls `onRevoked` with the error that must end the request. */
export function recheckAccess(
  clock: Clock,
  check: () => Promise<unknown>,
  onRevoked: (error: TroupeError) => void,
): Timer {
  let allowedAt = clock.monotonic();
  let isCancelled = false;
  const recheck = async () => {
    try {
      await check();
      allowedAt = clock.monotonic();
    } catch (error) {
      const isDenied = hasCode(error, 'UNAUTHORIZED', 'FORBIDDEN');
      if (!isCancelled && (isDenied || clock.monotonic() - allowedAt >= UNVERIFIED_MS))
        return onRevoked(asTroupeError(error));
    }
    if (!isCancelled) timer = clock.after(RECHECK_MS, recheck);
  };
  let timer = clock.after(RECHECK_MS, recheck);
  return {
    cancel() {
      isCancelled = true;
      timer.cancel();
    },
  };
}

/** Like {@link recheckAccess}, until a signal. Resolves to the error, or undefined once the request has ended. */
export function untilRevoked(
  clock: Clock,
  check: () => Promise<unknown>,
  ended: AbortSignal,
): Promise<TroupeError | undefined> {
  return new Promise((resolve) => {
    if (ended.aborted) return resolve(undefined);
    const timer = recheckAccess(clock, check, resolve);
    ended.addEventListener('abort', () => {
      timer.cancel();
      resolve(undefined);
    });
  });
}
