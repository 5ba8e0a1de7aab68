// Authenticates and authorizes the gateway's clients. A host makes the decision in one round trip, which is skipped for
// an administrator's certificate.

import { type Client, derivedClient } from '../client/index.ts';
import {
  ACCESS_VERB,
  type AccessCheck,
  ISSUED_TOKEN_PREFIX,
  type ReviewRequest,
  recheckAccess,
} from '../messaging/access.ts';
import { ADMINISTRATOR, isAdministrator, type UserInfo } from '../schemas/access/user.ts';
import type { Flow } from '../schemas/flow-control/classifier.ts';
import { auditAllowed, auditedCheck, auditOf } from './audit.ts';
import { credentialsOf } from './identity.ts';
import { impersonatedUser } from './impersonation.ts';
import { lineOf } from './request-line.ts';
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
  const line = lineOf(request);
  if (PUBLIC.test(line.path)) {
    auditAllowed(request, undefined);
    return { user: undefined, client };
  }
  const { user, token } = credentialsOf(request, isUpgrade);
  auditOf(request)?.authenticated(user);
  const impersonate = impersonatedUser(request);
  if (user && !impersonate && isAdministrator(user)) {
    auditAllowed(request, user);
    const isDefault = user.username === ADMINISTRATOR.username;
    return { user, client: isDefault ? client : derivedClient(client, { onBehalfOf: user }) };
  }
  const { attributes } = line;
  const check = { user, token, impersonate, attributes, wantsFlow: true };
  const reply: UserInfo & { flow?: Flow } = await auditedCheck(request, check, (sent) =>
    checkAccess(client, sent),
  );
  const { flow, ...identity } = reply;
  // As in Kubernetes, an open request continues after its service account token expires.
  const recheck = user || token?.startsWith(ISSUED_TOKEN_PREFIX) ? check : { user: identity, attributes };
  const { cancel } = recheckAccess(
    client.clock,
    () => checkAccess(client, recheck),
    () => abortRequest(request),
  );
  return { user: identity, client: derivedClient(client, { onBehalfOf: identity }), flow, release: cancel };
}

/** The other requests of an HTTP/2 connection continue. */
function abortRequest(request: IncomingMessage): void {
  const stream = http2StreamOf(request);
  if (stream) stream.destroy(new Error('the permission was revoked'));
  else request.socket.destroy();
}
