// The `Troupe-User` header: the user on whose behalf a trusted sender writes. Hosts read it only on subjects that
// require unrestricted credentials.
import { ADMINISTRATOR, type UserInfo } from '../schemas/access/user.ts';
import { TroupeError } from '../schemas/errors.ts';
import { HEADER } from './envelope.ts';
import type { Headers } from './ports.ts';

export function userHeader(user: UserInfo): string {
  return asciiJson(user);
}

/** JSON in ASCII, because NATS clients disagree on the encoding of headers. */
export function asciiJson(value: unknown): string {
  return JSON.stringify(value).replace(
    /[^ -~]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** Errors: `BAD_REQUEST`. */
export function userOf(headers: Headers): UserInfo | undefined {
  const text = headers[HEADER.user];
  if (text === undefined) return undefined;
  try {
    const user = JSON.parse(text) as UserInfo;
    if ([user.username, ...user.groups.values()].every((name) => typeof name === 'string')) return user;
  } catch {
    // Reported below.
  }
  throw new TroupeError('BAD_REQUEST', `header ${HEADER.user} must be JSON with "username" and "groups"`);
}

export type { UserInfo };

/** The user who sent this API request. Undefined for controllers and nodes. */
export function usernameOf({ user, from }: { user?: UserInfo; from?: string }): string | undefined {
  return user?.username ?? (from === 'api' ? ADMINISTRATOR.username : undefined);
}
