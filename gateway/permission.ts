// Authenticates and authorizes the gateway's clients. A host makes the decision in one round trip, which is skipped for
// an administrator's certificate.

import { type Client, clientOf } from '../client/index.ts';
import {
  ACCESS_VERB,
  type AccessCheck,
  ISSUED_TOKEN_PREFIX,
  type ReviewRequest,
  untilRevoked,
} from '../messaging/access.ts';
import { ABORTED } from '../messaging/shared-abort.ts';
import { ADMINISTRATOR, isAdministrator, type UserInfo } from '../schemas/access/user.ts';
import type { Flow } from '../schemas/flow-control/classifier.ts';
import { requestAttributes } from './attributes.ts';
import { auditAllowed, auditedCheck, auditOf } from './audit.ts';
import { credentialsOf } from './identity.ts';
import { impersonatedUser } from './impersonation.ts';
import { splitUrl } from './request.ts';
import type { IncomingMessage } from './server.ts';
import { http2StreamOf } from './server-http2.ts';

/** Probes and load balancers have no credentials. */
const PUBLIC = /^\/(healthz|livez|readyz)\/?$/;

/** An authorized request. */
export interface AuthorizedCaller {
  /** Undefined for a public path. */
  readonly user: UserInfo | undefined;
  /** A client that attributes its writes to the user. It does not authorize them again. */
  readonly client: Client;
  /** Undefined if the request is exempt from priority levels. */
  readonly flow?: Flow;
  /** Must be called when the request has ended. */
  release?(): void;
}

export async function sendAccessRequest(
  { raw }: Client,
  operation: 'check' | 'review',
  body: AccessCheck | ReviewRequest,
): Promise<unknown> {
  return (await raw.ask(ACCESS_VERB, { plural: operation, namespace: '', name: '' }, { body })).value;
}

/** Authorizes a user or token for a resource or a non-resource URL. Errors: `UNAUTHORIZED`, `FORBIDDEN`. */
export function checkAccess(client: Client, check: AccessCheck): Promise<UserInfo> {
  return sendAccessRequest(client, 'check', check) as Promise<UserInfo>;
}

/** Errors: `UNAUTHORIZED`, `FORBIDDEN`, `BAD_REQUEST`. */
export async function authorizeRequest(
  client: Client,
  request: IncomingMessage,
  isUpgrade = false,
): Promise<AuthorizedCaller> {
  if (PUBLIC.test(request.url?.split('?', 1)[0] ?? '')) {
    auditAllowed(request, undefined);
    return { user: undefined, client };
  }
  const { user, token } = credentialsOf(request, isUpgrade);
  auditOf(request)?.authenticated(user);
  const impersonate = impersonatedUser(request);
  const ended = new AbortController();
  let identity = user;
  let flow: Flow | undefined;
  if (!identity || impersonate || !isAdministrator(identity)) {
    const { path, query } = splitUrl(request);
    const check = {
      user,
      token,
      impersonate,
      attributes: requestAttributes(request.method ?? 'GET', path, query),
    };
    const reply: UserInfo & { flow?: Flow } = await auditedCheck(request, check, (sent) =>
      checkAccess(client, { ...sent, wantsFlow: true }),
    );
    ({ flow, ...identity } = reply);
    // As in Kubernetes, an open request continues after its service account token expires.
    const recheck =
      user || token?.startsWith(ISSUED_TOKEN_PREFIX)
        ? check
        : { user: identity, attributes: check.attributes };
    void untilRevoked(client.clock, () => checkAccess(client, recheck), ended.signal).then(
      (error) => error && abortRequest(request),
    );
  } else {
    auditAllowed(request, identity);
    if (identity.username === ADMINISTRATOR.username) return { user: identity, client };
  }
  const callerClient = clientOf({ ...client.raw.requester, cluster: client.cluster, onBehalfOf: identity });
  const release = () => {
    ended.abort(ABORTED);
    void callerClient.close();
  };
  return { user: identity, client: Object.assign(callerClient, { kinds: client.kinds }), flow, release };
}

/** The other requests of an HTTP/2 connection continue. */
function abortRequest(request: IncomingMessage): void {
  const stream = http2StreamOf(request);
  if (stream) stream.destroy(new Error('the permission was revoked'));
  else request.socket.destroy();
}
