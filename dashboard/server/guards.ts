// Checks the Host header, origin, method and token of requests to the dashboard's server.
import { timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { TroupeError } from '../../schemas/errors.ts';

/** Any port is accepted, so that an SSH tunnel works. A name that an attacker's DNS controls is not. */
const LOOPBACK_HOST = /^(127\.0\.0\.1|localhost|\[::1\])(:\d{1,5})?$/i;

export const SECURITY_HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cache-control': 'no-store',
} as const;

/** For every request. Errors: `FORBIDDEN`, `UNSUPPORTED`. */
export function checkRequest(
  { method, headers: { host = '', origin } }: IncomingMessage,
  allowed: string,
): void {
  if (!LOOPBACK_HOST.test(host))
    throw new TroupeError('FORBIDDEN', 'the Host header must be 127.0.0.1, localhost or [::1]');
  if (origin !== undefined && origin !== `http://${host}`)
    throw new TroupeError('FORBIDDEN', 'requests from other origins are not allowed');
  if (method !== allowed) throw new TroupeError('UNSUPPORTED', `only ${allowed} is allowed here`);
}

/**
 * Protects cluster data. The token is not a cookie, because browsers would send a cookie to every other server on this
 * computer. Errors: `UNAUTHORIZED`.
 */
export function checkToken({ headers }: IncomingMessage, token: string): void {
  const [given, expected] = [Buffer.from(headers.authorization ?? ''), Buffer.from(`Bearer ${token}`)];
  if (given.length === expected.length && timingSafeEqual(given, expected)) return;
  throw new TroupeError('UNAUTHORIZED', 'open the link that the dashboard printed when it started', {
    details: { kind: 'token' },
  });
}
