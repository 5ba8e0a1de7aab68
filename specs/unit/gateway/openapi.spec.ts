import protobuf from 'protobufjs/minimal.js';
import { openapiDocument, openapiIndex } from '../../../gateway/openapi/documents.ts';
import { encodeSwagger } from '../../../gateway/openapi/v2-protobuf.ts';
import { KINDS } from '../../../schemas/built-in-kinds.ts';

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

test('a field is required only if Kubernetes requires it', () => {
  const required = (type: string) => pods[`io.k8s.api.core.v1.${type}`].required;
  expect(['Namespace', 'PodTemplateSpec', 'PodSpec'].map(required)).toEqual([
    undefined,
    undefined,
    ['containers'],
  ]);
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

test("shared types have Kubernetes' names, and one definition in all documents", () => {
  const apps = documentOf('apps/v1').components.schemas;
  for (const name of [
    'apimachinery.pkg.apis.meta.v1.ObjectMeta',
    'apimachinery.pkg.apis.meta.v1.LabelSelector',
    'apimachinery.pkg.api.resource.Quantity',
    'apimachinery.pkg.util.intstr.IntOrString',
    'api.core.v1.PodSpec',
  ])
    expect([name, apps[`io.k8s.${name}`]]).toEqual([name, pods[`io.k8s.${name}`] ?? 'missing']);
  // A template's metadata has no name.
  expect(apps['io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta'].required).toBeUndefined();
  expect(Object.keys(apps).filter((name) => /\d$/.test(name))).toEqual([]);
  expect(Object.keys(pods)).toContain('io.k8s.api.core.v1.ReplicationControllerCondition');
});

test.each(versions)("%s: has no empty list or map that Go's clients would drop", (version) => {
  expect(
    JSON.stringify(documentOf(version)).match(/"(parameters|required|properties|enum)":(\[\]|\{\})/g),
  ).toBeNull();
});

test("encodes v2 with the field numbers of gnostic's messages", () => {
  /** The first value at a path of field numbers. */
  const at = (bytes: Uint8Array, ...[field, ...rest]: number[]): string => {
    if (field === undefined) return Buffer.from(bytes).toString();
    for (const reader = protobuf.Reader.create(bytes); ; ) {
      const tag = reader.uint32();
      if (tag >>> 3 === field) return at(reader.bytes(), ...rest);
      reader.skipType(tag & 7);
    }
  };
  const sizes = { type: 'array', maxItems: 3, items: { $ref: '#/definitions/Size' }, 'x-list': ['a'] };
  const patch = { parameters: [{ name: 'dryRun', in: 'query', type: 'string' }] };
  const bytes = encodeSwagger({
    swagger: '2.0',
    paths: { '/a': { patch } },
    definitions: { A: { properties: { sizes } } },
  });
  const property = [9, 1, 2, 25, 1];
  expect(
    [
      [1],
      [9, 1, 1],
      [...property, 1],
      [...property, 2, 22, 1],
      [...property, 2, 23, 1, 1],
      [...property, 2, 31, 2, 2],
      [8, 2, 2, 8, 8, 1, 2, 3, 4],
    ]
      .map((path) => at(bytes, ...path))
      .join(' '),
  ).toBe('2.0 A sizes array #/definitions/Size ["a"] dryRun');
});
