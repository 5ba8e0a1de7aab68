// The Ingress and IngressClass kinds. Troupe stores them, and an ingress controller acts on them.

import { type Ingress as IngressObject, ingressKind } from '../../schemas/service/ingress.ts';
import { ingressClassKind } from '../../schemas/service/ingress-class.ts';
import type { State } from '../machines/index.ts';
import { type ActorDefinition, type AdmissionPlugin, passiveActor } from '../resources/index.ts';

const IS_DEFAULT = 'ingressclass.kubernetes.io/is-default-class';
const LEGACY_CLASS = 'kubernetes.io/ingress.class';

/** Gives a new Ingress without a class the newest default class. */
const defaultClass: AdmissionPlugin<IngressObject> = {
  name: 'DefaultIngressClass',
  kinds: [ingressKind.plural],
  operations: ['CREATE'],
  async mutate({ object: { metadata, spec }, warn }, { view, bucket }) {
    if (!spec || spec.ingressClassName !== undefined) return;
    if (metadata.annotations?.[LEGACY_CLASS] !== undefined) {
      warn(`annotation "${LEGACY_CLASS}" is deprecated, please use 'spec.ingressClassName' instead`);
      return;
    }
    // A chart creates the class just before the Ingress.
    await view.reach(await bucket.lastRevision());
    const [newest] = [...view.all(ingressClassKind.plural)]
      .map(({ record }) => record.object.metadata)
      .filter(({ annotations }) => annotations?.[IS_DEFAULT] === 'true')
      .sort(
        (a, b) => b.creationTimestamp!.localeCompare(a.creationTimestamp!) || a.name.localeCompare(b.name),
      );
    if (newest) spec.ingressClassName = newest.name;
  },
};

export const Ingress: ActorDefinition = {
  ...passiveActor(ingressKind),
  status: ({ context }: State<{ object: IngressObject }>) => ({ loadBalancer: {}, ...context.object.status }),
};

export const IngressClass: ActorDefinition = { ...passiveActor(ingressClassKind), admission: [defaultClass] };
