// Authorizes a request of a limited NATS credential, and builds the request that is forwarded to the NATS API.

import { USER_SENDER } from '../../messaging/access.ts';
import { HEADER } from '../../messaging/envelope.ts';
import type { Message } from '../../messaging/ports.ts';
import { parseApi } from '../../messaging/subjects.ts';
import { userHeader } from '../../messaging/user-header.ts';
import { parseUserSubject } from '../../messaging/user-subjects.ts';
import type { Attributes } from '../../schemas/access/attributes.ts';
import { isAdministrator } from '../../schemas/access/user.ts';
import { DISCOVERY } from '../../schemas/discovery.ts';
import { IMAGES_VERB } from '../../schemas/protocols/images.ts';
import { tenantOf } from '../flow-control/flow-control.ts';
import {
  apiOptionsOf,
  type Host,
  READ_VERBS,
  servedKind,
  unknownKind,
  withPacedJsonBody,
} from '../resources/index.ts';
import { authorize, waitForCurrentView } from './authorizer.ts';
import { ensureDefaultRoles } from './bootstrap.ts';
import { activeCredential, requestScopeOf, userOf } from './credentials.ts';
import { classify } from './flow-control.ts';
import { IMPORT_RULE } from './image-names.ts';
import { permissionsFor } from './nats-verbs.ts';
import { checkMayNameCaller } from './service-grant.ts';

/** The user's other headers are dropped. */
const PASSED_HEADERS = [
  HEADER.options,
  HEADER.session,
  HEADER.generatedId,
  HEADER.public,
  HEADER.credentials,
  HEADER.timeout,
  HEADER.commandTimeout,
  HEADER.dial,
  HEADER.objectUid,
  HEADER.window,
  HEADER.traceparent,
  HEADER.prefer,
];

const MAX_OPTIONS_YAML_BYTES = 4_096;

const isPermissionInBody = (verb: string): boolean => READ_VERBS.has(verb) || verb === 'scale';

/** Errors: `UNAUTHORIZED`, `FORBIDDEN`, `BAD_REQUEST`, `UNSUPPORTED`. */
export async function authorizedRequest(
  host: Host,
  given: Message,
): Promise<Pick<Message, 'subject' | 'data' | 'headers'>> {
  const { credential, subject } = parseUserSubject(given.subject);
  const found = await activeCredential(host, credential);
  const user = userOf(found);
  await ensureDefaultRoles(host);
  if (subject === undefined) {
    await authorize(host, user, { verb: 'get', path: '/version' });
    return { subject: `$SRV.INFO.troupe-${host.cluster}`, data: new Uint8Array(), headers: {} };
  }
  const address = parseApi(subject);
  const { verb, plural } = address;
  // Parsing is costly, so a body is read before authorization only if the permission depends on it.
  const json = isPermissionInBody(verb)
    ? withPacedJsonBody(host.world, host, given, { tenant: tenantOf(user), maxBytes: MAX_OPTIONS_YAML_BYTES })
    : given;
  const message = 'then' in json ? await json : json;
  const headers: Record<string, string> = { [HEADER.user]: userHeader(user), [HEADER.from]: USER_SENDER };
  let attributes: Attributes = { verb, path: '/apis' };
  if (plural === DISCOVERY && verb === 'get') await authorize(host, user, attributes);
  // The host that serves this request authorizes the names in it.
  else if (verb === IMAGES_VERB) attributes = { ...IMPORT_RULE, verb: plural };
  else {
    if (!servedKind(host.registry, plural)) await waitForCurrentView(host);
    const kind = servedKind(host.registry, plural);
    if (!kind) throw unknownKind(plural);
    const permissions = permissionsFor(kind, address, apiOptionsOf(verb, message), message.data);
    for (const permission of permissions) await authorize(host, user, permission);
    attributes = permissions[0]!;
    if (HEADER.caller in message.headers) {
      if (!isAdministrator(user)) checkMayNameCaller(found.service, kind.plural, address.namespace);
      headers[HEADER.caller] = message.headers[HEADER.caller]!;
    }
    // URI-encoded, because a name in a field selector is arbitrary user input.
    if (verb === 'watch')
      headers[HEADER.recheck] = encodeURIComponent(JSON.stringify({ credential, attributes }));
  }
  headers[HEADER.flow] = encodeURIComponent(JSON.stringify(classify(host.view, user, attributes)));
  for (const name of PASSED_HEADERS) if (message.headers[name]) headers[name] = message.headers[name];
  // A duplicate request ID returns the stored object, so a user must not be able to reuse another user's ID.
  if (message.headers[HEADER.id])
    headers[HEADER.id] = `${requestScopeOf(found)}/${message.headers[HEADER.id]}`;
  return { subject: host.subjects.api(verb, address), data: message.data, headers };
}
