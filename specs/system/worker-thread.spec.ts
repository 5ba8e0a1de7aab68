// A host runs costly validations and long YAML bodies on a real worker thread, with the results that it would compute itself.
import { type RunningHost, startHost } from '../../actors/host.ts';
import { type Client, clientOf } from '../../client/index.ts';
import { workerThread } from '../../daemon/worker/worker-thread.ts';
import { ManualClock } from '../../messaging/memory/index.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import type { TaskWorker } from '../../messaging/ports.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { RULES_TASK } from '../../schemas/custom/custom-kind.ts';
import { configMap } from '../support/api-world.ts';
import { gatewayOf, type SpecGateway } from '../support/gateway.ts';
import { JETSTREAM, type UserNats, userNats } from '../support/user-nats.ts';

jest.setTimeout(120_000);

const times = <T>(length: number, make: (index: number) => T) =>
  Array.from({ length }, (_, index) => make(index));
const names = (count: number) => times(count, (at) => `h${at}`);

describe('a host', () => {
  const LISTS = '/apis/a.dev/v1/namespaces/default/allowlists';
  const MAPS = '/api/v1/namespaces/default/configmaps';
  const ADMISSION = 'admissionregistration.k8s.io/v1';
  const NAMES = { type: 'array', maxItems: 400, items: { type: 'string', maxLength: 8 } };
  const rules = [
    { rule: 'self.active.all(x, x in self.known)', message: 'unknown name' },
    { rule: 'oldSelf.known.all(x, x in self.known)', message: 'a name was removed' },
  ];
  const spec = {
    type: 'object',
    properties: { known: NAMES, active: NAMES },
    'x-kubernetes-validations': rules,
  };
  const schema = { openAPIV3Schema: { type: 'object', properties: { spec } } };
  const definition = {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: 'allowlists.a.dev' },
    spec: {
      group: 'a.dev',
      scope: 'Namespaced',
      names: { kind: 'AllowList', plural: 'allowlists' },
      versions: [{ name: 'v1', served: true, storage: true, schema }],
    },
  };
  const resourceRules = [
    { apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['configmaps'] },
  ];

  let server: UserNats;
  let nats: NatsWorld;
  let host: RunningHost;
  let client: Client;
  let api: SpecGateway;
  let tasks: string[] = [];
  let beforeTask: (() => Promise<unknown>) | undefined;
  const thread = workerThread(new ManualClock());
  const worker: TaskWorker = {
    async run(call, tenant) {
      tasks.push(call.task.name);
      await beforeTask?.();
      return thread.run(call, tenant);
    },
  };
  const create = (name: string, known: string[], active = known) =>
    api.request('POST', LISTS, { body: { metadata: { name }, spec: { known, active, typo: 1 } } });

  beforeAll(async () => {
    server = await userNats(JETSTREAM);
    const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
    nats = await connectNats({ servers: server.url, name: 'host', ...ports });
    const { bus, store } = nats;
    host = await startHost({ world: { ...ports, bus, store, worker }, cluster: 'spec', name: 'h1' });
    client = clientOf({ ...ports, bus, cluster: 'spec' });
    api = await gatewayOf(client, {}, worker);
    await client.create(definition);
  });

  beforeEach(() => {
    [tasks, beforeTask] = [[], undefined];
  });

  afterAll(async () => {
    await api.stop();
    await client.close();
    await host.stop();
    await nats.close();
    await server[Symbol.asyncDispose]();
  });

  test('validates a cheap object itself', async () => {
    expect([(await create('cheap', names(5))).status, tasks]).toEqual([201, []]);
  });

  test('serves other requests while a costly object is validated', async () => {
    const during: number[] = [];
    beforeTask = async () =>
      during.push(
        (await create('meanwhile', names(5))).status,
        (await api.request('GET', `${LISTS}/costly`)).status,
      );
    const { status, headers } = await create('costly', names(400));
    expect([status, headers.warning]).toEqual([201, '299 - "unknown field \\"spec.typo\\""']);
    expect([during, tasks]).toEqual([[201, 404], ['rules']]);
  });

  test('reports the rules and the transition rules that a costly object violates', async () => {
    const invalid = await create('invalid', names(399), names(400));
    expect(invalid.value.message).toBe(
      'AllowList.a.dev "invalid" is invalid: spec: Invalid value: "object": unknown name',
    );
    const patch = (known: string[]) =>
      api.request('PATCH', `${LISTS}/costly`, {
        type: 'application/merge-patch+json',
        body: { spec: { known, active: known } },
      });
    expect((await patch(names(399))).value.message).toContain('a name was removed');
    expect((await patch(names(400).reverse())).value.metadata.generation).toBe(2);
    expect(tasks).toEqual(times(5, () => 'rules'));
  });

  test('parses a long YAML body, and reports its errors and repeated keys', async () => {
    const post = (end: string) =>
      api.request('POST', MAPS, {
        type: 'application/yaml',
        body: `metadata: {name: yaml}\ndata:\n  a: ${'x'.repeat(3_000)}\n${end}`,
      });
    expect((await post('  b: [')).value).toMatchObject({
      code: 400,
      message: expect.stringContaining('the body: line 4'),
    });
    const { value, headers } = await post('  a: last\n');
    expect([value.data, headers.warning]).toEqual([
      { a: 'last' },
      expect.stringContaining('already set in map'),
    ]);
    expect(tasks).toEqual(['yaml', 'yaml']);
  });

  test('answers the authorizer checks of policies and match conditions', async () => {
    const mayGet = (who: string) => `${who}.group('').resource('secrets').check('get').allowed()`;
    const nobody = mayGet("authorizer.serviceAccount('default', 'nobody')");
    const validations = [
      { expression: mayGet('authorizer') },
      { expression: `!has(object.data.deny) || ${nobody}`, message: 'denied' },
    ];
    const webhook = {
      name: 'never.a.dev',
      rules: resourceRules,
      matchConditions: [{ name: 'nobody', expression: nobody }],
      clientConfig: { service: { namespace: 'default', name: 'missing' } },
      sideEffects: 'None',
      admissionReviewVersions: ['v1'],
    };
    const metadata = { name: 'p' };
    await client.apply([
      {
        apiVersion: ADMISSION,
        kind: 'ValidatingAdmissionPolicy',
        metadata,
        spec: { matchConstraints: { resourceRules }, validations },
      },
      {
        apiVersion: ADMISSION,
        kind: 'ValidatingAdmissionPolicyBinding',
        metadata,
        spec: { policyName: 'p', validationActions: ['Deny'] },
      },
      { apiVersion: ADMISSION, kind: 'ValidatingWebhookConfiguration', metadata, webhooks: [webhook] },
    ]);
    // A list waits until the host's view has the change.
    await client.list('configmaps');
    await client.create(configMap('allowed', { a: 'b' }));
    await expect(client.create(configMap('denied', { deny: 'b' }))).rejects.toThrow('denied request: denied');
    expect(new Set(tasks)).toEqual(new Set(['policy', 'matchConditions']));
  });
});

describe('the thread', () => {
  const clock = new ManualClock();
  const thread = workerThread(clock);
  const schemas = times(40, (maximum) => ({ type: 'integer', maximum }));
  /** Uses more schemas than the thread keeps, and then the first one again. */
  const schemaAt = (at: number) => (at < 40 ? at : 0);
  const check = async (at: number, value: unknown, tenant = 'a') =>
    (await thread.run(
      { task: RULES_TASK, source: schemas[at]!, input: { value, isTransition: false } },
      tenant,
    )) as unknown[];

  test('serves tenants in turn, limits their queues, and keeps each schema apart', async () => {
    const order: string[] = [];
    const run = (at: number, tenant: string) =>
      check(schemaAt(at), 20, tenant).then(
        ({ length }) => order.push(tenant) && length,
        ({ code }) => code,
      );
    const results = await Promise.all([...times(300, (at) => run(at, 'a')), run(0, 'b')]);
    expect(order.indexOf('b')).toBe(2);
    expect(results.slice(0, 300)).toEqual(
      times(300, (at) => (at > 256 ? 'TOO_MANY_REQUESTS' : schemaAt(at) < 20 ? 1 : 0)),
    );
  });

  test('starts again after a failure, and after it was idle', async () => {
    await expect(check(0, () => {})).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    expect(await check(0, 1)).toHaveLength(1);
    await clock.advance(60_000);
    expect(await check(0, 0)).toEqual([]);
    await clock.advance(60_000);
  });
});
