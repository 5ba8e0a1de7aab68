// Explains an access check to the audit log of a gateway, which knows neither the user of a token nor the bindings.
import type { AccessCheck } from '../../../messaging/access.ts';
import { asTroupeError } from '../../../messaging/envelope.ts';
import type { Attributes } from '../../../schemas/access/attributes.ts';
import { isAdministrator, type UserInfo } from '../../../schemas/access/user.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { View } from '../../runtime/index.ts';
import { impersonate } from '../authentication.ts';
import { authorize, grantFor, type PolicyHost } from '../authorizer.ts';
import type { AccessDecision } from './request-audit.ts';

/**
 * Authorizes the request of an authenticated user, and returns the effective user. With `wantsDecision`, the result or
 * the details of the error have the field `access`. Errors: `FORBIDDEN`.
 */
export async function decideAccess(
  host: PolicyHost,
  user: UserInfo,
  { impersonate: wanted, attributes, wantsDecision }: AccessCheck,
): Promise<UserInfo & { access?: AccessDecision }> {
  let impersonatedUser: UserInfo | undefined;
  try {
    impersonatedUser = wanted && (await impersonate(host, user, wanted));
    const effective = impersonatedUser ?? user;
    if (attributes) await authorize(host, effective, attributes);
    if (!wantsDecision || !attributes) return effective;
    const reason = allowReason(host.view, effective, attributes);
    return { ...effective, access: { user, impersonatedUser, decision: 'allow', reason } };
  } catch (cause) {
    if (!wantsDecision) throw cause;
    const { code, message, details } = asTroupeError(cause);
    const access = { user, impersonatedUser, decision: code === 'FORBIDDEN' ? 'forbid' : undefined };
    throw new TroupeError(code, message, { details: { ...details, access }, cause });
  }
}

export function allowReason(view: View, user: UserInfo, attributes: Attributes): string | undefined {
  const grant = isAdministrator(user) ? undefined : grantFor(view, user, attributes);
  return grant && `RBAC: allowed by ${grant.source}`;
}
