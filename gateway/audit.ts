// Audits the requests of the HTTPS API. The code that serves a request reports to its audit through `auditOf`, which is
// undefined when there is no audit log.
import ipaddr from 'ipaddr.js';
import type { AuditLog } from '../actors/access/audit/log.ts';
import type { AccessDecision, AuditedRequest, RequestAudit } from '../actors/access/audit/request-audit.ts';
import type { AccessCheck } from '../messaging/access.ts';
import type { Attributes } from '../schemas/access/attributes.ts';
import { ANONYMOUS, UNAUTHENTICATED, type UserInfo } from '../schemas/access/user.ts';
import { TroupeError } from '../schemas/errors.ts';
import { isLongRunning } from './attributes.ts';
import { lineOf } from './request-line.ts';
import type { JsonResponse } from './responses.ts';
import type { IncomingMessage, ServerResponse } from './server.ts';

const MAX_FORWARDED_ADDRESSES = 16;
/** The client closed the connection before there was a response. */
const CLIENT_CLOSED_REQUEST = 499;

const audits = new WeakMap<IncomingMessage, RequestAudit>();

export function auditOf(request: IncomingMessage): RequestAudit | undefined {
  return audits.get(request);
}

/**
 * Runs `serve`, which must not reject. The last event waits for it, so that it has the outcome even if the client has
 * disconnected.
 */
export function audited(
  log: AuditLog | undefined,
  request: IncomingMessage,
  response: ServerResponse,
  serve: () => Promise<void>,
): Promise<void> {
  if (!log?.isEnabled) return serve();
  const audit = log.begin(describeRequest(request));
  audits.set(request, audit);
  response.setHeader('Audit-Id', audit.id);
  // Logs, proxies and upgrades write their own headers.
  const writeHead = response.writeHead.bind(response) as (...args: unknown[]) => ServerResponse;
  response.writeHead = (code: number, ...rest: unknown[]) => {
    audit.responded(code);
    return writeHead(code, ...rest);
  };
  return serve().finally(() => audit.complete(CLIENT_CLOSED_REQUEST));
}

/** Records a JSON response. Others are recorded when their headers are written. */
export function auditResponse(request: IncomingMessage, result: JsonResponse): void {
  const { status = 200, value, json } = result;
  auditOf(request)?.responded(status, {
    bytes: json?.reduce((sum, { length }) => sum + length, 0),
    read: () => (json ? JSON.parse(String(Buffer.concat(json))) : value),
  });
}

/** Records a request that needs no decision by a host. Without a user, it is for a public path. */
export function auditAllowed(request: IncomingMessage, user: UserInfo | undefined): void {
  auditOf(request)?.authorized({
    user: user ?? { username: ANONYMOUS, groups: [UNAUTHENTICATED] },
    decision: 'allow',
  });
}

/** Sends `check`, and records the host's decision. The client sees nothing of that decision. */
export async function auditedCheck(
  request: IncomingMessage,
  check: AccessCheck,
  send: (check: AccessCheck) => Promise<UserInfo>,
): Promise<UserInfo> {
  const audit = auditOf(request);
  if (!audit) return send(check);
  try {
    const reply: UserInfo & { access?: AccessDecision } = await send({ ...check, wantsDecision: true });
    const { access, ...user } = reply;
    audit.authorized(access ?? { user, decision: 'allow' });
    return user;
  } catch (error) {
    if (!(error instanceof TroupeError)) throw error;
    const { access, ...details } = error.details;
    audit.authorized((access as AccessDecision | undefined) ?? { user: check.user });
    throw new TroupeError(error.code, error.message, { details, cause: error.cause });
  }
}

function describeRequest(request: IncomingMessage): AuditedRequest {
  const { method = 'GET', url = '/', headers, socket } = request;
  const path = url.split('?', 1)[0]!;
  let attributes: Attributes;
  try {
    attributes = lineOf(request).attributes;
  } catch {
    attributes = { verb: method.toLowerCase(), path };
  }
  const forwarded = [
    ...String(headers['x-forwarded-for'] ?? '').split(','),
    String(headers['x-real-ip'] ?? ''),
  ]
    .map((text) => text.trim())
    .filter((text) => /^[\da-f.:]{1,45}$/i.test(text) && ipaddr.isValid(text))
    .slice(0, MAX_FORWARDED_ADDRESSES);
  const peer = socket.remoteAddress?.replace(/^::ffff:(?=\d+\.)/, '') ?? '';
  return {
    auditID: headers['audit-id'] as string | undefined,
    uri: url,
    attributes,
    apiVersion: path.split('/')[path.startsWith('/apis/') ? 3 : 2],
    isLongRunning: isLongRunning(attributes),
    // Only the last address is not the client's own claim.
    sourceIPs: [...new Set(forwarded.filter((address) => address !== peer)), peer],
    userAgent: headers['user-agent'],
  };
}
