// Determines the user of a request: from its bearer token, and from the user that it impersonates.
import { ISSUED_TOKEN_PREFIX } from '../../messaging/access.ts';
import type { Attributes } from '../../schemas/access/attributes.ts';
import {
  ANONYMOUS,
  AUTHENTICATED,
  serviceAccountOf,
  serviceAccountUser,
  UNAUTHENTICATED,
  type UserInfo,
} from '../../schemas/access/user.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { VerbHost } from '../resources/index.ts';
import { authorize, type PolicyHost } from './authorizer.ts';
import { userOfToken } from './credentials.ts';
import { ISSUER, verifyServiceAccountToken } from './service-account/tokens.ts';

/** `audiences` defaults to the API's own. Errors: `UNAUTHORIZED`. */
export async function authenticate(
  host: VerbHost,
  token: string,
  audiences?: readonly string[],
): Promise<{ user: UserInfo; audiences: string[] }> {
  if (!token.startsWith(ISSUED_TOKEN_PREFIX)) return verifyServiceAccountToken(token, audiences, host);
  const user = await userOfToken(host, token);
  if (!audiences?.length || audiences.includes(ISSUER)) return { user, audiences: [ISSUER] };
  throw new TroupeError('UNAUTHORIZED', `the token is valid only for the audience ${ISSUER}`);
}

/** Returns `wanted` with its implied groups. Errors: `FORBIDDEN` unless `user` may impersonate every part of it. */
export async function impersonate(host: PolicyHost, user: UserInfo, wanted: UserInfo): Promise<UserInfo> {
  const { username, uid, groups, extra = {} } = wanted;
  const account = serviceAccountOf(username);
  const group = 'authentication.k8s.io';
  const parts: Omit<Attributes, 'verb'>[] = [
    account ? { resource: 'serviceaccounts', ...account } : { resource: 'users', name: username },
    ...groups.map((name) => ({ resource: 'groups', name })),
    ...(uid ? [{ group, resource: 'uids', name: uid }] : []),
    ...Object.entries(extra).flatMap(([subresource, values]) =>
      values.map((name) => ({ group, resource: 'userextras', subresource, name })),
    ),
  ];
  for (const part of parts) await authorize(host, user, { verb: 'impersonate', ...part });
  const own =
    account && groups.length === 0 ? serviceAccountUser(account.namespace, account.name).groups : groups;
  const implied = username === ANONYMOUS || own.includes(UNAUTHENTICATED) ? UNAUTHENTICATED : AUTHENTICATED;
  return { ...wanted, groups: [...new Set([...own, implied])] };
}
