// Pure functions that build the discovery documents of groups, versions and resources, in the format that the client
// requests. Newer clients read two aggregated documents and cache them for hours. Older clients request each version.
import { groupBy } from '../../schemas/group-by.ts';
import { VERSION } from '../../schemas/version.ts';
import type { JsonResponse } from '../responses.ts';
import type { Resource, Resources } from './resources.ts';

/** The Kubernetes version that this API follows. Clients compare it with their own. */
export const KUBERNETES = { major: '1', minor: '34' };

export function versionDocument(): object {
  return {
    ...KUBERNETES,
    gitVersion: `v${KUBERNETES.major}.${KUBERNETES.minor}.0+troupe-${VERSION}`,
    gitCommit: '',
    gitTreeState: 'clean',
    buildDate: '1970-01-01T00:00:00Z',
    goVersion: '',
    compiler: 'node',
    platform: `${process.platform}/${process.arch === 'x64' ? 'amd64' : process.arch}`,
  };
}

/** The response for `/api` or `/apis`. */
export function groupsResponse(served: Resources, isCore: boolean, accept: string | undefined): JsonResponse {
  const form = aggregatedVersion(accept);
  const listed = [...served.keys()].filter((groupVersion) => isCore === !groupVersion.includes('/'));
  if (form) {
    const items = groupsOf(listed).map(([name, versions]) => ({
      metadata: { name, creationTimestamp: null },
      versions: versions.map((groupVersion) => aggregated(served, groupVersion)),
    }));
    const value = {
      kind: 'APIGroupDiscoveryList',
      apiVersion: `apidiscovery.k8s.io/${form}`,
      metadata: {},
      items,
    };
    return { value, type: `application/json;g=apidiscovery.k8s.io;v=${form};as=APIGroupDiscoveryList` };
  }
  if (isCore) return { value: { kind: 'APIVersions', versions: listed, serverAddressByClientCIDRs: [] } };
  const groups = groupsOf(listed).map(([name]) => groupDocument(served, name));
  return { value: { kind: 'APIGroupList', apiVersion: 'v1', groups } };
}

/** The document for `/apis/<group>`; undefined for an unknown group. */
export function groupDocument(served: Resources, name: string): object | undefined {
  const versions = [...served.keys()]
    .filter((groupVersion) => groupVersion.startsWith(`${name}/`))

    .map((groupVersion) => ({ groupVersion, version: versionOf(groupVersion) }));
  if (versions.length === 0) return undefined;
  return { kind: 'APIGroup', apiVersion: 'v1', name, versions, preferredVersion: versions[0] };
}

/** The document for `/api/v1` or `/apis/<group>/<version>`; undefined for an unknown version. */
export function resourcesDocument(served: Resources, groupVersion: string): object | undefined {
  const resources = served.get(groupVersion);
  return resources && { kind: 'APIResourceList', apiVersion: 'v1', groupVersion, resources };
}

/** The client's preferred version of aggregated discovery, if it accepts one. */
export function aggregatedVersion(accept = ''): string | undefined {
  const mediaType = accept.split(',').find((type) => type.includes('as=APIGroupDiscoveryList'));
  return mediaType && /;\s*v=(v2|v2beta1)\b/.exec(mediaType)?.[1];
}

function groupsOf(groupVersions: readonly string[]): [string, string[]][] {
  return [...groupBy(groupVersions, groupOf)];
}

function aggregated(served: Resources, groupVersion: string) {
  const all = served.get(groupVersion)!;
  const resources = all.filter(({ name }) => !name.includes('/'));
  return {
    version: versionOf(groupVersion),
    freshness: 'Current',
    resources: resources.map((resource) => {
      const { name, singularName, namespaced, verbs, shortNames, categories } = resource;
      const parts = all.filter((part) => part.name.startsWith(`${name}/`));
      return {
        resource: name,
        responseKind: responseKind(resource, groupVersion),
        scope: namespaced ? 'Namespaced' : 'Cluster',
        singularResource: singularName,
        verbs,
        shortNames,
        categories,
        subresources: parts.map((part) => ({
          subresource: part.name.slice(name.length + 1),
          responseKind: responseKind(part, groupVersion),
          verbs: part.verbs,
        })),
      };
    }),
  };
}

function responseKind({ kind, group, version }: Resource, groupVersion: string) {
  return { group: group ?? groupOf(groupVersion), version: version ?? versionOf(groupVersion), kind };
}

function groupOf(groupVersion: string): string {
  return groupVersion.includes('/') ? groupVersion.slice(0, groupVersion.indexOf('/')) : '';
}

function versionOf(groupVersion: string): string {
  return groupVersion.slice(groupVersion.indexOf('/') + 1);
}
