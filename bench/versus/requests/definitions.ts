// Custom resources, and the documents that describe an API with many definitions.
import { scaled } from '../../figures.ts';
import { repeat } from '../../repeat.ts';
import { untilAccepted } from '../side.ts';
import { range } from './objects.ts';
import { expectEqual, oncePerSide, type Row, type Scope, uniqueName } from './row.ts';

const GROUP = 'bench.example';
const WIDGETS = scaled(500);
const DEFINITIONS = scaled(100);
const DISCOVERY = { accept: 'application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList' };

const rules = (...all: string[]): object => ({ 'x-kubernetes-validations': all.map((rule) => ({ rule })) });

const PART_SCHEMA = {
  type: 'object',
  required: ['name'],
  ...rules("self.name.startsWith('p') && self.name.matches('^[a-z0-9]+$')"),
  properties: {
    name: { type: 'string', maxLength: 63 },
    weight: { type: 'integer' },
    enabled: { type: 'boolean', default: true },
  },
};

const WIDGET_SCHEMA = {
  type: 'object',
  required: ['min', 'max'],
  ...rules('self.min <= self.max', 'self.parts.all(p, p.weight > 0)', 'self.owner == oldSelf.owner'),
  properties: {
    min: { type: 'integer', minimum: 0 },
    max: { type: 'integer' },
    mode: { type: 'string', enum: ['fast', 'safe'], default: 'safe' },
    owner: { type: 'string', maxLength: 63, pattern: '^[a-z]+$' },
    parts: {
      type: 'array',
      maxItems: 500,
      'x-kubernetes-list-type': 'map',
      'x-kubernetes-list-map-keys': ['name'],
      items: PART_SCHEMA,
    },
  },
};

function widget(name = uniqueName()): object {
  const parts = range(5, (index) => ({ name: `p${index}`, weight: 1 + index }));
  const spec = { min: 1, max: 5, owner: 'shop', parts };
  return { apiVersion: `${GROUP}/v1`, kind: 'Widget', metadata: { name }, spec };
}

/** Ten described fields on each level. Two levels take 20 KB. */
function wideSchema(levels: number): object {
  if (levels === 0)
    return { type: 'string', description: 'What this field means, in one or two sentences. '.repeat(3) };
  const properties = Object.fromEntries(range(10, (index) => [`field${index}`, wideSchema(levels - 1)]));
  return { type: 'object', description: 'A group of fields.', properties };
}

/** Resolves when the kind is served. */
async function define(scope: Scope, group: string, kind: string, spec: object): Promise<void> {
  const plural = `${kind.toLowerCase()}s`;
  const status = { type: 'object', 'x-kubernetes-preserve-unknown-fields': true };
  const schema = { openAPIV3Schema: { type: 'object', properties: { spec, status } } };
  const versions = [{ name: 'v1', served: true, storage: true, subresources: { status: {} }, schema }];
  await scope.api.send('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
    metadata: { name: `${plural}.${group}` },
    spec: { group, scope: 'Namespaced', names: { kind, plural }, versions },
  });
  await untilAccepted(() => scope.api.send('GET', scope.path(plural, group)));
}

const defineWidgets = oncePerSide((scope) => define(scope, GROUP, 'Widget', WIDGET_SCHEMA));

async function widgetsPath(scope: Scope): Promise<string> {
  await defineWidgets(scope);
  return scope.path('widgets', GROUP);
}

/** Defines many kinds in ten groups, and resolves to the path of one group's OpenAPI document. */
const defineMany = oncePerSide(async (scope) => {
  await repeat(DEFINITIONS, 8, (index) =>
    define(scope, `g${index % 10}.example`, `Thing${index}`, wideSchema(2)),
  );
  return untilAccepted(async () => {
    const { paths } = await scope.json<{ paths: Record<string, { serverRelativeURL: string }> }>(
      'GET',
      '/openapi/v3',
    );
    return paths['apis/g0.example/v1']!.serverRelativeURL;
  });
});

export const CUSTOM_RESOURCES: readonly Row[] = [
  {
    name: 'custom-create',
    count: 300,
    prepare: async (scope) => scope.request('POST', await widgetsPath(scope), widget),
  },
  {
    name: 'custom-status',
    count: 300,
    async prepare(scope) {
      const path = await widgetsPath(scope);
      await scope.api.send('POST', path, widget('one'));
      return scope.request('PATCH', `${path}/one/status`, () => ({ status: { seen: uniqueName() } }));
    },
  },
  {
    name: 'custom-list-500',
    count: 40,
    async prepare(scope) {
      const path = await widgetsPath(scope);
      await repeat(WIDGETS, 16, () => scope.api.send('POST', path, widget()));
      expectEqual('widgets', (await scope.json<{ items: unknown[] }>('GET', path)).items.length, WIDGETS);
      return scope.request('GET', path);
    },
  },
];

export const DOCUMENTS: readonly Row[] = [
  {
    name: 'discovery',
    count: 400,
    prepare: (scope) => defineMany(scope).then(() => scope.request('GET', '/apis', undefined, DISCOVERY)),
  },
  {
    name: 'openapi-index',
    count: 800,
    prepare: (scope) => defineMany(scope).then(() => scope.request('GET', '/openapi/v3')),
  },
  {
    name: 'openapi-group',
    count: 300,
    prepare: async (scope) => scope.request('GET', await defineMany(scope)),
  },
];
