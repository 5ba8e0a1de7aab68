// Finds the pods and workloads that name an image, in a host's view.
import { TEMPLATES } from '../../actors/admission/pod-security/admission.ts';
import { fullImageName } from '../../actors/pod/scheduling/images.ts';
import { ViewIndex } from '../../actors/resources/index.ts';
import type { View } from '../../actors/runtime/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { allContainersOf } from '../../schemas/pod/containers.ts';
import type { Pod } from '../../schemas/pod/kind.ts';

const LACKS_IMAGE = ['ErrImagePull', 'ImagePullBackOff', 'ErrImageNeverPull', 'RegistryUnavailable'];

const INDEXES = new Map(
  Object.entries(TEMPLATES).map(([plural, templateOf]) => [
    plural,
    new ViewIndex(plural, ({ record: { object } }) =>
      isPastRevision(object)
        ? []
        : allContainersOf(templateOf(object as never)?.spec).map(({ image = '' }) => fullImageName(image)),
    ),
  ]),
);

/** A ReplicaSet that its Deployment keeps only for `rollout undo`. */
function isPastRevision({ kind, metadata, spec, status }: KubeObject): boolean {
  const isEmpty = [spec, status].every((part) => !(part as { replicas?: number } | undefined)?.replicas);
  return (
    kind === 'ReplicaSet' && isEmpty && !!metadata.ownerReferences?.some((one) => one.kind === 'Deployment')
  );
}

function objectsNaming(view: View, plural: string, image: string): KubeObject[] {
  return [...INDEXES.get(plural)!.get(view, image).values()].map(({ record }) => record.object);
}

/** Leaves out an object whose owner names the image too. */
export function workloadsNaming(view: View, image: string): KubeObject[] {
  const all = [...INDEXES.keys()].flatMap((plural) => objectsNaming(view, plural, image));
  const uids = new Map(all.map(({ metadata }) => [metadata.uid, metadata.namespace]));
  return all.filter(
    ({ metadata: { namespace, uid, ownerReferences = [] } }) =>
      !ownerReferences.some((owner) => owner.uid !== uid && uids.get(owner.uid) === namespace),
  );
}

export function namespacesNaming(view: View, image: string): Set<string> {
  const all = [...INDEXES.keys()].flatMap((plural) => objectsNaming(view, plural, image));
  return new Set(all.map(({ metadata }) => metadata.namespace ?? ''));
}

/** The pods of a node that name the image, and have not ended. */
export function podsNaming(view: View, image: string, node: string): Pod[] {
  return (objectsNaming(view, 'pods', image) as Pod[]).filter(
    ({ spec, status }) =>
      spec?.nodeName === node && status?.phase !== 'Succeeded' && status?.phase !== 'Failed',
  );
}

/** The full names of the images that the pod's node has failed to get. */
export function awaitedImages({ status = {} }: Pod): string[] {
  const { initContainerStatuses = [], containerStatuses = [], ephemeralContainerStatuses = [] } = status;
  return [...initContainerStatuses, ...containerStatuses, ...ephemeralContainerStatuses]
    .filter(({ state }) => LACKS_IMAGE.includes(state?.waiting?.reason ?? ''))
    .map(({ image = '' }) => fullImageName(image));
}
