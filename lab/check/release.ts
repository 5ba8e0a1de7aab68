// Derives the two sides of an upgrade, and what a cluster has before the release is installed or upgraded.
import { isPlainObject } from '../../schemas/json.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { asCreated } from '../engine/helm-apply.ts';
import { isDeletedAt, isHook, isInstalled } from '../engine/hooks.ts';
import { labelOf } from '../engine/objects.ts';
import { type Application, applicationOf, podSpecOf } from './application.ts';
import { fieldsOf, valueAt } from './patch.ts';

const VERSION_LABELS = ['helm.sh/chart', 'chart', 'app.kubernetes.io/version'];

/** `1.2.3` becomes `1.2.4`. */
export const nextVersion = (version: string): string =>
  version.replace(
    /(\d+\.\d+\.)(\d+)|(\d+)(?!.*\d)/,
    (_, start = '', patch, last) => `${start}${Number(patch ?? last) + 1}`,
  );

/**
 * What the next version of plain or rendered manifests changes: the labels that hold a version, and the image of a Job
 * that runs the same image as a server. A Job whose name ends in a version or a hash gets another name instead.
 */
export function inNextVersion(objects: readonly KubeObject[]): KubeObject[] {
  const imagesOf = (object: KubeObject): unknown[] =>
    [...fieldsOf(podSpecOf(object))].flatMap(([field, value]) => (field === 'image' ? [value] : []));
  const served = objects
    .filter(({ kind }) => kind === 'Deployment' || kind === 'StatefulSet')
    .flatMap(imagesOf);
  const next = (value: unknown, parent: string, isJob: boolean): unknown => {
    if (Array.isArray(value)) return value.map((one) => next(one, parent, isJob));
    if (!isPlainObject(value)) return value;
    const isVersion = (field: string, child: string): boolean =>
      /^(labels|matchLabels|selector)$/.test(parent)
        ? VERSION_LABELS.includes(field)
        : isJob &&
          field === 'image' &&
          served.includes(child) &&
          /:[^/@]+$/.test(child) &&
          !child.includes('@');
    return Object.fromEntries(
      Object.entries(value).map(([field, child]) => [
        field,
        typeof child === 'string' && isVersion(field, child) ? nextVersion(child) : next(child, field, isJob),
      ]),
    );
  };
  return objects.map((object) => {
    const isJob = object.kind === 'Job';
    const isVersioned = isJob && /\d[a-z0-9]*$/.test(object.metadata.name);
    return isVersioned || object.kind === 'CustomResourceDefinition'
      ? object
      : (next(object, '', isJob) as KubeObject);
  });
}

/** The values of a Secret or ConfigMap by key. */
export function valuesOf(object: KubeObject | undefined): Record<string, string> {
  const entries = (field: string) =>
    Object.entries((object?.[field as 'data'] ?? {}) as Record<string, unknown>);
  const decode = (value: unknown): string =>
    object!.kind === 'Secret' ? Buffer.from(String(value), 'base64').toString('latin1') : String(value);
  return Object.fromEntries([
    ...entries('data').map(([key, value]) => [key, decode(value)]),
    ...[...entries('stringData'), ...entries('binaryData')].map(([key, value]) => [key, String(value)]),
  ]);
}

/** The keys of Secrets and ConfigMaps that both sides have with different values, as `Secret default/db password`. */
export function changedKeys(before: readonly KubeObject[], after: readonly KubeObject[]): string[] {
  return after
    .filter(({ kind }) => kind === 'Secret' || kind === 'ConfigMap')
    .flatMap((object) => {
      const old = counterpart(before, object);
      const [was, is] = [valuesOf(old), valuesOf(object)];
      const keys = old ? Object.keys({ ...was, ...is }) : [];
      return keys.filter((key) => was[key] !== is[key]).map((key) => `${labelOf(object)} ${key}`);
    });
}

export const counterpart = (objects: readonly KubeObject[], object: KubeObject): KubeObject | undefined =>
  objects.find((one) => one.metadata.name === object.metadata.name && labelOf(one) === labelOf(object));

/** The path of the first field below `path` in which two objects differ. */
export function firstDifference(left: unknown, right: unknown, path: string): string | undefined {
  const [one, other] = [valueAt(left, path), valueAt(right, path)];
  if (typeof one !== 'object' || typeof other !== 'object' || !one || !other)
    return (one ?? undefined) === (other ?? undefined) ? undefined : path;
  const step = (key: string): string => (/^[a-z]\w*$/i.test(key) ? `${path}.${key}` : `${path}[${key}]`);
  return Object.keys({ ...one, ...other }).reduce<string | undefined>(
    (found, key) => found ?? firstDifference(left, right, step(key)),
    undefined,
  );
}

export const expires = ({ kind, spec }: KubeObject): boolean =>
  kind === 'Job' && typeof spec?.ttlSecondsAfterFinished === 'number';

/** What a release leaves in the cluster some time after it was installed. */
export function survivorsOf(objects: readonly KubeObject[]): KubeObject[] {
  return objects
    .filter(
      (object) =>
        isInstalled(object) && !(isHook(object) && isDeletedAt(object, 'hook-succeeded')) && !expires(object),
    )
    .map(asCreated);
}

export const isDefinition = ({ kind }: KubeObject): boolean => kind === 'CustomResourceDefinition';

/** What the cluster has without the release: the stubs, the objects that patches added, and the definitions. */
export function surroundingsOf({ objects, release }: Application): KubeObject[] {
  return objects.filter((object) => isDefinition(object) || !counterpart(release!.installed, object));
}

/** Of several objects with one label, the last counts. */
export const uniqueOf = (objects: readonly KubeObject[]): KubeObject[] => [
  ...new Map(objects.map((object) => [labelOf(object), object])).values(),
];

export const sideOf = (objects: readonly KubeObject[]): Application =>
  applicationOf(uniqueOf(objects.filter(isInstalled)));
