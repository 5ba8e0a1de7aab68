// The Namespace actor. A namespace is Active until it is deleted. It then deletes all of its objects and is removed
// last.

import * as t from 'io-ts';
import { idOfKey } from '../../messaging/identity.ts';
import { type Namespace, namespaceKind } from '../../schemas/namespace.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { serviceKind } from '../../schemas/service/kind.ts';
import { DEFAULTS_WATCHES, missingDefaults } from '../access/service-account/namespace-defaults.ts';
import { POD_SECURITY } from '../admission/pod-security/admission.ts';
import {
  type ActorDefinition,
  type Admission,
  createObject,
  defineKind,
  forbidden,
  outdated,
  type Write,
  type WriteSubresource,
} from '../resources/index.ts';
import type { View } from '../runtime/index.ts';
import { NamespaceContent } from './namespace-conditions.ts';
import { drain } from './namespace-drain.ts';
import { namespaceMachine } from './namespace-machine.ts';

/** Namespaces that every cluster has. */
export const INITIAL_NAMESPACES = ['default', 'kube-system', 'kube-public', 'kube-node-lease'];
/** Namespaces that cannot be deleted. */
const PROTECTED_NAMESPACES: readonly string[] = ['default', 'kube-system', 'kube-public'];

export const NamespaceEmpty = t.type({ type: t.literal('namespace.empty') }, 'NamespaceEmpty');

/** The only way to change `spec.finalizers`. */
const finalize: WriteSubresource<Namespace> = {
  update: (namespace, { spec }) => ({ ...namespace, spec: { finalizers: spec?.finalizers ?? undefined } }),
};

const protectNamespaces: Admission = {
  operations: ['DELETE'],
  validate({ id }) {
    if (PROTECTED_NAMESPACES.includes(id.name)) throw forbidden(id, 'this namespace may not be deleted');
  },
};

/** Each namespace recreates its missing default objects. The namespace of `apiService` also recreates that Service. */
export function namespaceActor(apiService: KubeObject): ActorDefinition {
  const creation = createObject(serviceKind, apiService);
  const id = idOfKey(creation.key);
  const missing = ({ metadata: { name, deletionTimestamp } }: KubeObject, view: View): Write[] => {
    if (deletionTimestamp) return [];
    return [
      ...missingDefaults(name, view),
      ...(name === id.namespace && !view.get(creation.key) ? [creation] : []),
    ];
  };
  return defineKind({
    schema: namespaceKind,
    machine: namespaceMachine,
    events: t.union([NamespaceEmpty, NamespaceContent]),
    subresources: { finalize },
    watches: [
      ...DEFAULTS_WATCHES,
      { kind: serviceKind, references: ({ metadata }) => (metadata.name === id.namespace ? [id] : []) },
    ],
    needsReconcile: ({ record }, view) => missing(record.object, view).length > 0,
    observe: ({ context, view }) => outdated(missing(context.object, view)),
    effects: { drain },
    admission: [protectNamespaces, ...POD_SECURITY],
    status: ({ value, context: { conditions } }) => ({
      phase: value === 'present' ? 'Active' : 'Terminating',
      ...(conditions && { conditions }),
    }),
  });
}
