import { openapiDocument, openapiIndex } from '../../../gateway/openapi/documents.ts';
import { KINDS } from '../../../schemas/kinds.ts';

const versions = [...new Set(KINDS.map(({ apiVersion }) => apiVersion))];
const documentOf = (version: string) => openapiDocument(version, KINDS) as any;
const pods = documentOf('v1').components.schemas;

test('the index links to a document for each API version, with a content hash in the URL', () => {
  const { paths } = openapiIndex(KINDS) as any;
  expect(Object.keys(paths)).toContain('apis/apps/v1');
  expect(Object.keys(paths)).toHaveLength(versions.length);
  expect(paths['api/v1'].serverRelativeURL).toMatch(/^\/openapi\/v3\/api\/v1\?hash=[0-9A-F]+$/);
  expect(openapiDocument('batch/v9', KINDS)).toBeUndefined();
});

test.each(versions)('%s: every reference resolves, and every schema is referenced', (version) => {
  const document = documentOf(version);
  const references = JSON.stringify(document).matchAll(/"#\/components\/schemas\/([^"]+)"/g);
  const names = new Set([...references].map(([, name]) => name));
  expect([...names].sort()).toEqual(Object.keys(document.components.schemas).sort());
});

test('a field has its list merge strategy, item type and enum values', () => {
  const { ports, resources, imagePullPolicy } = pods['io.k8s.api.core.v1.Container'].properties;
  expect(ports).toMatchObject({
    type: 'array',
    items: { $ref: '#/components/schemas/io.k8s.api.core.v1.ContainerPort' },
    'x-kubernetes-list-type': 'map',
    'x-kubernetes-list-map-keys': ['containerPort', 'protocol'],
    'x-kubernetes-patch-strategy': 'merge',
    'x-kubernetes-patch-merge-key': 'containerPort',
  });
  expect(resources.allOf).toEqual([{ $ref: '#/components/schemas/io.k8s.api.core.v1.ResourceRequirements' }]);
  expect(imagePullPolicy).toMatchObject({ type: 'string', enum: ['Always', 'IfNotPresent', 'Never'] });
});

test('write operations declare the fieldValidation parameter', () => {
  const { paths } = documentOf('apps/v1');
  const { patch, get } = paths['/apis/apps/v1/namespaces/{namespace}/deployments/{name}'];
  expect(patch['x-kubernetes-group-version-kind']).toEqual({
    group: 'apps',
    version: 'v1',
    kind: 'Deployment',
  });
  expect(patch.parameters.map(({ name }: any) => name)).toContain('fieldValidation');
  expect(get.parameters).toBeUndefined();
});
