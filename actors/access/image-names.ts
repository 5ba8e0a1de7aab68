// The RBAC rule for the names of imported images. All namespaces of a node share those names, so a user needs the rule
// in some namespace, and also in each one whose workloads name the image.
import { NATS_GROUP } from '../../schemas/access/nats-grant.ts';
import { isAdministrator, type UserInfo } from '../../schemas/access/user.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { parseImageName } from '../../schemas/pod/image-name.ts';
import type { View } from '../runtime/index.ts';
import { grantFor } from './authorizer.ts';
import { missingLines } from './escalation.ts';

export const IMPORT_RULE = { verb: 'import', group: NATS_GROUP, resource: 'images' };
/** The repositories of the pause images that nodes use by default. Every pod runs one. */
const RESERVED = ['localhost/troupe', 'registry.k8s.io/pause'];

/** `localhost/shop/api:v1` → `localhost`, `localhost/shop` and `localhost/shop/api`. */
function repositoriesAbove(image: string): string[] {
  const name = parseImageName(image);
  const parts = 'problem' in name ? [] : name.repository.split('/');
  return parts.map((_, at) => parts.slice(0, at + 1).join('/'));
}

/** Whether the user has the rule for this image in the namespace. */
export function hasImageRule(view: View, user: UserInfo, image: string, namespace: string): boolean {
  const allows = (name: string) => grantFor(view, user, { ...IMPORT_RULE, namespace, name });
  return isAdministrator(user) || repositoriesAbove(image).some(allows);
}

/** Returns a test for the names that are the user's. */
export function imageNamesOf(view: View, user: UserInfo): (image: string) => boolean {
  if (isAdministrator(user)) return () => true;
  const namespaces = ['', ...[...view.all('namespaces')].map(({ record }) => record.object.metadata.name)];
  const known = new Map<string | undefined, boolean>();
  return (image) => {
    const repositories = repositoriesAbove(image);
    if (repositories.some((one) => RESERVED.includes(one))) return false;
    const own = repositories.at(-1);
    const isOwn = known.get(own) ?? namespaces.some((one) => hasImageRule(view, user, image, one));
    known.set(own, isOwn);
    return isOwn;
  };
}

/** `namespacesUsing` returns those whose workloads name an image. Errors: `FORBIDDEN`. */
export function checkImageNames(
  view: View,
  user: UserInfo,
  images: readonly string[],
  namespacesUsing: (image: string) => Iterable<string>,
): void {
  if (isAdministrator(user)) return;
  const isOwn = imageNamesOf(view, user);
  for (const image of images) {
    const refusal = (reason: string) =>
      new TroupeError('FORBIDDEN', `image "${image}" is forbidden: ${reason}`, {
        details: { name: image, group: NATS_GROUP, kind: IMPORT_RULE.resource },
      });
    const repositories = repositoriesAbove(image);
    if (repositories.some((one) => RESERVED.includes(one)))
      throw refusal('only an administrator may import or remove a pause image');
    const [rule] = missingLines([{ ...IMPORT_RULE, name: repositories.at(-1) }]);
    const lacks = `user ${JSON.stringify(user.username)} lacks the rule ${rule}`;
    if (!isOwn(image)) throw refusal(lacks);
    for (const namespace of namespacesUsing(image))
      if (!hasImageRule(view, user, image, namespace))
        throw refusal(`a workload in the namespace "${namespace}" names it, and ${lacks} there`);
  }
}
