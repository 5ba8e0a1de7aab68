// The service that sent a hosting request, as a host has authenticated it.
import type { UserInfo } from '../../../schemas/access/user.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { checkKind, type ServiceGrant } from '../../access/service-grant.ts';
import type { ActorDefinition, Host } from '../../resources/index.ts';

/** A service with a limited credential. Handlers get undefined in its place for an administrator. */
export interface Caller {
  readonly credential: string;
  readonly user: UserInfo;
  readonly grant: ServiceGrant;
}

/**
 * The definition of a kind that the caller may host. A grant that names an ordinary CustomResourceDefinition gives no
 * access to its records. Errors: `FORBIDDEN`.
 */
export async function hostedDefinition(
  { registry, view }: Host,
  caller: Caller | undefined,
  plural: string,
): Promise<ActorDefinition> {
  if (caller) checkKind(caller.grant, 'kinds', plural);
  if (!registry.get(plural)) await view.freshness.confirm();
  const definition = registry.get(plural);
  if (definition?.isHosted) return definition;
  throw new TroupeError('FORBIDDEN', `${plural} is not a kind from defineKind`);
}
