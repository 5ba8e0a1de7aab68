// NatsStream, NatsConsumer and NatsBucket on two versions of nats-server.
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Kvm } from '@nats-io/kv';
import { connect, type NatsConnection } from '@nats-io/transport-node';
import { type Cluster, startCluster } from 'troupe';
import { FAILING } from '../../actors/cluster/jetstream/halts.ts';
import { explain } from '../../client/causes.ts';
import { natsObject, stateOf } from '../support/jetstream-objects.ts';
import { SAMPLES } from '../support/jetstream-samples.ts';
import { kubectl } from '../support/kubectl.ts';
import { injectLimits } from '../support/limits.ts';
import { newerServer } from '../support/newer-server.ts';
import { deployment, eventMessages } from '../support/policy-cluster.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, type UserNats, userNats } from '../support/user-nats.ts';

jest.setTimeout(60_000);

const metric = {
  name: 'jetstream_consumer_backlog',
  selector: { matchLabels: { stream: 'jobs', consumer: 'jobs' } },
};
const backlogAutoscaler = {
  apiVersion: 'autoscaling/v2',
  kind: 'HorizontalPodAutoscaler',
  metadata: { name: 'web' },
  spec: {
    scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' },
    minReplicas: 0,
    maxReplicas: 3,
    metrics: [
      { type: 'External', external: { metric, target: { type: 'AverageValue', averageValue: '1' } } },
    ],
  },
};

describe.each([
  ['the installed nats-server', process.env],
  ['a newer nats-server', newerServer],
])('%s', (_name, environment) => {
  let server: UserNats;
  let nats: NatsConnection;
  let cluster: Cluster;

  beforeAll(async () => {
    server = await userNats(JETSTREAM, {}, environment);
    nats = await connect({ servers: server.url });
    cluster = await startCluster({
      nats: { servers: [server.url], inboxPrefix: 'replies.troupe' },
      nodes: 0,
      api: true,
    });
  });
  afterAll(async () => {
    await cluster?.close();
    await nats?.close();
    await server?.[Symbol.asyncDispose]();
  });

  const api = async (verb: string, body?: object): Promise<any> =>
    (await nats.request(`$JS.API.${verb}`, body ? JSON.stringify(body) : '', { timeout: 20_000 })).json();
  const configOf = async (stream: string) => (await api(`STREAM.INFO.${stream}`)).config;
  /** Resolves to the reason and message of the condition Ready. */
  const apply = async (kind: string, name: string, spec: object, namespace = 'default') => {
    await cluster.apply(natsObject(kind, name, spec, namespace));
    return until(`${name} has a status`, async () => {
      const object: any = await cluster.get(`nats${kind}`, `${namespace}/${name}`);
      return stateOf(object) && `${stateOf(object)}: ${object.status.conditions[0].message}`;
    });
  };
  const remove = async (kind: string, name: string) => {
    await cluster.delete(`nats${kind}`, name);
    await until(`${name} is gone`, () =>
      cluster.get(`nats${kind}`, name).then(
        () => undefined,
        () => true,
      ),
    );
  };

  const conditionsOf = async (name: string): Promise<string> => {
    const { status }: any = await cluster.get('natsconsumer', name);
    return status.conditions.map(({ type, status }: any) => `${type}=${status}`).join();
  };

  test('reports messages that have used up max_deliver and a pause, while they last', async () => {
    await apply('Stream', 'jobs', { subjects: ['jobs'], retention: 'workqueue' });
    let changes = 0;
    /** A change of the spec makes it read JetStream at once. */
    const conditions = async () => {
      await apply('Consumer', 'jobs', { stream_name: 'jobs', max_deliver: 2, description: `${++changes}` });
      return conditionsOf('jobs');
    };
    expect(await conditions()).toBe('Ready=True');
    await nats.request('jobs', 'x', { timeout: 20_000 });
    const pull = JSON.stringify({ batch: 1, expires: 1e9 });
    const next = () =>
      nats.request('$JS.API.CONSUMER.MSG.NEXT.jobs.jobs', pull, { noMux: true, timeout: 20_000 });
    (await next()).respond('-NAK');
    const last = await next();
    expect(await conditions()).toBe('Ready=True');
    last.respond('-NAK');
    await next();
    expect(await conditions()).toBe('Ready=True,MaxDeliveriesReached=True');
    const { causes } = await explain(cluster, await cluster.get('natsconsumer', 'jobs'));
    expect(causes).toMatchObject([
      { message: expect.stringContaining('1 message that has used up max_deliver') },
    ]);
    await until('the Event', async () => (await eventMessages(cluster, 'MaxDeliveriesReached')).length === 1);
    await api('STREAM.PURGE.jobs');
    expect(await conditions()).toBe('Ready=True');
    if (environment === newerServer) {
      await api('CONSUMER.PAUSE.jobs.jobs', { pause_until: '2099-01-01T00:00:00Z' });
      expect(await conditions()).toBe('Ready=True,Paused=True');
      await nats.request('jobs', 'x', { timeout: 20_000 });
      await cluster.apply([deployment(0), backlogAutoscaler]);
      const autoscaler = cluster.resource('horizontalpodautoscalers').ref('web');
      const measured = await autoscaler.until(({ status }) => !!status?.currentMetrics?.[0]?.external);
      expect(measured.status).toMatchObject({
        desiredReplicas: 0,
        currentMetrics: [{ external: { current: { averageValue: '1' } } }],
      });
      const chain = (await explain(cluster, await cluster.get('deployment', 'web'))).causes;
      expect(chain.map(({ reason }) => reason)).toEqual(['AutoscalerProblem', 'ConsumerProblem', 'Paused']);
      await api('CONSUMER.PAUSE.jobs.jobs', {});
      expect(await conditions()).toBe('Ready=True');
      await autoscaler.until(({ status }) => status?.desiredReplicas === 1);
      await autoscaler.delete();
    }
    await remove('Consumer', 'jobs');
    await remove('Stream', 'jobs');
    await api('STREAM.DELETE.jobs');
  });

  test('reports a consumer whose messages all fail, and not one with a single bad message', async () => {
    injectLimits(FAILING, { ms: 0 });
    await apply('Stream', 'orders', { subjects: ['orders'] });
    let changes = 0;
    const conditions = async () => {
      await apply('Consumer', 'orders', { stream_name: 'orders', description: `${++changes}` });
      return conditionsOf('orders');
    };
    await conditions();
    const options = { noMux: true, timeout: 20_000 };
    const next = () => nats.request('$JS.API.CONSUMER.MSG.NEXT.orders.orders', '1', options);
    const answer = ({ reply }: { reply?: string }, text: string) => nats.request(reply!, text, options);
    const failOften = async () => {
      for (let i = 0; i < 4; i += 1) await answer(await next(), '-NAK');
    };
    await nats.request('orders', 'bad', options);
    await failOften();
    expect(await conditions()).toBe('Ready=True');
    await failOften();
    expect(await conditions()).toBe('Ready=True,NothingAcknowledged=True');
    const { causes } = await explain(cluster, await cluster.get('natsconsumer', 'orders'));
    expect(causes).toMatchObject([{ message: expect.stringContaining('no worker acknowledges one') }]);
    await until('the Event', async () => (await eventMessages(cluster, 'NothingAcknowledged')).length === 1);
    for (let round = 0; round < 3; round += 1) {
      await nats.request('orders', 'good', options);
      const [bad, good] = [await next(), await next()];
      expect([bad.string(), good.string()]).toEqual(['bad', 'good']);
      await answer(good, '+ACK');
      await answer(bad, '-NAK');
      await failOften();
      expect(await conditions()).toBe('Ready=True');
    }
    await remove('Consumer', 'orders');
    await remove('Stream', 'orders');
    await api('STREAM.DELETE.orders');
  });

  test('creates and changes a stream and its consumer, and reports a refused change', async () => {
    const orders = { name: 'ORDERS', subjects: ['orders.>'], description: 'Orders', retention: 'workqueue' };
    expect(await apply('Stream', 'orders', { ...orders, max_bytes: '1Mi' })).toMatch(/^Ready/);
    expect(await configOf('ORDERS')).toMatchObject({ max_bytes: 1_048_576, retention: 'workqueue' });
    expect(await apply('Stream', 'orders', { ...orders, max_age: '90s' })).toMatch(/^Ready/);
    const description = 'Orders [managed by Troupe: dev natsstreams.default.orders]';
    expect(await configOf('ORDERS')).toMatchObject({ max_bytes: -1, max_age: 90e9, description });
    expect(await apply('Stream', 'orders', { ...orders, storage: 'memory' })).toMatch(/^Refused: .*storage/);
    for (const id of [1, 2, 3]) await nats.request('orders.new', String(id));
    expect(await apply('Stream', 'orders', orders)).toMatch(/^Ready/);

    const worker = { stream_name: 'ORDERS', max_deliver: 5 };
    expect(await apply('Consumer', 'worker', worker)).toMatch(/^Ready/);
    const deliveries = nats.subscribe('deliveries', { max: 1 });
    nats.publish('$JS.API.CONSUMER.MSG.NEXT.ORDERS.worker', '1', { reply: 'deliveries' });
    for await (const message of deliveries) expect(message.string()).toBe('1');
    expect(await apply('Consumer', 'worker', { ...worker, ack_wait: '10m' })).toMatch(/^Ready/);
    expect((await api('CONSUMER.INFO.ORDERS.worker')).config).toMatchObject({
      ack_wait: 600e9,
      ack_policy: 'explicit',
    });
    expect(await apply('Consumer', 'worker', { ...worker, replay_policy: 'original' })).toMatch(
      /^Refused: .*replay policy/,
    );
    const flags = ['--kubeconfig', cluster.kubeconfigPath, '--cache-dir', join(server.directory, 'kubectl')];
    const run = async (...line: string[]) => (await promisify(execFile)(kubectl, [...flags, ...line])).stdout;
    const table = await run('get', 'jetstream');
    expect(table).toMatch(/natsconsumer.*\/worker +Refused +ORDERS +3 +1 /);
    expect(table).toMatch(/natsstream.*\/orders +Ready +3 /);
    expect(await run('explain', 'natsstream.spec.max_age')).toContain('max_age');

    await remove('Consumer', 'worker');
    await remove('Stream', 'orders');
    expect((await api('STREAM.INFO.ORDERS')).state).toMatchObject({ messages: 3, consumer_count: 1 });
    expect(await apply('Consumer', 'worker', { ...worker, deletionPolicy: 'Delete' })).toMatch(/^Ready/);
    await remove('Consumer', 'worker');
    expect((await api('STREAM.INFO.ORDERS')).state.consumer_count).toBe(0);
    expect(await apply('Stream', 'orders', { ...orders, deletionPolicy: 'Delete' })).toMatch(/^Ready/);
    await remove('Stream', 'orders');
    expect(await configOf('ORDERS')).toBeUndefined();
  });

  test("a zero asks for the server's default, as in JetStream", async () => {
    const stream = { subjects: [], num_replicas: 0, duplicate_window: 0, max_msgs: 0 };
    expect(await apply('Stream', 'zeros', stream)).toMatch(/^Ready/);
    const consumer = { stream_name: 'zeros', ack_wait: '0s', max_ack_pending: 0, max_waiting: 0 };
    expect(await apply('Consumer', 'zeros', consumer)).toMatch(/^Ready/);
    expect((await api('CONSUMER.INFO.zeros.zeros')).config).toMatchObject({ ack_wait: 30e9 });
  });

  test.each(Object.entries(SAMPLES))(
    'a %s from which a field is removed equals one that never had it',
    async (kind, samples) => {
      await apply('Stream', 'origin', { name: 'KV_origin', subjects: ['origin.>'], allow_direct: true });
      const base = kind === 'Consumer' ? { stream_name: 'KV_origin' } : {};
      const path = {
        Stream: 'STREAM.INFO.',
        Bucket: 'STREAM.INFO.KV_',
        Consumer: 'CONSUMER.INFO.KV_origin.',
      }[kind];
      const settings = async (name: string) => {
        const { config } = await api(`${path}${name}`);
        // JetStream cannot turn this off again. It keeps the API level in `metadata`.
        const compared = { ...config, allow_msg_ttl: undefined, metadata: config.metadata?.team };
        return JSON.parse(JSON.stringify(compared).replaceAll(name, 'NAME'));
      };
      await apply(kind, 'plain', base);
      const plain = await settings('plain');
      const [found, expected]: Record<string, unknown>[] = [{}, {}];
      const check = async ([field, sample]: [string, object], index: number) => {
        const name = `sample-${index}`;
        expect([field, await apply(kind, name, { ...base, ...sample })]).toEqual([
          field,
          expect.stringMatching(/^(Ready|Ignored)/),
        ]);
        const state = await apply(kind, name, base);
        if (/^Refused: .*(can ?not|not allowed|not be)/.test(state)) return;
        found![field] = state.startsWith('Ready') ? await settings(name) : state;
        expected![field] = plain;
      };
      await Promise.all(Object.entries(samples).map(check));
      expect(found).toEqual(expected);
      expect(found).toHaveProperty({ Stream: 'max_age', Bucket: 'ttl', Consumer: 'backoff' }[kind]!);
    },
  );

  test("a stream stores JetStream's advisories, which quote none of Troupe's objects", async () => {
    const stream = { subjects: ['$JS.EVENT.ADVISORY.>'], deletionPolicy: 'Delete' };
    expect(await apply('Stream', 'advisories', stream)).toMatch(/^Ready/);
    expect(await apply('Consumer', 'alerts', { stream_name: 'advisories' })).toMatch(/^Ready/);
    const { message } = await api('STREAM.MSG.GET.KV_troupe_dev', {
      last_by_subj: '$KV.troupe_dev.natsconsumers.default.alerts',
    });
    await api('CONSUMER.DELETE.advisories.alerts');
    const last_by_subj = '$JS.EVENT.ADVISORY.CONSUMER.DELETED.advisories.alerts';
    const last = await until(
      'the advisory',
      async () => (await api('STREAM.MSG.GET.advisories', { last_by_subj })).message,
    );
    for (let seq = 1; seq <= last.seq; seq += 1)
      expect(atob((await api('STREAM.MSG.GET.advisories', { seq })).message.data)).not.toContain(
        message.data,
      );
    await remove('Stream', 'advisories');
    for (const spec of [{ subjects: ['$JS.>'] }, { republish: { dest: '$JS.EVENT.ADVISORY.API' } }])
      await expect(apply('Stream', 'wide', spec)).rejects.toThrow(/must start with a literal token/);
  });

  test('adopts a stream only on request, keeps its other settings, and deletes only its own', async () => {
    await api('STREAM.CREATE.OLD', { name: 'OLD', subjects: ['old'], max_msgs: 7, description: 'Ours' });
    const old = { name: 'OLD', max_bytes: 4_096, deletionPolicy: 'Delete' };
    expect(await apply('Stream', 'old', old)).toMatch(/^NotAdopted: .*spec.adopt/);
    await remove('Stream', 'old');
    expect(await configOf('OLD')).toMatchObject({ max_bytes: -1, description: 'Ours' });
    expect(await apply('Stream', 'old', { ...old, adopt: true })).toMatch(/^Ready/);
    expect(await configOf('OLD')).toMatchObject({ max_bytes: 4_096, max_msgs: 7, subjects: ['old'] });
    expect(await apply('Stream', 'second', { ...old, adopt: true })).toBe(
      'Conflict: NatsStream default/old manages stream "OLD"',
    );
    await remove('Stream', 'second');
    expect((await configOf('OLD')).description).toMatch(/^Ours .*default.old]$/);
  });

  test('a bucket works with a key-value client, and can be mirrored', async () => {
    expect(await apply('Bucket', 'carts', { history: 3, ttl: '1m', max_value_size: '1Ki' })).toMatch(
      /^Ready/,
    );
    const carts = await new Kvm(nats).open('carts');
    await carts.put('ada', 'tea');
    expect((await carts.get('ada'))?.string()).toBe('tea');
    expect(await carts.status()).toMatchObject({ history: 3, ttl: 60_000 });
    expect(await apply('Bucket', 'carts', { ttl: '30s' })).toMatch(/^Ready/);
    expect(await carts.status()).toMatchObject({ history: 1, ttl: 30_000 });
    expect((await configOf('KV_carts')).allow_direct).toBe(false);
    expect(await apply('Bucket', 'copy', { mirror: { name: 'carts' } })).toMatch(/^Ready/);
    await until(
      'the value is copied',
      async () => (await api('STREAM.INFO.KV_copy')).state.messages === 1 || undefined,
    );
  });

  test('reports a setting that the server ignores', async () => {
    const isOld = nats.info!.version.startsWith('2.9.');
    const state = await apply('Stream', 'packed', { compression: 's2', metadata: { team: 'a' } });
    expect(state).toMatch(isOld ? /^Ignored: JetStream did not apply compression, metadata/ : /^Ready/);
  });

  test("does not reach Troupe's data through another stream, or through a host's inbox", async () => {
    await api('STREAM.CREATE.BACKUP', { name: 'BACKUP', mirror: { name: 'KV_troupe_dev' } });
    await api('STREAM.CREATE.FAR', { name: 'FAR', sources: [{ name: 'BACKUP' }] });
    const refused = /^Forbidden: stream "BACKUP": mirror.name/;
    expect(await apply('Stream', 'copy', { sources: [{ name: 'FAR' }] })).toMatch(refused);
    expect(await apply('Stream', 'backup', { name: 'BACKUP', adopt: true })).toMatch(refused);
    expect(await apply('Consumer', 'reader', { stream_name: 'BACKUP', deliver_subject: 'out' })).toMatch(
      refused,
    );
    expect(await apply('Stream', 'inbox', { subjects: ['replies.>'] })).toMatch(
      /^Forbidden: .*Troupe's own subjects/,
    );
    const { streams } = await api('STREAM.NAMES');
    expect(streams.filter((name: string) => ['copy', 'inbox'].includes(name))).toEqual([]);
    expect((await api('CONSUMER.INFO.BACKUP.reader')).error.description).toBe('consumer not found');
  });
});
