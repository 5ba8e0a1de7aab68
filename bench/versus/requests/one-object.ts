// Requests for one object: small ones, large bodies, and those with a ServiceAccount's token.
import { scaled } from '../../figures.ts';
import { repeat } from '../../repeat.ts';
import { untilAccepted } from '../side.ts';
import { configMap, largeDeployment, largeSecret } from './objects.ts';
import { expectEqual, type Operation, oncePerSide, type Row, type Scope } from './row.ts';

const APPLY = { 'content-type': 'application/apply-patch+yaml' };
const RBAC = 'rbac.authorization.k8s.io';
const TOKEN_REVIEWS = '/apis/authentication.k8s.io/v1/tokenreviews';
const BINDINGS = scaled(200);

/** Creates the object `one`, and resolves to its path. */
async function created(scope: Scope, plural: string, make: (name: string) => object): Promise<string> {
  await scope.api.send('POST', scope.path(plural), make('one'));
  return `${scope.path(plural)}/one`;
}

function applying(scope: Scope, collection: string, make: (name: string) => object): Operation {
  return scope.request('PATCH', `${collection}/one?fieldManager=bench&force=true`, () => make('one'), APPLY);
}

/** The token of an account that may use ConfigMaps. Its binding is the last of many. */
const accountToken = oncePerSide(async (scope) => {
  const { api, namespace } = scope;
  await api.send('POST', scope.path('serviceaccounts'), { metadata: { name: 'operator' } });
  await repeat(BINDINGS, 8, async (index) => {
    const name = `bench-${index}`;
    const isOurs = index === BINDINGS - 1;
    const rules = [{ apiGroups: [''], resources: [isOurs ? 'configmaps' : `things${index}`], verbs: ['*'] }];
    await api.send('POST', `/apis/${RBAC}/v1/clusterroles`, { metadata: { name }, rules });
    await api.send('POST', `/apis/${RBAC}/v1/clusterrolebindings`, {
      metadata: { name },
      roleRef: { apiGroup: RBAC, kind: 'ClusterRole', name },
      subjects: [{ kind: 'ServiceAccount', namespace, name: isOurs ? 'operator' : name }],
    });
  });
  const path = `${scope.path('serviceaccounts')}/operator/token`;
  return (await scope.json<{ status: { token: string } }>('POST', path, { spec: {} })).status.token;
});

async function withToken(scope: Scope, method: string, body?: () => object): Promise<Operation> {
  const headers = { authorization: `Bearer ${await accountToken(scope)}` };
  const path = await created(scope, 'configmaps', configMap);
  const operation = scope.request(method, path, body, headers, scope.anonymousApi());
  await untilAccepted(operation);
  return operation;
}

export const ONE_OBJECT: readonly Row[] = [
  {
    name: 'get-small',
    count: 1_000,
    prepare: async (scope) => scope.request('GET', await created(scope, 'configmaps', configMap)),
  },
  {
    name: 'create-small',
    count: 400,
    prepare: async (scope) => scope.request('POST', scope.path('configmaps'), configMap),
  },
  {
    name: 'update-small',
    count: 400,
    prepare: async (scope) =>
      scope.request('PUT', await created(scope, 'configmaps', configMap), () => configMap('one')),
  },
  {
    name: 'apply-small',
    count: 300,
    prepare: async (scope) => applying(scope, scope.path('configmaps'), configMap),
  },
  {
    name: 'apply-large',
    count: 80,
    prepare: async (scope) => applying(scope, scope.path('deployments', 'apps'), largeDeployment),
  },
  {
    name: 'secret-500k-get',
    count: 100,
    prepare: async (scope) => scope.request('GET', await created(scope, 'secrets', largeSecret)),
  },
  {
    name: 'secret-500k-update',
    count: 25,
    prepare: async (scope) =>
      scope.request('PUT', await created(scope, 'secrets', largeSecret), () => largeSecret('one')),
  },
  { name: 'token-get', count: 1_000, prepare: (scope) => withToken(scope, 'GET') },
  { name: 'token-update', count: 400, prepare: (scope) => withToken(scope, 'PUT', () => configMap('one')) },
  {
    name: 'token-review',
    count: 1_000,
    async prepare(scope) {
      const review = { spec: { token: await accountToken(scope) } };
      const { status } = await scope.json<{ status: { authenticated: boolean } }>(
        'POST',
        TOKEN_REVIEWS,
        review,
      );
      expectEqual('authenticated', status.authenticated, true);
      return scope.request('POST', TOKEN_REVIEWS, () => review);
    },
  },
];
