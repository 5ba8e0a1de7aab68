// Authorizes a node's token requests: it may only request the ServiceAccount tokens that its own pods' volumes need.
import { keyOf } from '../../../messaging/identity.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { claimNameOf } from '../../../schemas/pod/volume-claims.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import type { NodeApiRequest } from '../../resources/index.ts';
import type { View } from '../../runtime/index.ts';
import { PROVISIONAL_VOLUME, serviceAccountNameOf } from '../service-account/automount.ts';
import { tokenSpecOf } from '../service-account/token-request.ts';
import { forbidden, noRelationship, verbForbidden } from './errors.ts';

/** `checkFresh` lets the view catch up before a request is refused. */
export async function checkToken(
  node: string,
  request: NodeApiRequest,
  view: View,
  checkFresh: (isTrue: () => boolean) => Promise<boolean>,
): Promise<void> {
  await checkFresh(() => !tokenRefusal(node, request, view));
  const refusal = tokenRefusal(node, request, view);
  if (refusal) throw refusal;
}

function tokenRefusal(node: string, request: NodeApiRequest, view: View): Error | undefined {
  if (request.verb !== 'token') return verbForbidden(node, request.verb, request);
  const { boundObjectRef: bound, audiences = [] } = tokenSpecOf(request.body);
  if (bound?.kind !== 'Pod' || !bound.name || !bound.uid) {
    return forbidden(request, 'a node can only request tokens that are bound to a pod by name and UID');
  }
  const key = keyOf({ plural: 'pods', namespace: request.namespace, name: bound.name });
  const pod = view.get(key)?.record.object;
  const { metadata, spec } = pod ?? {};
  if (metadata?.uid !== bound.uid || spec?.nodeName !== node || serviceAccountNameOf(spec) !== request.name) {
    return forbidden(request, noRelationship(node));
  }
  const account = view.get(keyOf(request))?.record.object;
  if (!account) return notFound(request);
  const isProjected = (spec.volumes ?? [])
    .filter(({ name }) => name !== PROVISIONAL_VOLUME || account.automountServiceAccountToken !== false)
    .flatMap(({ projected }) => projected?.sources ?? [])
    .some(({ serviceAccountToken: token }) => token && (token.audience ?? '') === (audiences[0] ?? ''));
  const isRequested = isProjected || driverAudiences(pod!, view).includes(audiences[0] ?? '');
  if (isRequested && audiences.length <= 1) return undefined;
  return forbidden(request, `pod "${bound.name}" does not mount a token for this audience`);
}

/** The audiences in the `tokenRequests` of the CSIDrivers of the pod's volumes. */
function driverAudiences(pod: Pod, view: View): string[] {
  const read = <Plural extends string>(plural: Plural, name: string | undefined, namespace = '') =>
    name ? view.get<Plural>(keyOf({ plural, namespace, name }))?.record.object : undefined;
  return (pod.spec?.volumes ?? []).flatMap((volume) => {
    const claim = read('persistentvolumeclaims', claimNameOf(pod, volume), pod.metadata.namespace);
    const csi = volume.csi ?? read('persistentvolumes', claim?.spec?.volumeName)?.spec?.csi;
    return read('csidrivers', csi?.driver)?.spec?.tokenRequests?.map(({ audience }) => audience) ?? [];
  });
}
