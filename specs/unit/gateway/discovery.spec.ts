// API discovery in the aggregated and legacy formats.

import { groupDocument, groupsResponse, resourcesDocument } from '../../../gateway/discovery/documents.ts';
import { resourcesFor } from '../../../gateway/discovery/resources.ts';
import { KINDS } from '../../../schemas/built-in-kinds.ts';

const RESOURCES = resourcesFor(KINDS);
const AGGREGATED = (version: string) =>
  `application/json;g=apidiscovery.k8s.io;v=${version};as=APIGroupDiscoveryList`;

test('serves the newest aggregated discovery version that the client accepts, with its content type', () => {
  const accept = `${AGGREGATED('v2')},${AGGREGATED('v2beta1')},application/json`;
  const { type, value } = groupsResponse(RESOURCES, false, accept) as { type: string; value: any };
  expect([type, value.apiVersion]).toEqual([AGGREGATED('v2'), 'apidiscovery.k8s.io/v2']);
  const apps = value.items.find((item: any) => item.metadata.name === 'apps');
  const deployments = apps.versions[0].resources.find(({ resource }: any) => resource === 'deployments');
  expect(deployments).toMatchObject({
    scope: 'Namespaced',
    singularResource: 'deployment',
    categories: ['all'],
    responseKind: { group: 'apps', version: 'v1', kind: 'Deployment' },
  });
  expect(deployments.subresources[0]).toEqual({
    subresource: 'scale',
    responseKind: { group: 'autoscaling', version: 'v1', kind: 'Scale' },
    verbs: ['get', 'patch', 'update'],
  });
  expect((groupsResponse(RESOURCES, true, `${AGGREGATED('v2beta1')},application/json`) as any).type).toBe(
    AGGREGATED('v2beta1'),
  );
});

test('serves legacy discovery to older clients, including pods/eviction for drain', () => {
  expect((groupsResponse(RESOURCES, true, 'application/json') as any).value).toMatchObject({
    kind: 'APIVersions',
    versions: ['v1'],
  });
  const { groups } = (groupsResponse(RESOURCES, false, undefined) as any).value;
  expect(groups.map(({ name }: any) => name)).toContain('metrics.k8s.io');
  const { resources } = resourcesDocument(RESOURCES, 'v1') as any;
  expect(resources).toContainEqual(
    expect.objectContaining({ name: 'pods/eviction', kind: 'Eviction', group: 'policy', version: 'v1' }),
  );
  expect(groupDocument(RESOURCES, 'apps')).toMatchObject({
    preferredVersion: { groupVersion: 'apps/v1', version: 'v1' },
  });
  expect([groupDocument(RESOURCES, 'nothing'), resourcesDocument(RESOURCES, 'apps/v9')]).toEqual([
    undefined,
    undefined,
  ]);
});

test('lists no resource twice', () => {
  for (const resources of RESOURCES.values()) {
    const names = resources.map(({ name }) => name);
    expect(new Set(names).size).toBe(names.length);
  }
});
