// Warns of an object that names a class which k3s installs and this cluster lacks. As in Kubernetes, it is stored, and
// waits for the class.
import { quote } from '../../schemas/findings.ts';
import { nameHint } from '../../schemas/k3s-hints.ts';
import type { Kinds } from '../../schemas/kind-types.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { AdmissionHost, AdmissionPlugin } from '../resources/index.ts';

type ClaimSpec = Kinds['persistentvolumeclaims']['spec'];

interface Reference {
  readonly type: 'StorageClass' | 'IngressClass';
  readonly field: string;
  readonly name: string | undefined;
}

export const k3sClasses: AdmissionPlugin<KubeObject> = {
  name: 'K3sClasses',
  kinds: ['persistentvolumeclaims', 'statefulsets', 'ingresses', 'storageclasses'],
  async validate({ object, oldObject, warn }, host) {
    if (object.kind === 'StorageClass' && !oldObject) {
      const { provisioner } = object as Kinds['storageclasses'];
      const hint = nameHint('provisioner', provisioner);
      if (hint) warn(`provisioner: ${quote(provisioner)} is not built in${hint}`);
    }
    for (const reference of referencesOf(object)) {
      const { type, field, name } = reference;
      const hint = nameHint(type, name);
      if (!hint || (oldObject && referencesOf(oldObject).some((old) => old.name === name))) continue;
      if (await isInstalled(reference, host)) continue;
      warn(`${field}: the ${type} ${quote(name)} does not exist${hint}`);
    }
  },
};

function referencesOf(object: KubeObject): Reference[] {
  if (object.kind === 'Ingress') {
    const name = (object as Kinds['ingresses']).spec?.ingressClassName;
    return [{ type: 'IngressClass', field: 'spec.ingressClassName', name }];
  }
  if (object.kind !== 'StatefulSet') return ofClaim('spec', object.spec as ClaimSpec);
  const templates = (object as Kinds['statefulsets']).spec?.volumeClaimTemplates ?? [];
  return templates.flatMap(({ spec }, index) => ofClaim(`spec.volumeClaimTemplates[${index}].spec`, spec));
}

/** A claim that names its volume needs no class. */
function ofClaim(path: string, spec: ClaimSpec): Reference[] {
  if (!spec || spec.volumeName) return [];
  return [{ type: 'StorageClass', field: `${path}.storageClassName`, name: spec.storageClassName }];
}

/** Volumes that were created by hand can have a class that is only a name. */
async function isInstalled({ type, name }: Reference, { view, bucket }: AdmissionHost): Promise<boolean> {
  // The class is often created just before the object.
  await view.reach(await bucket.lastRevision());
  const classes = [...view.all(type === 'IngressClass' ? 'ingressclasses' : 'storageclasses')];
  if (classes.some(({ record }) => record.object.metadata.name === name)) return true;
  const volumes = type === 'StorageClass' ? [...view.all('persistentvolumes')] : [];
  return volumes.some(({ record }) => record.object.spec?.storageClassName === name);
}
