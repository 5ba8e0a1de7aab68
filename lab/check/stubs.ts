// Adds what a real cluster has and the manifests do not: StorageClasses, CustomResourceDefinitions, and what their
// own workloads create.
import { kindHint, nameHint } from '../../schemas/k3s-hints.ts';
import { groupOf } from '../../schemas/kind.ts';
import { BUILT_IN } from '../../schemas/kinds.ts';
import { labelErrors, subdomainErrors } from '../../schemas/names.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { FALLBACK_CLASS } from '../../schemas/volume/default-class.ts';
import { networkDiskClass } from '../sim/network-disks.ts';
import { createdStubs, isMisspelling, type Stub } from './created-stubs.ts';
import { fieldsOf, valueAt } from './patch.ts';

export const ANY_SCHEMA = {
  openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true },
};
const BUILT_IN_GROUPS = new Set(BUILT_IN.all.map(groupOf));

/** The objects have not been validated yet, so any field may have any type. */
export function stubsFor(objects: readonly KubeObject[]): Stub[] {
  return [...classStubs(objects), ...definitionStubs(objects), ...createdStubs(objects)];
}

function classStubs(objects: readonly KubeObject[]): Stub[] {
  const ofKind = (kind: string): KubeObject[] => objects.filter((object) => object.kind === kind);
  const classesIn = (holders: readonly KubeObject[]): unknown[] =>
    holders.flatMap(({ spec }) =>
      [...fieldsOf(spec)].flatMap(([field, value]) => (field === 'storageClassName' ? [value] : [])),
    );
  const used = new Set(classesIn(objects.filter((object) => BUILT_IN.of(object))));
  const defined = ofKind('StorageClass').map(({ metadata }) => metadata.name);
  const known = [FALLBACK_CLASS.metadata.name, ...defined, ...classesIn(ofKind('PersistentVolume'))];
  const unused = defined.filter((name) => !used.has(name));
  return [...used]
    .filter((name) => typeof name === 'string')
    .filter((name) => subdomainErrors(name).length === 0 && !known.includes(name))
    .filter((name) => !unused.some((other) => isMisspelling(name, other)))
    .map((name) => ({
      object: networkDiskClass(name),
      assumption: `StorageClass ${name} exists and provisions zonal network disks${nameHint('StorageClass', name)}`,
    }));
}

/** An unknown kind or version in a built-in group is a mistake, and so is a version that a given definition lacks. */
function definitionStubs(objects: readonly KubeObject[]): Stub[] {
  const defined = objects
    .filter(({ kind }) => kind === 'CustomResourceDefinition')
    .map(({ spec }) => `${valueAt(spec, 'names.kind')}.${spec?.group}`);
  const missing = new Map<string, { group: string; kind: string; versions: Set<string> }>();
  for (const { apiVersion, kind } of objects) {
    const [group = '', version = '', extra] = apiVersion.split('/');
    const key = `${kind}.${group}`;
    const isValid = [version, kind.toLowerCase()].every((word) => labelErrors(word).length === 0);
    const isCustom =
      group.includes('.') && subdomainErrors(group).length === 0 && !BUILT_IN_GROUPS.has(group);
    if (!isValid || !isCustom || extra !== undefined || defined.includes(key)) continue;
    missing.set(key, {
      group,
      kind,
      versions: (missing.get(key)?.versions ?? new Set<string>()).add(version),
    });
  }
  return [...missing].map(([key, { group, kind, versions }]) => ({
    object: definitionOf(group, kind, [...versions]),
    assumption:
      `The CustomResourceDefinition of ${key} exists. Its objects are not validated or reconciled` +
      kindHint(`${group}/`, kind),
  }));
}

function definitionOf(group: string, kind: string, versions: readonly string[]): KubeObject {
  const plural = `${kind.toLowerCase()}s`;
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    // Groups under k8s.io require the annotation.
    metadata: { name: `${plural}.${group}`, annotations: { 'api-approved.kubernetes.io': 'unapproved' } },
    spec: {
      group,
      scope: 'Namespaced',
      names: { kind, plural },
      versions: versions.map((name, index) => ({
        name,
        served: true,
        storage: index === 0,
        schema: ANY_SCHEMA,
      })),
    },
  };
}
