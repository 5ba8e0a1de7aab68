// Finds the pods and workloads that name an image, and the revisions to which they can roll back, in a host's view.
import { TEMPLATES } from '../../actors/admission/pod-security/admission.ts';
import { fullImageName } from '../../actors/pod/scheduling/images.ts';
import { ViewIndex } from '../../actors/resources/index.ts';
import type { View, ViewEntry } from '../../actors/runtime/index.ts';
import { compareRevisions, parseRevision } from '../../actors/workload/deployment/revision.ts';
import { orElse } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { allContainersOf } from '../../schemas/pod/containers.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { REVISION } from '../../schemas/workload/well-known-keys.ts';

const LACKS_IMAGE = ['ErrImagePull', 'ImagePullBackOff', 'ErrImageNeverPull', 'RegistryUnavailable'];

const INDEXES = new Map(
  Object.entries(TEMPLATES).map(([plural, templateOf]) => [
    plural,
    new ViewIndex(plural, ({ record: { object } }) => imagesIn(templateOf(object as never)?.spec)),
  ]),
);

/** The data of a ControllerRevision can be anything. */
const REVISIONS = new ViewIndex('controllerrevisions', ({ record: { object } }) =>
  orElse([], () => imagesIn((object.data as { spec: { template: Pod } }).spec.template.spec)),
);

const BY_OWNER = ['replicasets', 'controllerrevisions'].map(
  (plural) => new ViewIndex(plural, ({ record }) => ownersOf(record.object)),
);

function imagesIn(spec: Parameters<typeof allContainersOf>[0]): string[] {
  return allContainersOf(spec).map(({ image = '' }) => fullImageName(image));
}

function ownersOf({ metadata }: KubeObject): string[] {
  return (metadata.ownerReferences ?? []).map(({ uid }) => `${metadata.namespace}/${uid}`);
}

/** A ReplicaSet that its Deployment keeps only for `rollout undo`. */
function isPastRevision({ kind, metadata, spec, status }: KubeObject): boolean {
  const isEmpty = [spec, status].every((part) => !(part as { replicas?: number } | undefined)?.replicas);
  return (
    kind === 'ReplicaSet' && isEmpty && !!metadata.ownerReferences?.some((one) => one.kind === 'Deployment')
  );
}

function objectsIn(
  index: { get(view: View, term: string): ReadonlyMap<string, ViewEntry> },
  view: View,
  term: string,
): KubeObject[] {
  return [...index.get(view, term).values()].map(({ record }) => record.object);
}

function objectsNaming(view: View, image: string) {
  const all = [...INDEXES.values()].flatMap((index) => objectsIn(index, view, image));
  return {
    current: all.filter((object) => !isPastRevision(object)),
    revisions: [...all.filter(isPastRevision), ...objectsIn(REVISIONS, view, image)],
  };
}

/** How many revisions a workload must go back to run the image: 0 if one names it, and infinite if none can. */
export function rollbacksTo(view: View, image: string): number {
  const { current, revisions } = objectsNaming(view, image);
  if (current.length > 0) return 0;
  const numberOf = ({ revision, metadata }: KubeObject) =>
    parseRevision(String(revision ?? metadata.annotations?.[REVISION]));
  const laterThan = (own: KubeObject) =>
    ownersOf(own)
      .flatMap((owner) => BY_OWNER.flatMap((index) => objectsIn(index, view, owner)))
      .filter((other) => compareRevisions(numberOf(other), numberOf(own)) > 0).length;
  return revisions.reduce((least, one) => Math.min(least, Math.max(1, laterThan(one))), Infinity);
}

/** Leaves out an object whose owner names the image too. */
export function workloadsNaming(view: View, image: string): KubeObject[] {
  const all = objectsNaming(view, image).current;
  const uids = new Map(all.map(({ metadata }) => [metadata.uid, metadata.namespace]));
  return all.filter(
    ({ metadata: { namespace, uid, ownerReferences = [] } }) =>
      !ownerReferences.some((owner) => owner.uid !== uid && uids.get(owner.uid) === namespace),
  );
}

/** Includes those that can roll back to the image. */
export function namespacesNaming(view: View, image: string): Set<string> {
  const { current, revisions } = objectsNaming(view, image);
  return new Set([...current, ...revisions].map(({ metadata }) => metadata.namespace ?? ''));
}

/** The pods of a node that name the image, and have not ended. */
export function podsNaming(view: View, image: string, node: string): Pod[] {
  return (objectsIn(INDEXES.get('pods')!, view, image) as Pod[]).filter(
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
