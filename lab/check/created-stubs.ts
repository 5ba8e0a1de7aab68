// Finds the Secrets, ConfigMaps, ServiceAccounts and claims that pods need and that something in the manifests would
// create: a hook, a controller or the operator of a custom resource. Any other stays missing, so that the check
// reports it.
import { groupOf } from '../../schemas/kind.ts';
import { subdomainErrors } from '../../schemas/names.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { hooksAt, isHook } from '../engine/hooks.ts';
import { labelOf } from '../engine/objects.ts';
import { podSpecOf } from './application.ts';
import { fieldsOf, listAt, valueAt, withField } from './patch.ts';
import { isAllowed } from './permissions.ts';
import { referencesIn } from './references.ts';

export interface Stub {
  readonly object: KubeObject;
  /** A sentence without its full stop. */
  readonly assumption: string;
  /** The workload or custom resource that is assumed to create it. */
  readonly creator?: KubeObject;
}

interface Producer {
  readonly creates: (object: KubeObject, secret: string) => boolean;
  /** Undefined if the manifest does not list the keys. */
  readonly keys?: (object: KubeObject) => unknown[] | undefined;
}

const CLAIM = { accessModes: ['ReadWriteMany'], resources: { requests: { storage: '1Gi' } } };

const namedBy = (path: string): Producer['creates'] => {
  return (object, secret) => (valueAt(object, path) ?? object.metadata.name) === secret;
};
const prefixed: Producer = { creates: ({ metadata }, secret) => secret.startsWith(`${metadata.name}-`) };

/** By `Kind.group`. */
const PRODUCERS: Readonly<Record<string, Producer>> = {
  'Certificate.cert-manager.io': { creates: namedBy('spec.secretName') },
  'ExternalSecret.external-secrets.io': {
    creates: namedBy('spec.target.name'),
    keys: ({ spec }) =>
      spec?.dataFrom || valueAt(spec, 'target.template')
        ? undefined
        : listAt(spec, 'data').map((entry) => valueAt(entry, 'secretKey')),
  },
  'SealedSecret.bitnami.com': {
    creates: namedBy('metadata.name'),
    keys: ({ spec }) =>
      ['encryptedData', 'template.data'].flatMap((path) => Object.keys(valueAt(spec, path) ?? {})),
  },
  'VaultStaticSecret.secrets.hashicorp.com': { creates: namedBy('spec.destination.name') },
  'SecretProviderClass.secrets-store.csi.x-k8s.io': {
    creates: ({ spec }, secret) =>
      listAt(spec, 'secretObjects').some((one) => valueAt(one, 'secretName') === secret),
  },
  'VaultDynamicSecret.secrets.hashicorp.com': { creates: namedBy('spec.destination.name') },
  'OnePasswordItem.onepassword.com': { creates: namedBy('metadata.name') },
  'KafkaUser.kafka.strimzi.io': { creates: namedBy('metadata.name') },
  'Cluster.postgresql.cnpg.io': prefixed,
  'Elasticsearch.elasticsearch.k8s.elastic.co': prefixed,
  'RabbitmqCluster.rabbitmq.com': prefixed,
};

const producerOf = (object: KubeObject): Producer | undefined =>
  PRODUCERS[`${object.kind}.${groupOf(object)}`];

export interface Need {
  readonly kind: string;
  readonly name: string;
  readonly key?: string;
  readonly path: string;
}

/** The objects without which the workload's pods cannot start. Paths are relative to the pod's spec. */
export function needsOf(workload: KubeObject): Need[] {
  const pod = podSpecOf(workload);
  const templates = listAt(workload, 'spec.volumeClaimTemplates').map((one) => valueAt(one, 'metadata.name'));
  const claims = listAt(pod, 'volumes').map((volume, index) => ({
    kind: 'PersistentVolumeClaim',
    name: !templates.includes(valueAt(volume, 'name')) && valueAt(volume, 'persistentVolumeClaim.claimName'),
    path: `.volumes[${index}]`,
  }));
  const account = {
    kind: 'ServiceAccount',
    name: valueAt(pod, 'serviceAccountName'),
    path: '.serviceAccountName',
  };
  return [...referencesIn(pod, ''), ...claims, ...(account.name === 'default' ? [] : [account])].filter(
    (one): one is Need => typeof one.name === 'string' && subdomainErrors(one.name).length === 0,
  );
}

export const keysOf = (object: KubeObject): string[] =>
  [object.data, object.stringData, object.binaryData].flatMap((values) => Object.keys(values ?? {}));

/** A stub replaces an object of the manifests if a workload adds keys to it. */
export function createdStubs(objects: readonly KubeObject[]): Stub[] {
  const needs = objects.flatMap((object) =>
    needsOf(object).map((need) => {
      const metadata = { name: need.name, namespace: object.metadata.namespace };
      return { key: need.key, wanted: { apiVersion: 'v1', kind: need.kind, metadata } };
    }),
  );
  return [...new Map(needs.map(({ wanted }) => [labelOf(wanted), wanted]))].flatMap(
    ([label, wanted]): Stub[] => {
      const given = objects.find((one) => labelOf(one) === label);
      const known = given ? keysOf(given) : [];
      const keys = needs
        .flatMap((one) => (labelOf(one.wanted) === label && typeof one.key === 'string' ? one.key : []))
        .filter((key) => !known.includes(key));
      const isTypo = keys.some((key) =>
        known.some((other) => isMisspelling(key.toLowerCase(), other.toLowerCase())),
      );
      if (given && (keys.length === 0 || isTypo)) return [];
      const creator = creatorOf(wanted, objects, given ? ['patch', 'update'] : ['create']);
      if (!creator) return [];
      const listed = producerOf(creator)?.keys?.(creator);
      const field = wanted.kind === 'Secret' ? 'stringData' : 'data';
      const empty = given ?? (wanted.kind === 'PersistentVolumeClaim' ? { ...wanted, spec: CLAIM } : wanted);
      const object = keys
        .filter((key) => listed?.includes(key) ?? true)
        .reduce<KubeObject>((filled, key) => withField(filled, `${field}[${key}]`, 'stub'), empty);
      return [
        { object, creator, assumption: `${labelOf(creator)} ${given ? 'adds keys to' : 'creates'} ${label}` },
      ];
    },
  );
}

/**
 * The custom resource for the object, or a workload that starts without it and may write it. The permission alone is
 * not enough if the name looks like a misspelling of one that exists, or that such a workload is given.
 */
export function creatorOf(
  wanted: KubeObject,
  objects: readonly KubeObject[],
  verbs = ['create'],
): KubeObject | undefined {
  const {
    kind,
    metadata: { name, namespace },
  } = wanted;
  const neighbors = objects.filter((one) => one.metadata.namespace === namespace);
  const producer = kind === 'Secret' && neighbors.find((one) => producerOf(one)?.creates(one, name));
  if (producer) return producer;
  const resource = { resource: `${kind.toLowerCase()}s`, namespace, name };
  const writers = objects.filter(
    (one) =>
      podSpecOf(one) &&
      !needsOf(one).some(
        (need) => need.kind === kind && need.name === name && (need.key || verbs[0] === 'create'),
      ) &&
      verbs.some((verb) => isAllowed(one, verb, resource, objects)),
  );
  // Of several, the one that runs first is assumed to do it.
  const rank = (one: KubeObject): number => (isHook(one) ? (hooksAt([one], 'pre', 'install')[0] ? 0 : 2) : 1);
  writers.sort((left, right) => rank(left) - rank(right));
  const named = writers.find((one) => wordsOf(one, objects).includes(name));
  const similar = [
    ...neighbors.flatMap((one) => (one.kind === kind ? one.metadata.name : [])),
    ...writers.flatMap((one) => wordsOf(one, objects)).filter((word) => word.length === name.length),
  ];
  return (
    named ?? (similar.some((other) => other !== name && isMisspelling(name, other)) ? undefined : writers[0])
  );
}

/** The words of a workload's command, environment and ConfigMaps. */
function wordsOf(workload: KubeObject, objects: readonly KubeObject[]): string[] {
  const pod = podSpecOf(workload);
  const configMaps = [...referencesIn(pod, '')].flatMap(({ kind, name: used }) =>
    objects.filter(
      (one) => kind === 'ConfigMap' && labelOf(one) === `${kind} ${workload.metadata.namespace}/${used}`,
    ),
  );
  const texts = [
    ...[...fieldsOf(pod)].flatMap(([field, value]) => (/^(command|args|value)$/.test(field) ? value : [])),
    ...configMaps.flatMap(({ data }) => Object.values(data ?? {})),
  ];
  return texts.flatMap((text) => (typeof text === 'string' ? text.split(/[^\w.-]+/) : []));
}

/** The names differ only in at most two adjacent characters. */
export function isMisspelling(name: string, other: string): boolean {
  const shared = (left: string[], right: string[]): number =>
    [...left, ''].findIndex((char, index) => char !== right[index]);
  const [left, right] = [[...name], [...other]];
  const same = shared(left, right) + shared(left.reverse(), right.reverse());
  return Math.max(name.length, other.length) - same <= 2;
}
