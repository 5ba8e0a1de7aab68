// Checks strategic merge patches against the real kubectl: the result of `patch --local`, and the patch that it sends
// on a second `apply`.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { withLastApplied } from '../../actors/resources/verbs/merge.ts';
import { decodeBody } from '../../gateway/bodies/decode.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { applyPatch } from '../../schemas/patch/apply-patch.ts';
import { serviceKind } from '../../schemas/service/kind.ts';
import { validate } from '../../schemas/validate.ts';
import { deploymentKind } from '../../schemas/workload/deployment.ts';
import { type RecordingApi, recordingApi } from '../support/recording-api.ts';

const STRATEGIC = 'application/strategic-merge-patch+json';

let api: RecordingApi;
beforeAll(async () => {
  api = await recordingApi([deploymentKind, serviceKind]);
});
afterAll(() => api[Symbol.asyncDispose]());

const deployment = (spec: object, metadata: object = {}): KubeObject =>
  ({
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name: 'web', namespace: 'default', ...metadata },
    spec: { selector: { matchLabels: { app: 'web' } }, ...spec },
  }) as unknown as KubeObject;
const withPods = (spec: object, more: object = {}, metadata: object = {}) =>
  deployment({ ...more, template: { metadata: { labels: { app: 'web' } }, spec } }, metadata);

const containers = [
  { name: 'a', image: 'a:1', env: [{ name: 'X', value: '1' }, { name: 'Y' }], args: ['1', '2'] },
  { name: 'b', image: 'b:1', ports: [{ containerPort: 80 }, { containerPort: 81, name: 'x' }] },
];
const volumes = [{ name: 'v', emptyDir: {} }];
const before = withPods(
  { containers, volumes, tolerations: [{ key: 'old' }] },
  {},
  { finalizers: ['a', 'b'] },
);

test.each<[string, object]>([
  ['an item by its key', { containers: [{ name: 'b', image: 'b:2' }] }],
  ['a new item', { containers: [{ name: 'c', image: 'c:1' }] }],
  ['a deleted item', { containers: [{ name: 'a', $patch: 'delete' }] }],
  ['a replaced list', { containers: [{ name: 'c', image: 'c:1' }, { $patch: 'replace' }] }],
  ['a changed order', { '$setElementOrder/containers': [{ name: 'b' }, { name: 'a' }] }],
  [
    'an item inside an item',
    {
      containers: [
        {
          name: 'a',
          env: [
            { name: 'Y', value: '2' },
            { name: 'Z', value: '3' },
          ],
        },
      ],
    },
  ],
  ['a port by its number', { containers: [{ name: 'b', ports: [{ containerPort: 80, name: 'http' }] }] }],
  ['a list of strings', { containers: [{ name: 'a', args: ['3'] }] }],
  ['a list without keys', { tolerations: [{ key: 'new' }] }],
  [
    'another source of a volume',
    { volumes: [{ name: 'v', $retainKeys: ['name', 'hostPath'], hostPath: { path: '/' } }] },
  ],
  ['null values', { volumes: null, tolerations: null, nodeName: null }],
])('a strategic merge patch gives the same result as kubectl: %s', async (_title, spec) => {
  const file = join(api.home, 'before.json');
  writeFileSync(file, JSON.stringify(before));
  const patch = { metadata: { '$deleteFromPrimitiveList/finalizers': ['a'] }, spec: { template: { spec } } };
  const { stdout } = await api.run(`patch --local -f ${file} -o json -p ${JSON.stringify(patch)}`);
  expect(applyPatch(before, patch, STRATEGIC)).toEqual(JSON.parse(stdout));
});

test.each<[string, KubeObject, KubeObject]>([
  [
    'a Deployment',
    withPods({ containers, volumes }, { replicas: 2, strategy: { type: 'RollingUpdate' } }),
    withPods(
      {
        containers: [
          { name: 'c', image: 'c:1' },
          { name: 'b', image: 'b:2', ports: [{ containerPort: 81 }] },
        ],
        volumes: [{ name: 'v', hostPath: { path: '/srv' } }],
      },
      { strategy: { type: 'Recreate' } },
      { labels: { tier: 'front' } },
    ),
  ],
  [
    'a Service',
    {
      ...before,
      apiVersion: 'v1',
      kind: 'Service',
      spec: {
        selector: { app: 'a' },
        ports: [
          { name: 'a', port: 80 },
          { name: 'b', port: 81 },
        ],
      },
    },
    {
      ...before,
      apiVersion: 'v1',
      kind: 'Service',
      spec: { selector: { app: 'b' }, ports: [{ name: 'b', port: 81 }] },
    },
  ],
])('a second apply of %s gives the same spec as creating it', async (_title, first, second) => {
  const stored = (document: KubeObject) => orThrow(validate(document, { strict: true })).object;
  const live = stored(withLastApplied(first, first));
  const [group, plural] =
    first.kind === 'Service' ? ['/api/v1', 'services'] : ['/apis/apps/v1', 'deployments'];
  api.answers.set(`${group}/namespaces/default/${plural}/web`, live);
  const file = join(api.home, 'second.json');
  writeFileSync(file, JSON.stringify(second));
  const { sent, stderr } = await api.run(`apply -f ${file}`);
  expect({ type: sent[0]?.type, stderr }).toMatchObject({ type: STRATEGIC });
  const result = applyPatch(live, decodeBody(sent[0]!.body, STRATEGIC), STRATEGIC);
  expect(stored(result).spec).toEqual(stored(second).spec);
  expect(result.metadata.labels).toEqual(second.metadata.labels);
});
