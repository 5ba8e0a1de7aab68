// Reads the `Impersonate-*` headers, which `kubectl --as` sends.
import type { UserInfo } from '../schemas/access/user.ts';
import { TroupeError } from '../schemas/errors.ts';
import { unescapeUrl } from './attributes.ts';
import type { IncomingMessage } from './server.ts';

const EXTRA = 'impersonate-extra-';

/** The user that the client wants to act as, if any. Errors: `BAD_REQUEST`. */
export function impersonatedUser(request: IncomingMessage): UserInfo | undefined {
  const names = Object.keys(request.headers).filter((name) => name.startsWith('impersonate-'));
  if (names.length === 0) return undefined;
  // Clients send UTF-8, which Node reads as Latin-1.
  const values = (name: string) =>
    (request.headersDistinct[name] ?? []).map((value) => Buffer.from(value, 'latin1').toString());
  const [username] = values('impersonate-user');
  if (!username) throw new TroupeError('BAD_REQUEST', 'requested impersonation without impersonating a user');
  const extra = names
    .filter((name) => name.startsWith(EXTRA))
    .map((name) => [unescapeUrl(name.slice(EXTRA.length)), values(name)]);
  return {
    username,
    uid: values('impersonate-uid')[0],
    groups: values('impersonate-group'),
    extra: extra.length > 0 ? Object.fromEntries(extra) : undefined,
  };
}
