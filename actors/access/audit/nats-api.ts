// Audits the requests of the NATS API. The host that serves a request records it. A limited user's request that is
// refused never gets that far, so the host that refuses it records it. A gateway records its own requests.
import { GATEWAY_SENDER, USER_SENDER } from '../../../messaging/access.ts';
import { asTroupeError, decode, HEADER, statusOf } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import type { ActorInspection } from '../../../messaging/inspection.ts';
import type { Headers, Message } from '../../../messaging/ports.ts';
import { parseApi } from '../../../messaging/subjects.ts';
import { userOf as userInHeader } from '../../../messaging/user-header.ts';
import { parseUserSubject } from '../../../messaging/user-subjects.ts';
import { ADMINISTRATOR, AUTHENTICATED } from '../../../schemas/access/user.ts';
import type { ObservedRequest, RequestObserverHost } from '../../resources/index.ts';
import { credentialFromRecord, credentialKey, isCredentialId, userOf } from '../credentials.ts';
import { allowReason } from './decision.ts';
import { auditLogOf } from './log.ts';
import { describeNatsRequest, jsonBodyOf, type NatsRequest, orUndefined } from './nats-request.ts';
import type { AccessDecision, RequestAudit } from './request-audit.ts';

/** A watch that has neither failed nor sent an event after this long has started. */
const QUIET_WATCH_MS = 1_000;

/** Undefined if the request is not recorded here. */
export function auditNatsRequest(host: RequestObserverHost, message: Message): ObservedRequest | undefined {
  const log = auditLogOf(host.world);
  if (!log) return undefined;
  const { subject, data, headers, reply } = message;
  // A node chooses its own headers, so only its subject counts.
  const isNode = subject.startsWith(`${host.subjects.root}.from.`);
  if (!isNode && headers[HEADER.from] === GATEWAY_SENDER) return undefined;
  const request = describeNatsRequest(host.registry, message, subject, true);
  const audit = log.begin(request);
  const access = isNode ? nodeAccess(subject) : trustedAccess(host, headers, request);
  audit.authorized(access);
  if (!audit.isRecorded) return undefined;
  let hasResponded = false;
  const record = (body: Uint8Array = new Uint8Array(), replyHeaders: Headers = {}) => {
    if (hasResponded) return;
    hasResponded = true;
    quietWatch?.cancel();
    const code = Number(
      replyHeaders[HEADER.serviceErrorCode] ??
        (replyHeaders[HEADER.result] === 'created' ? 201 : request.successCode),
    );
    if (isNode) audit.authorized({ ...access, decision: code === 403 ? 'forbid' : 'allow' });
    const needsBody = audit.recordsRequestBody || code >= 300 || !request.attributes.name;
    if (request.hasObjectBody && needsBody && data.length > 0) {
      const given = code === 429 ? undefined : jsonBodyOf(message);
      if (given === undefined) audit.unreadBody();
      else audit.requestBody(given);
    }
    recordResponse(audit, request, code, body, replyHeaders);
  };
  const quietWatch =
    request.attributes.verb === 'watch' ? host.world.clock.after(QUIET_WATCH_MS, record) : undefined;
  const respond: Message['respond'] = (body, replyHeaders) => {
    message.respond(body, replyHeaders);
    record(body, replyHeaders);
  };
  // The host sends no response to a stream that it has forwarded to a node, or to a write without a reply subject.
  const end = () => {
    record();
    audit.complete(request.successCode);
  };
  return { message: { subject, data, headers, reply, respond }, end };
}

function recordResponse(
  audit: RequestAudit,
  request: NatsRequest,
  code: number,
  body: Uint8Array,
  headers: Headers,
): void {
  const data = request.isLongRunning ? Buffer.from(headers[HEADER.end] ?? '') : body;
  if (data.length === 0 || (request.isLongRunning && code < 300)) audit.responded(code);
  else
    audit.responded(code, { bytes: data.length, read: () => orUndefined(() => withoutCalls(decode(data))) });
}

/** The inputs and results in an inspection are never stored. */
function withoutCalls(body: unknown): unknown {
  const inspection = body as ActorInspection | undefined;
  if (inspection?.kind !== 'Inspection' || !inspection.owner?.calls) return body;
  return { ...inspection, owner: { ...inspection.owner, calls: undefined } };
}

function nodeAccess(subject: string): AccessDecision {
  const node = orUndefined(() => parseApi(subject).node) ?? subject.split('.')[3];
  return { user: { username: `system:node:${node}`, groups: ['system:nodes', AUTHENTICATED] } };
}

/** NATS does not tell a subscriber who published, so every unrestricted credential is the administrator. */
function trustedAccess(
  { view }: RequestObserverHost,
  headers: Headers,
  { attributes }: NatsRequest,
): AccessDecision {
  const user = orUndefined(() => userInHeader(headers));
  if (!user || headers[HEADER.from] !== USER_SENDER)
    return { user: ADMINISTRATOR, impersonatedUser: user, decision: 'allow' };
  return { user, decision: 'allow', reason: allowReason(view, user, attributes) };
}

/** Records a limited user's request that is not forwarded. */
export function auditRefusal(host: RequestObserverHost, message: Message, cause: unknown): void {
  const log = auditLogOf(host.world);
  if (!log) return;
  const { credential, subject = '' } = parseUserSubject(message.subject);
  const audit = log.begin(describeNatsRequest(host.registry, message, subject, false));
  // NATS has authenticated the credential, so the event names its user even if it was revoked since.
  const stored = isCredentialId(credential) ? host.view.get(keyOf(credentialKey(credential))) : undefined;
  const error = asTroupeError(cause);
  const user = stored && userOf(credentialFromRecord(stored.record));
  audit.authorized({ user, decision: error.code === 'FORBIDDEN' ? 'forbid' : undefined });
  const status = statusOf(error);
  audit.responded(status.code!, { read: () => status });
  audit.complete(status.code!);
}
