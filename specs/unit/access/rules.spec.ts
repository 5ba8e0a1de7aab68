// Rule matching and covering, and the attributes of requests on both APIs.
import { permissionsFor } from '../../../actors/access/nats-verbs.ts';
import {
  permissionCount,
  permissionsIn,
  ruleAllows,
  uncoveredPermissions,
} from '../../../actors/access/rules.ts';
import { requestAttributes } from '../../../gateway/attributes.ts';
import { encode } from '../../../messaging/envelope.ts';
import { seededRandom } from '../../../messaging/memory/seeded-random.ts';
import type { Attributes } from '../../../schemas/access/attributes.ts';
import type { PolicyRule } from '../../../schemas/access/rbac.ts';
import { findKind } from '../../../schemas/kinds.ts';

const textOf = ({ verb, group, resource, subresource, namespace, name, path }: Attributes) =>
  `${verb} ${path ?? [group, resource, subresource, namespace, name].join('|')}`;

test('a set of rules covers a rule exactly when it allows every request that the rule allows', () => {
  const random = seededRandom(1);
  const some = (...values: string[]) => values.filter(() => random.next() < 0.5);
  const draw = (): PolicyRule => ({
    verbs: some('get', 'list', '*'),
    apiGroups: some('', 'apps', '*'),
    resources: some('pods', 'pods/log', '*/log', '*'),
    resourceNames: some('a', '*'),
    nonResourceURLs: some('/a', '/a*', '/a/*', '*'),
  });
  const all = {
    verbs: ['get', 'list', 'x'],
    apiGroups: ['', 'apps', 'x'],
    resources: ['pods', 'pods/log', 'x/log', 'x'],
  };
  const requests = [
    ...permissionsIn({ ...all, resourceNames: ['a', '*', ''], nonResourceURLs: ['/a', '/ax', '/a/x', '/x'] }),
  ];
  for (let round = 0; round < 1_000; round += 1) {
    const [requested, held] = [draw(), [draw(), draw(), draw()]];
    const gains = requests.some(
      (one) => ruleAllows(requested, one) && !held.some((own) => ruleAllows(own, one)),
    );
    expect([round, uncoveredPermissions(held, [requested]).length > 0]).toEqual([round, gains]);
    expect([...permissionsIn(requested)].length).toBe(permissionCount(requested));
  }
});

test.each([
  ['GET /apis/apps/v1/', 'get /apis/apps/v1'],
  ['GET /%61pi/v1/%73ecrets', 'list |secrets|||'],
  ['GET /api/v1/namespaces/a/pods?watch=1&fieldSelector=metadata.name%3Dx', 'watch |pods||a|x'],
  ['GET /api/v1/pods?fieldSelector=metadata.name!%3Dx', 'list |pods|||'],
  ['DELETE /api/v1/namespaces/a/pods?fieldSelector=metadata.name%3Dx', 'deletecollection |pods||a|'],
  ['GET /api/v1/namespaces/a', 'get |namespaces||a|a'],
  ['PUT /api/v1/namespaces/a/finalize', 'update |namespaces|finalize|a|a'],
  ['PATCH /apis/apps/v1/namespaces/a/deployments/x/scale', 'patch apps|deployments|scale|a|x'],
  ['GET /api/v1/pods?watch=yes&watch=0', 'watch |pods|||'],
  ['GET /api/v1/pods?watch=False&watch=1', 'list |pods|||'],
  ['GET /api/v1/namespaces/a/pods/x/exec', 'create |pods|exec|a|x'],
  ['GET /api/v1/namespaces/a/pods/x/proxy/b%2Fc//d', 'get |pods|proxy|a|x'],
])('%s needs %s', (line, expected) => {
  const [method, path, query] = line.split(/[ ?]/);
  expect(textOf(requestAttributes(method!, path!, new URLSearchParams(query)))).toBe(expected);
});

test.each([
  '/api/v1//secrets',
  '/api/v1/namespaces//secrets',
  '/api/apps%2Fv1/deployments',
  '/api/v1/secrets#/a',
  'https://x/api/v1/secrets',
  '/api/v1/pods/../secrets',
  '/api/v1/%zz',
  '/api/v1/%2573ecrets',
])('%s is refused', (path) => {
  expect(() => requestAttributes('GET', path, new URLSearchParams())).toThrow(/invalid (path|URL escape)/);
});

test('NATS verbs need the permissions of their Kubernetes counterparts', () => {
  const needs = (verb: string, kind: string, options = {}, body = {}) =>
    permissionsFor(findKind(kind)!, { verb, namespace: 'a', name: 'x' }, options, encode(body))
      .map(textOf)
      .join(', ');
  expect(needs('create', 'po')).toBe('create |pods||a|');
  expect(needs('patch', 'po', { subresource: 'status' })).toBe('patch |pods|status|a|x');
  expect(needs('scale', 'deploy')).toBe('get apps|deployments|scale|a|x');
  expect(needs('scale', 'deploy', {}, { spec: {} })).toBe('patch apps|deployments|scale|a|x');
  expect(needs('usage', 'po')).toBe('get metrics.k8s.io|pods||a|x');
  expect(needs('why', 'po')).toBe('get |pods||a|x, list |nodes|||');
  for (const verb of ['access', 'toString']) expect(() => needs(verb, 'po')).toThrow('not available');
});
