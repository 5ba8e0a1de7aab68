// What those who are known may ask: administrators everything, all others only who they are and what they may.
import { TroupeError } from '../schemas/errors.ts';
import type { Identity } from './identity.ts';

/** The group of administrators, by its name in Kubernetes. */
export const ADMINISTRATORS = 'system:masters';

/** Whether a gateway lives tells nothing of the cluster: probes and load balancers ask without a certificate. */
const OPEN = /^\/(healthz|livez|readyz)\/?$/;
const OF_ONESELF = /^\/apis\/(authorization|authentication)\.k8s\.io\/[^/]+\/selfsubject[a-z]+$/;

export function isAdministrator({ groups }: Identity): boolean {
  return groups.includes(ADMINISTRATORS);
}

/** Errors: `UNAUTHORIZED` for somebody unknown, `FORBIDDEN`. */
export function checkPermission(who: Identity | undefined, method: string, path: string): void {
  if (OPEN.test(path)) return;
  if (!who) throw new TroupeError('UNAUTHORIZED', 'Unauthorized');
  if (isAdministrator(who) || OF_ONESELF.test(path)) return;
  const asked = `User "${who.name}" cannot ${method.toLowerCase()} path "${path}"`;
  throw new TroupeError('FORBIDDEN', `forbidden: ${asked}: only the group ${ADMINISTRATORS} is allowed`);
}
