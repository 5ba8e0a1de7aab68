// The table of API resources from which all discovery documents are built: the cluster's kinds, their subresources, and
// the reviews, metrics and component statuses, which have no stored objects.

import { sha256 } from '../../messaging/system/digest.ts';
import { REVIEWS } from '../../schemas/access/reviews.ts';
import { byPriority } from '../../schemas/custom/custom-kind.ts';
import { groupOf, hasStatusSubresource, resourceOf, versionOf } from '../../schemas/kind.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { METRICS_VERSION } from '../../schemas/usage.ts';
import { COMPONENT_STATUSES } from '../component-statuses.ts';
import { hasDeleteCollection } from '../objects/target.ts';

/** As in Kubernetes' `APIResourceList`. */
export interface Resource {
  /** `pods`, or `pods/eviction` for a subresource. */
  readonly name: string;
  readonly singularName: string;
  readonly namespaced: boolean;
  readonly kind: string;
  /** The group of the kind, if it differs from the group of the resource. */
  readonly group?: string;
  readonly version?: string;
  readonly verbs: readonly string[];
  readonly shortNames?: readonly string[];
  readonly categories?: readonly string[];
  readonly storageVersionHash?: string;
}

const ALL_VERBS = ['create', 'delete', 'deletecollection', 'get', 'list', 'patch', 'update', 'watch'];

type Subresource = Pick<Resource, 'kind' | 'group' | 'version' | 'verbs'>;

const SCALE: Subresource = {
  kind: 'Scale',
  group: 'autoscaling',
  version: 'v1',
  verbs: ['get', 'patch', 'update'],
};
const PROXY = ['create', 'delete', 'get', 'patch', 'update'];
const STREAM = ['create', 'get'];

/** The subresources other than `status` and `scale`, by resource. */
const SUBRESOURCES: Readonly<Record<string, Readonly<Record<string, Subresource>>>> = {
  // COMPAT(0.11.0): its discovery lists this route, although the kind has no status.
  volumesnapshotclasses: { status: { kind: 'VolumeSnapshotClass', verbs: ['get'] } },
  certificatesigningrequests: {
    approval: { kind: 'CertificateSigningRequest', verbs: ['get', 'patch', 'update'] },
  },
  namespaces: { finalize: { kind: 'Namespace', verbs: ['update'] } },
  serviceaccounts: {
    token: { kind: 'TokenRequest', group: 'authentication.k8s.io', version: 'v1', verbs: ['create'] },
  },
  pods: {
    attach: { kind: 'PodAttachOptions', verbs: STREAM },
    binding: { kind: 'Binding', verbs: ['create'] },
    ephemeralcontainers: { kind: 'Pod', verbs: ['get', 'patch', 'update'] },
    eviction: { kind: 'Eviction', group: 'policy', version: 'v1', verbs: ['create'] },
    exec: { kind: 'PodExecOptions', verbs: STREAM },
    log: { kind: 'Pod', verbs: ['get'] },
    resize: { kind: 'Pod', verbs: ['get', 'patch', 'update'] },
    portforward: { kind: 'PodPortForwardOptions', verbs: STREAM },
    proxy: { kind: 'PodProxyOptions', verbs: PROXY },
  },
  services: { proxy: { kind: 'ServiceProxyOptions', verbs: PROXY } },
};

const BINDINGS: Resource = {
  name: 'bindings',
  singularName: 'binding',
  namespaced: true,
  kind: 'Binding',
  verbs: ['create'],
};

const reviews = (groupVersion: string): [string, Resource[]] => [
  groupVersion,
  REVIEWS.filter(({ apiVersion }) => apiVersion === groupVersion).map(({ kind, resource, namespaced }) => {
    return { name: resource, singularName: kind.toLowerCase(), namespaced, kind, verbs: ['create'] };
  }),
];

const VIRTUAL_RESOURCES: readonly (readonly [string, readonly Resource[]])[] = [
  reviews('authentication.k8s.io/v1'),
  reviews('authorization.k8s.io/v1'),
  [
    METRICS_VERSION,
    [
      { name: 'nodes', singularName: '', namespaced: false, kind: 'NodeMetrics', verbs: ['get', 'list'] },
      { name: 'pods', singularName: '', namespaced: true, kind: 'PodMetrics', verbs: ['get', 'list'] },
    ],
  ],
];

/** Resources by group version, such as `v1` or `apps/v1`, in order of preference. */
export type Resources = ReadonlyMap<string, readonly Resource[]>;

export function resourcesFor(kinds: readonly Kind[]): Resources {
  const found = new Map<string, readonly Resource[]>();
  for (const kind of kinds)
    found.set(kind.apiVersion, [...(found.get(kind.apiVersion) ?? []), ...resourcesOf(kind)]);
  found.set('v1', [...(found.get('v1') ?? []), COMPONENT_STATUSES]);
  const all = [...new Map([...found, ...VIRTUAL_RESOURCES])].map(([apiVersion, resources]) => ({
    apiVersion,
    resources,
  }));
  const groups = all.map(groupOf);
  all.sort(
    (a, b) =>
      groups.indexOf(groupOf(a)) - groups.indexOf(groupOf(b)) || byPriority(versionOf(a), versionOf(b)),
  );
  return new Map(all.map(({ apiVersion, resources }) => [apiVersion, resources]));
}

function resourcesOf(served: Kind): Resource[] {
  const { plural, singular, namespaced, kind, shortNames, categories, scale } = served;
  const storageVersion = served.resource ? served.storageVersion : served.apiVersion;
  const mainResource: Resource = {
    name: resourceOf(served),
    singularName: singular,
    namespaced,
    kind,
    verbs: ALL_VERBS.filter((verb) => verb !== 'deletecollection' || hasDeleteCollection(served)),
    ...(shortNames.length > 0 && { shortNames }),
    ...(categories.length > 0 && { categories }),
    ...(storageVersion && { storageVersionHash: storageVersionHash(storageVersion, kind) }),
  };
  const status: Subresource = {
    kind,
    verbs: ['get', 'patch', 'update'],
  };
  const hasStatus = hasStatusSubresource(served);
  const parts = { ...SUBRESOURCES[plural], ...(scale && { scale: SCALE }), ...(hasStatus && { status }) };
  const subresources = Object.entries(parts).map(([name, part]) => {
    return { name: `${mainResource.name}/${name}`, singularName: '', namespaced, ...part };
  });
  return [mainResource, ...subresources, ...(plural === 'pods' ? [BINDINGS] : [])];
}

/** The same value as in Kubernetes: a digest of the group, version and kind in which objects are stored. */
function storageVersionHash(apiVersion: string, kind: string): string {
  const name = `${apiVersion.includes('/') ? '' : '/'}${apiVersion}/${kind}`;
  return Buffer.from(sha256(name), 'hex').toString('base64', 0, 8);
}
