// ValidatingAdmissionPolicy and its bindings.
import { type ClusterGateway, startSpecGateway } from '../../support/gateway.ts';

let api: ClusterGateway;
beforeAll(async () => {
  api = await startSpecGateway({ nodes: 1 });
});
afterAll(() => api.close());

const apiVersion = 'admissionregistration.k8s.io/v1';
const LEASES = '/apis/coordination.k8s.io/v1/namespaces/default/leases';
const rule = (more: object = {}) => ({
  apiGroups: ['coordination.k8s.io'],
  apiVersions: ['v1'],
  operations: ['*'],
  resources: ['leases'],
  ...more,
});
const policyOf = (spec: object) => ({
  apiVersion,
  kind: 'ValidatingAdmissionPolicy',
  metadata: { name: 'p' },
  spec: { matchConstraints: { resourceRules: [rule()] }, validations: [{ expression: 'false' }], ...spec },
});
const bindingOf = (spec: object) => ({
  apiVersion,
  kind: 'ValidatingAdmissionPolicyBinding',
  metadata: { name: 'b' },
  spec: { policyName: 'p', validationActions: ['Deny'], ...spec },
});

async function install(policy: object, binding: object = {}): Promise<void> {
  await api.cluster.apply([policyOf(policy), bindingOf(binding)]);
  // A list waits until the host's view has the change.
  await api.cluster.list('leases');
}

const create = (metadata: object = {}, spec: object = {}) =>
  api.request('POST', LEASES, { body: { metadata: { generateName: 'l-', ...metadata }, spec } });
/** The status code, and the policy's part of the message. */
async function outcome(metadata?: object, spec?: object): Promise<string> {
  const { status, value } = await create(metadata, spec);
  return [status, ...(value.message?.split(' denied request: ').slice(1) ?? [])].join(' ');
}

test('a violation is denied with its reason and message, or produces a warning with the Warn action', async () => {
  const validations = [
    { expression: 'object.spec.leaseTransitions < 9', reason: 'Forbidden', message: 'far too many' },
    { expression: 'variables.left >= 0', messageExpression: "'over by ' + string(-variables.left)" },
    { expression: 'object.spec.leaseTransitions != 3', messageExpression: 'object.missing' },
  ];
  const variables = [
    { name: 'unused', expression: 'object.missing' },
    { name: 'limits', expression: '[5]' },
    { name: 'left', expression: 'variables.limits[0] - object.spec.leaseTransitions' },
  ];
  await install({ validations, variables });
  expect(
    await Promise.all([1, 3, 7, 9].map((leaseTransitions) => outcome({}, { leaseTransitions }))),
  ).toEqual([
    '201',
    '422 failed expression: object.spec.leaseTransitions != 3',
    '422 over by 2',
    '403 far too many',
  ]);
  await install({ validations, variables }, { validationActions: ['Warn'] });
  expect(await create({}, { leaseTransitions: 7 })).toMatchObject({
    status: 201,
    headers: {
      warning: `299 - "Validation failed for ValidatingAdmissionPolicy 'p' with binding 'b': over by 2"`,
    },
  });
});

test('the authorizer checks the permissions of the user and of service accounts', async () => {
  const rbac = { apiVersion: 'rbac.authorization.k8s.io/v1', metadata: { name: 'a', namespace: 'default' } };
  await api.cluster.apply([
    {
      ...rbac,
      kind: 'Role',
      rules: [{ apiGroups: ['coordination.k8s.io'], resources: ['leases'], verbs: ['approve'] }],
    },
    {
      ...rbac,
      kind: 'RoleBinding',
      roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: 'a' },
      subjects: [{ kind: 'ServiceAccount', name: 'approver', namespace: 'default' }],
    },
  ]);
  const account = "authorizer.serviceAccount('default', object.spec.holderIdentity)";
  const leases = `${account}.group('coordination.k8s.io').resource('leases')`;
  await install({
    validations: [
      { expression: "authorizer.requestResource.check('approve').allowed()" },
      { expression: `!${leases}.namespace('other').check('approve').allowed()` },
      { expression: `!${account}.path('/private').check('get').allowed()` },
      { expression: `${leases}.namespace('default').check('approve').allowed()`, message: 'not an approver' },
    ],
  });
  expect(await outcome({}, { holderIdentity: 'approver' })).toBe('201');
  expect(await outcome({}, { holderIdentity: 'other' })).toBe('422 not an approver');
});

test('matches requests by the rules, exclusions, selectors and conditions of the policy and its binding', async () => {
  await install(
    {
      matchConstraints: {
        resourceRules: [rule()],
        excludeResourceRules: [rule({ resourceNames: ['exempt'] })],
      },
      matchConditions: [{ name: 'a', expression: "object.metadata.name != 'skipped'" }],
    },
    { matchResources: { objectSelector: { matchLabels: { checked: 'yes' } } } },
  );
  const labels = { checked: 'yes' };
  expect(await outcome({ labels })).toBe('422 failed expression: false');
  for (const metadata of [{}, { labels, name: 'exempt' }, { labels, name: 'skipped' }])
    expect(await outcome(metadata)).toBe('201');
});

test('expressions see the operation, the user, the old object and the namespace', async () => {
  const expression = `request.operation != 'DELETE' || object != null || request.userInfo.username != 'admin' ||
    oldObject.metadata.name != 'kept' || namespaceObject.metadata.name != 'default'`;
  await install({ validations: [{ expression, message: 'keep it' }] });
  for (const name of ['kept', 'other']) expect(await outcome({ name })).toBe('201');
  await api.cluster.delete('leases', 'default/other');
  await expect(api.cluster.delete('leases', 'default/kept')).rejects.toThrow(
    `leases.coordination.k8s.io "kept" is forbidden: ValidatingAdmissionPolicy 'p' with binding 'b' denied request: keep it`,
  );
});

test('failurePolicy determines the result when an expression fails to evaluate', async () => {
  const validations = [{ expression: 'object.missing' }];
  await install({ validations });
  expect(await outcome()).toMatch(/^422 expression 'object.missing' resulted in error: /);
  await install({ validations, failurePolicy: 'Ignore' });
  expect(await outcome()).toBe('201');
});

test('an unknown paramKind fails the policy, even if its binding has no paramRef', async () => {
  await install({
    paramKind: { apiVersion: 'example.com/v1', kind: 'None' },
    validations: [{ expression: 'true' }],
  });
  expect(await outcome()).toMatch(
    /^422 failed to configure policy: failed to find resource referenced by paramKind/,
  );
});

test('the policy must hold for each of its parameters', async () => {
  for (const name of ['a', 'b'])
    await api.cluster.create({
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name, labels: { banned: 'yes' } },
    });
  const policy = {
    paramKind: { apiVersion: 'v1', kind: 'ConfigMap' },
    validations: [{ expression: 'object.metadata.name != params.metadata.name', message: 'banned' }],
  };
  const bind = (paramRef: object) =>
    install(policy, { paramRef: { parameterNotFoundAction: 'Deny', ...paramRef } });
  await bind({ selector: { matchLabels: { banned: 'yes' } } });
  expect([await outcome({ name: 'b' }), await outcome()]).toEqual(['422 banned', '201']);
  await bind({ name: 'a' });
  expect([await outcome({ name: 'a' }), await outcome({ name: 'b' })]).toEqual(['422 banned', '201']);
  await bind({ name: 'missing' });
  expect(await outcome()).toMatch(/^422 failed to configure binding: no params found/);
  await bind({ name: 'missing', parameterNotFoundAction: 'Allow' });
  expect(await outcome()).toBe('201');
});

test('a user cannot choose parameters that they may not read', async () => {
  const rbac = { apiVersion: 'rbac.authorization.k8s.io/v1', metadata: { name: 'author' } };
  await api.cluster.apply([
    { ...rbac, kind: 'ClusterRole', rules: [{ apiGroups: ['*'], resources: ['*'], verbs: ['update'] }] },
    {
      ...rbac,
      kind: 'ClusterRoleBinding',
      roleRef: { kind: 'ClusterRole', name: 'author' },
      subjects: [{ kind: 'User', name: 'ann' }],
    },
  ]);
  const put = async (plural: string, body: any) => {
    const path = `/apis/${apiVersion}/${plural}/${body.metadata.name}`;
    const { metadata } = (await api.request('GET', path)).value;
    return (
      await api.request('PUT', path, { body: { ...body, metadata }, headers: { 'Impersonate-User': 'ann' } })
    ).status;
  };
  const paramKind = { apiVersion: 'v1', kind: 'Secret' };
  await install({ paramKind });
  const paramRef = { name: 'key', namespace: 'default', parameterNotFoundAction: 'Deny' };
  expect(await put('validatingadmissionpolicybindings', bindingOf({ paramRef }))).toBe(403);
  expect(await put('validatingadmissionpolicies', policyOf({}))).toBe(200);
  expect(await put('validatingadmissionpolicies', policyOf({ paramKind }))).toBe(403);
});

test.each<[object, string]>([
  [policyOf({ validations: [] }), 'spec.validations: Required value'],
  [policyOf({ matchConstraints: {} }), 'spec.matchConstraints.resourceRules: Required value'],
  [policyOf({ validations: [{ expression: 'other.x' }] }), "undeclared reference to 'other'"],
  [bindingOf({ validationActions: ['Deny', 'Warn'] }), 'must not contain both Deny and Warn'],
  [bindingOf({ paramRef: { parameterNotFoundAction: 'Deny' } }), 'exactly one of name and selector'],
])('an invalid object is refused: %#', async (object, message) => {
  await expect(api.cluster.create({ ...object, metadata: { name: 'invalid' } } as any)).rejects.toThrow(
    message,
  );
});

test('a policy that denies everything can be removed', async () => {
  await install({ matchConstraints: { resourceRules: [rule({ apiGroups: ['*'], resources: ['*'] })] } });
  expect(await outcome()).toMatch(/^422/);
  await api.cluster.delete('validatingadmissionpolicies', 'p');
  await api.cluster.list('leases');
  expect(await outcome()).toBe('201');
});
