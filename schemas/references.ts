// The object references and label selectors that several kinds share.
import type * as t from 'io-ts';
import { meta } from './meta.ts';
import { flag, quantity, text } from './scalars.ts';
import { list, map, struct } from './shape.ts';

/** Marks references and selectors as atomic, because merging the fields of two would refer to something else. */
export const ATOMIC_MAP = { mapType: 'atomic' } as const;

export const localObjectReference = meta(
  struct('LocalObjectReference', {}, { name: meta(text, 'Name of an object in the same namespace.') }),
  ATOMIC_MAP,
);

export const secretReference = meta(
  struct(
    'SecretReference',
    {},
    { name: meta(text, 'Name of the Secret.'), namespace: meta(text, 'Its namespace.') },
  ),
  ATOMIC_MAP,
);

export const objectReference = meta(
  struct(
    'ObjectReference',
    {},
    {
      apiVersion: meta(text, 'Group and version of the object.'),
      fieldPath: meta(text, 'A part of the object, as spec.containers{name}.'),
      kind: meta(text, 'Kind of the object.'),
      name: meta(text, 'Name of the object.'),
      namespace: meta(text, 'Its namespace, if it has one.'),
      resourceVersion: meta(text, 'The version of the object that is meant.'),
      uid: meta(text, 'Distinguishes the object from others that have had its name.'),
    },
  ),
  ATOMIC_MAP,
);

export const typedLocalObjectReference = meta(
  struct(
    'TypedLocalObjectReference',
    { kind: meta(text, 'Kind of the object.'), name: meta(text, 'Name of an object in the same namespace.') },
    { apiGroup: meta(text, 'API group of the object; absent for the core group.') },
  ),
  ATOMIC_MAP,
);

export const typedObjectReference = struct(
  'TypedObjectReference',
  { kind: meta(text, 'Kind of the object.'), name: meta(text, 'Name of the object.') },
  {
    apiGroup: meta(text, 'API group of the object; absent for the core group.'),
    namespace: meta(text, 'Its namespace, if that is another one.'),
  },
);

export const labelSelectorRequirement = struct(
  'LabelSelectorRequirement',
  {
    key: meta(text, 'The label.'),
    operator: meta(text, 'In, NotIn, Exists or DoesNotExist.'),
  },
  { values: meta(list(text), { description: 'For In and NotIn.', listType: 'atomic' }) },
);

export const labelSelector = meta(
  struct(
    'LabelSelector',
    {},
    {
      matchLabels: meta(map(text), 'Labels that must be present with these values.'),
      matchExpressions: meta(list(labelSelectorRequirement), {
        description: 'Requirements that must all hold.',
        listType: 'atomic',
      }),
    },
  ),
  {
    description: 'Selects objects by their labels. An empty selector selects all, an absent one none.',
    ...ATOMIC_MAP,
  },
);

export type LabelSelector = t.TypeOf<typeof labelSelector>;

export const quantities = map(quantity);

export const optionalKey = {
  name: meta(text, 'Name of the object.'),
  optional: meta(flag, 'True when the object or key may be missing.'),
};
