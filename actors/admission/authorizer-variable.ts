// Connects the `authorizer` variable of policies and match conditions to the RBAC objects in the host's view.
import { isAdministrator } from '../../schemas/access/user.ts';
import type { Check } from '../../schemas/custom/cel/authorizer.ts';
import { grantFor, type PolicyHost } from '../access/authorizer.ts';
import type { ReviewAttributes } from './webhooks/review.ts';

export function authorizerFor({ view }: PolicyHost, review: ReviewAttributes): Check {
  const { userInfo, requestResource, requestSubResource, namespace, name } = review;
  const { group, resource } = requestResource;
  return {
    user: userInfo,
    target: { group, resource, subresource: requestSubResource, namespace, name },
    decide(user, attributes) {
      if (isAdministrator(user)) return { allowed: true, reason: '' };
      const grant = grantFor(view, user, attributes);
      return { allowed: grant !== undefined, reason: grant ? `RBAC: allowed by ${grant.source}` : '' };
    },
  };
}
