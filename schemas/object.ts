// The types and codecs that all Kubernetes objects share: the object itself and its metadata. Nothing here depends on a
// particular kind.
import { meta, metaOf } from './meta.ts';
import { anyText, anything, flag, int64, text, time } from './scalars.ts';
import { list, map, type Shape, struct } from './shape.ts';

/** The annotation in which `apply` stores the last manifest. kubectl uses the same one. */
export const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration';

export interface OwnerReference {
  apiVersion: string;
  kind: string;
  name: string;
  uid: string;
  controller?: boolean;
  blockOwnerDeletion?: boolean;
}

/** Kubernetes' `metav1.ObjectMeta`. Times are RFC 3339. */
export interface ObjectMeta {
  name: string;
  generateName?: string;
  namespace?: string;
  uid?: string;
  labels?: Record<string, string>;
  annotations?: Record<string, string>;
  resourceVersion?: string;
  generation?: number;
  creationTimestamp?: string;
  deletionTimestamp?: string;
  deletionGracePeriodSeconds?: number;
  finalizers?: string[];
  ownerReferences?: OwnerReference[];
  selfLink?: string;
  managedFields?: Record<string, unknown>[];
}

/** An object of any kind. Unknown fields are preserved. */
export interface KubeObject<Spec = Record<string, unknown>, St = Record<string, unknown>> {
  apiVersion: string;
  kind: string;
  metadata: ObjectMeta;
  spec?: Spec;
  status?: St;
  [key: string]: unknown;
}

/** An object whose kind is known only at run time. The compiler does not check its spec and status. */
// biome-ignore lint/suspicious/noExplicitAny: public types give this to programs that read fields without a cast.
export type UntypedObject = KubeObject<any, any>;

export const ownerReference: Shape<OwnerReference> = meta(
  struct(
    'OwnerReference',
    {
      apiVersion: meta(text, 'API version of the owner.'),
      kind: meta(text, 'Kind of the owner.'),
      name: meta(text, 'Name of the owner.'),
      uid: meta(text, 'UID of the owner.'),
    },
    {
      controller: meta(flag, 'True for the one owner that controls this object.'),
      blockOwnerDeletion: meta(flag, 'If true, blocks foreground deletion of the owner.'),
    },
  ),
  {
    description: 'An owner of this object. The object is deleted once all its owners are.',
    mapType: 'atomic',
  },
);

const managedFields = struct(
  'ManagedFieldsEntry',
  {},
  {
    apiVersion: text,
    fieldsType: text,
    fieldsV1: map(anything),
    manager: text,
    operation: text,
    subresource: text,
    time,
  },
);

const optionalMeta = {
  generateName: meta(text, 'Prefix for a generated unique name, used when name is not set.'),
  namespace: meta(text, 'Namespace of the object; empty for kinds that have none.'),
  uid: meta(text, 'Set by the cluster: distinguishes objects that had the same name at different times.'),
  labels: meta(map(text), 'Key-value pairs for selecting objects.'),
  annotations: meta(map(text), 'Free-form metadata for tools; not selectable.'),
  resourceVersion: meta(text, 'Set by the cluster: the revision of the store at the last change.'),
  generation: meta(int64, 'Set by the cluster: counts the changes of the spec.'),
  creationTimestamp: meta(
    time,
    'CreationTimestamp is a timestamp that the cluster sets when it creates the object.',
  ),
  deletionTimestamp: meta(time, 'Set by the cluster: when the object will be deleted.'),
  deletionGracePeriodSeconds: meta(int64, 'Set by the cluster: seconds allowed for graceful termination.'),
  finalizers: meta(list(text), {
    description: 'Finalizers that must complete before the object is deleted.',
    listType: 'set',
  }),
  ownerReferences: meta(list(ownerReference), {
    description: 'The owners of this object.',
    listType: 'map',
    mergeKey: 'uid',
  }),
  selfLink: meta(text, 'Not used any more.'),
  managedFields: meta(list(managedFields), { description: 'The manager of each field.', listType: 'atomic' }),
};

export const objectMeta: Shape<ObjectMeta> = meta(
  struct(
    'ObjectMeta',
    { name: meta(anyText, 'Name, unique among the objects of this kind in the namespace.') },
    optionalMeta,
  ),
  'Metadata common to all objects.',
) as Shape<ObjectMeta>;

/** The metadata of a template, in which the name is optional. */
export const templateMeta = struct(
  'ObjectMeta',
  {},
  { name: meta(text, 'Used only in the claim templates of a StatefulSet.'), ...optionalMeta },
);

/** A codec for a kind: the four fields of every object, with this spec and status. */
export function objectOf<S, St>(kind: string, apiVersion: string, spec: Shape<S>, status?: Shape<St>) {
  return struct(
    kind,
    {
      apiVersion: meta(text, `Always ${apiVersion}.`),
      kind: meta(text, `Always ${kind}.`),
      metadata: objectMeta,
      spec: meta(spec, metaOf(spec).description ?? 'The desired state.'),
    },
    status === undefined ? {} : { status: meta(status, metaOf(status).description ?? 'The observed state.') },
  ) as Shape<KubeObject<S, St>>;
}
