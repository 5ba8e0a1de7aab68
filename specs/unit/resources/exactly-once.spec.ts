// Each request of a client has exactly one outcome, even if its attempts are lost, delayed or duplicated, or hosts crash.
import * as t from 'io-ts';
import { assign, createMachine } from 'xstate';
import { DEFAULT_KEY_RETENTION, OUTCOME_WINDOW_MS } from '../../../actors/runtime/ledger/outcomes.ts';
import { defineKind, startCluster } from '../../../index.ts';
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import type { Message } from '../../../messaging/ports.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { injectLimits } from '../../support/limits.ts';

const map = (name: string, data: object = {}, namespace = 'default') =>
  ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, namespace }, data }) as any;
const times = <T>(count: number, work: (n: number) => Promise<T>) =>
  Promise.all(Array.from({ length: count }, (_, n) => work(n)));
const codeOf = (request: Promise<unknown>) =>
  request.then(
    () => 'ok',
    (error) => error.code,
  );

async function started() {
  const world = new KernelWorld();
  const host = await world.host('h1');
  const [client, other] = [world.client(), world.client('other')];
  const run = <T>(work: Promise<T>) => world.clock.until(work);
  /** Holds back the client's first attempt of each write; `release` delivers them and returns the replies. */
  const holdFirstCopies = () => {
    const held = new Map<string, Message>();
    world.network.faults = {
      onMessage: (from, _to, subject, message) => {
        const id = message?.headers[HEADER.id] ?? '';
        if (from !== 'client' || !message?.headers[HEADER.session] || held.has(id)) return 'deliver';
        held.set(id, { ...message, subject });
        return 'drop';
      },
    };
    return () => {
      world.network.faults = {};
      const late = world.network.bus('late');
      const send = ({ subject, data, headers }: Message) =>
        late
          .request(subject, data, { timeoutMs: 30_000, headers })
          .then((reply) => decode(reply.data) as any);
      return run(Promise.all([...held.values()].map(send)));
    };
  };
  const dropReplies = (count: number) => {
    let left = count;
    world.network.faults = { onMessage: (_from, to) => (to === 'client' && left-- > 0 ? 'drop' : 'deliver') };
  };
  /** Replaces the host with one that has only the stored state. */
  const replaceHost = async () => {
    await run(host.stop());
    await world.host('h2');
  };
  return { world, client, other, run, holdFirstCopies, dropReplies, replaceHost };
}

describe('a delayed duplicate', () => {
  test('of a refused first attempt is not applied by the next owner, while its client can still write', async () => {
    const { world, client, other, run, replaceHost } = await started();
    await run(client.create(map('first')));
    const sent: Message[] = [];
    const bus = world.network.bus('duplicate');
    const listener = bus.subscribe('troupe.spec.api.delete.>', (message) => sent.push(message));
    expect(await run(codeOf(client.delete('configmaps', 'm')))).toBe('NOT_FOUND');
    listener.unsubscribe();
    await run(other.create(map('m')));
    await replaceHost();
    const { subject, data, headers } = sent[0]!;
    expect(decode((await run(bus.request(subject, data, { timeoutMs: 5_000, headers }))).data)).toMatchObject(
      { code: 410 },
    );
    expect(await run(client.patch('configmaps', 'm', { data: { a: 'b' } }))).toMatchObject({
      data: { a: 'b' },
    });
  });

  test('of a delete does not delete a new object with the same name [long]', async () => {
    const { client, other, run, holdFirstCopies, replaceHost } = await started();
    await run(times(200, (n) => other.create(map(`m${n}`))));
    const release = holdFirstCopies();
    await run(times(200, (n) => client.delete('configmaps', `m${n}`)));
    await run(times(200, (n) => other.create(map(`m${n}`, { new: 'yes' }))));
    await replaceHost();
    await release();
    const { items } = await run(other.list('configmaps', { namespace: 'default' }));
    expect(items.filter((one: any) => one.data?.new)).toHaveLength(200);
  });

  test('of a create does not recreate the deleted object', async () => {
    const { client, other, run, holdFirstCopies } = await started();
    const release = holdFirstCopies();
    const created = await run(client.create(map('m')));
    await run(other.delete('configmaps', 'm'));
    expect(await release()).toEqual([created]);
    expect(await run(codeOf(other.get('configmaps', 'm')))).toBe('NOT_FOUND');
  });

  test.each([
    ['a failed test', 'INVALID', { state: 'a' }, [{ op: 'test', path: '/data/state', value: 'b' }]],
    ['a missing object', 'NOT_FOUND', undefined, []],
  ])(
    'of a request rejected for %s is not applied when it would later pass',
    async (_why, code, data, tests) => {
      const { client, other, run, holdFirstCopies, replaceHost } = await started();
      if (data) await run(other.apply(map('m', data)));
      const release = holdFirstCopies();
      const patch = [...tests, { op: 'add', path: '/data/refused', value: 'applied' }];
      expect(await run(codeOf(client.patch('configmaps', 'm', patch, { patchType: 'json' })))).toBe(code);
      await run(other.apply(map('m', { state: 'b' })));
      await replaceHost();
      expect(await release()).toMatchObject([{ details: { troupeCode: code } }]);
      expect(((await run(other.get('configmaps', 'm'))) as any).data).toEqual({ state: 'b' });
      const { changes } = await run(other.history('configmaps', 'm'));
      expect(changes.map(({ type }) => type)).toEqual(data ? ['ADDED', 'MODIFIED'] : ['ADDED']);
    },
  );

  test('of a create rejected for a missing namespace is not applied after the namespace is created', async () => {
    const { client, other, run, holdFirstCopies } = await started();
    const release = holdFirstCopies();
    expect(await run(codeOf(client.create(map('m', {}, 'later'))))).toBe('NOT_FOUND');
    await run(other.create({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'later' } }));
    await release();
    expect(await run(codeOf(other.get('configmaps', 'later/m')))).toBe('NOT_FOUND');
  });

  test('of a no-op patch does not undo a later write', async () => {
    const { client, other, run, holdFirstCopies } = await started();
    const created = await run(other.create(map('m', { v: '1' })));
    const release = holdFirstCopies();
    expect(await run(client.patch('configmaps', 'm', { data: { v: '1' } }))).toEqual(created);
    await run(other.patch('configmaps', 'm', { data: { v: '2' } }));
    await release();
    expect(await run(other.get('configmaps', 'm'))).toMatchObject({ data: { v: '2' } });
  });

  test('of a scale or an eviction does not affect a later scale or a new pod', async () => {
    const { world, client, other, run, holdFirstCopies } = await started();
    const containers = [{ name: 'c', image: 'i' }];
    const template = { metadata: { labels: { a: 'b' } }, spec: { containers } };
    const spec = { replicas: 0, selector: { matchLabels: { a: 'b' } }, template };
    const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'p' }, spec: { containers } };
    await run(
      other.apply([pod, { apiVersion: 'apps/v1', kind: 'ReplicaSet', metadata: { name: 'r' }, spec }]),
    );
    const release = holdFirstCopies();
    await run(Promise.all([client.scale('replicasets', 'r', 0), client.evict('p')]));
    await world.clock.advance(1_000);
    await run(Promise.all([other.scale('replicasets', 'r', 1), other.create(pod)]));
    await release();
    expect((await run(other.scale('replicasets', 'r'))).spec).toEqual({ replicas: 1 });
    expect((await run(other.get('pods', 'p'))).metadata.deletionTimestamp).toBeUndefined();
  });

  test('is rejected after its session has expired, while a new client is served', async () => {
    const { world, client, other, run, holdFirstCopies } = await started();
    await run(other.create(map('m')));
    const release = holdFirstCopies();
    await run(client.patch('configmaps', 'm', { data: { v: 'old' } }));
    await world.clock.advance(2 * OUTCOME_WINDOW_MS);
    await run(other.patch('configmaps', 'm', { data: { v: 'new' } }));
    expect(await release()).toMatchObject([{ code: 410 }]);
    const patched = await run(world.client('new').patch('configmaps', 'm', { data: { w: '1' } }));
    expect(patched).toMatchObject({ data: { v: 'new', w: '1' } });
  });
});

describe('a lost reply', () => {
  test('is rebuilt from the result of that request, not from the newest version', async () => {
    const { client, run, dropReplies } = await started();
    await run(client.create(map('m')));
    dropReplies(100);
    const replies = await run(times(200, (n) => client.patch('configmaps', 'm', { data: { by: `${n}` } })));
    expect(replies.map((one: any) => Number(one.data.by))).toEqual([...replies.keys()]);
    expect(new Set(replies.map(({ metadata }) => metadata.resourceVersion)).size).toBe(200);
  });

  test('leads to TIMEOUT, not UNAVAILABLE, when no host is left', async () => {
    const world = new KernelWorld();
    const host = await world.host('h1');
    world.network.faults = { onMessage: (_from, to) => (to === 'client' ? 'drop' : 'deliver') };
    const created = codeOf(world.client().create(map('m')));
    await world.clock.advance(100);
    await world.clock.until(host.stop());
    world.network.faults = {};
    expect(await world.clock.until(created)).toBe('TIMEOUT');
  });

  test('to an Event write leads to TIMEOUT, since Event writes are not retried', async () => {
    const { client, run, dropReplies } = await started();
    dropReplies(1);
    const event = {
      apiVersion: 'v1',
      kind: 'Event',
      metadata: { name: 'e' },
      involvedObject: { namespace: 'default' },
    };
    expect(await run(codeOf(client.create(event)))).toBe('TIMEOUT');
    expect(await run(codeOf(client.get('events', 'e')))).toBe('ok');
  });
});

test('a patch that seems to change nothing is not acknowledged from an outdated record', async () => {
  const { world, client, run } = await started();
  await run(client.create(map('m', { v: '1' })));
  // The host's view lags, as on the minority side, while another owner changes the object.
  world.network.faults = { onWatch: () => ({ delayMs: 2_000 }) };
  const bucket = await world.network.store('rival').bucket('troupe_spec');
  const { key, value, revision } = (await run(bucket.get('configmaps.default.m')))!;
  const { object, actor } = decode(value) as any;
  await run(bucket.update(key, encode({ object: { ...object, data: { v: '2' } }, actor }), revision));
  await run(client.patch('configmaps', 'm', { data: { v: '1' } }));
  expect((decode((await run(bucket.get(key)))!.value) as any).object.data).toEqual({ v: '1' });
});

test('200 concurrent JSON and strategic patches each take one request', async () => {
  const { world, client, run } = await started();
  await run(client.create(map('m', { first: 'x' })));
  let requests = 0;
  world.network.faults = {
    onMessage: (from) => {
      if (from === 'client') requests += 1;
      return 'deliver';
    },
  };
  const patch = (n: number) =>
    n % 2
      ? client.patch('configmaps', 'm', [{ op: 'add', path: `/data/k${n}`, value: 'x' }], {
          patchType: 'json',
        })
      : client.patch('configmaps', 'm', { data: { [`k${n}`]: 'x' } }, { patchType: 'strategic' });
  await run(times(200, patch));
  expect(requests).toBe(200);
  expect(Object.keys(((await run(client.get('configmaps', 'm'))) as any).data)).toHaveLength(201);
});

describe('a caller-supplied request ID', () => {
  test('returns the first outcome to another client until it expires, also after a deletion', async () => {
    injectLimits(DEFAULT_KEY_RETENTION, { retentionMs: OUTCOME_WINDOW_MS });
    const { world, client, other, run, replaceHost } = await started();
    const created = await run(client.create(map('m'), { requestId: 'create-1' }));
    await run(
      times(200, (n) => client.patch('configmaps', 'm', { data: { n: `${n}` } }, { requestId: `p${n}` })),
    );
    await run(client.delete('configmaps', 'm'));
    await world.clock.advance(OUTCOME_WINDOW_MS - 1_000);
    expect(await run(other.create(map('m'), { requestId: 'create-1' }))).toEqual(created);
    await replaceHost();
    await expect(run(other.create(map('m'), { requestId: 'create-1' }))).rejects.toMatchObject({
      code: 'TIMEOUT',
      details: { applied: true },
    });
    await world.clock.advance(12_000);
    const again = await run(other.create(map('m'), { requestId: 'create-1' }));
    expect(again.metadata.uid).not.toBe(created.metadata.uid);
  });

  test('is not consumed by a dry run, and is rejected if it has control characters', async () => {
    const { client, run } = await started();
    await run(client.create(map('m'), { requestId: 'k', dryRun: true }));
    expect((await run(client.create(map('m'), { requestId: 'k' }))).metadata.resourceVersion).toMatch(
      /^\d+$/,
    );
    expect(await run(codeOf(client.create(map('n'), { requestId: 'a\r\nb' })))).toBe('BAD_REQUEST');
  });

  test.each([
    ['120 bytes', { maxBytes: 120 }],
    ['20 KiB [long]', { maxBytes: 20_480 }],
  ])(
    'gets 429 from a full outcome table of %s, which evicts nothing and does not block a delete',
    async (_size, limits) => {
      injectLimits(DEFAULT_KEY_RETENTION, limits);
      const { world, client, run } = await started();
      await run(client.create(map('m')));
      const bus = world.network.bus('raw');
      const patch = async (n: number) => {
        const options = { timeoutMs: 5_000, headers: { [HEADER.id]: `id-${n}` } };
        const subject = 'troupe.spec.api.patch.configmaps.default.m';
        return decode(
          (await run(bus.request(subject, encode({ data: { n: `${n}` } }), options))).data,
        ) as any;
      };
      let n = 0;
      while (n < 3_000 && ((await patch(n)) as any).code === undefined) n += 1;
      expect(n).toBeGreaterThan(limits.maxBytes / 50);
      expect(await patch(n)).toMatchObject({ code: 429 });
      await run(client.delete('configmaps', 'm'));
      await run(client.create(map('m', { n: 'new' })));
      await patch(0);
      expect(await run(client.get('configmaps', 'm'))).toMatchObject({ data: { n: 'new' } });
    },
  );
});

test("a create with an effect's request ID can be retried after a rejection, but never recreates a deleted object", async () => {
  const world = new KernelWorld();
  const host = await world.host('h1');
  const client = world.client();
  const id = { plural: 'configmaps', namespace: 'default', name: 'm' };
  const create = (data: object) => {
    const sender = { from: 'jobs.default.j', id: 'uid/m', identity: 'effect' } as const;
    return world.clock.until(
      codeOf(host.kernel.router.ask(id, { type: 'object.create', body: map('m', data) }, sender)),
    );
  };
  expect([await create({ 'bad key': '' }), await create({}), await create({})]).toEqual([
    'INVALID',
    'ok',
    'ok',
  ]);
  await world.clock.until(client.delete('configmaps', 'm'));
  await world.clock.advance(2 * OUTCOME_WINDOW_MS);
  expect(await create({})).toBe('CONFLICT');
});

test('400 events for one actor are each applied once while messages are lost and a host crashes [long]', async () => {
  const add = assign({ count: ({ context }: any) => context.count + 1 });
  const Counter = defineKind({
    group: 'example.dev',
    version: 'v1',
    kind: 'Counter',
    spec: t.type({}),
    events: t.type({ type: t.literal('add') }),
    machine: createMachine({ context: { count: 0 }, on: { add: { actions: add as any } } }),
    status: ({ context }) => ({ count: context.count }),
  });
  await using cluster = await startCluster({
    definitions: [Counter],
    hosts: 2,
    nodes: 0,
    time: 'virtual',
    seed: 1,
  });
  const counter = cluster.actor(Counter, 'one');
  await counter.apply({});
  await cluster.faults.delayMessages(2);
  const faults = [
    await cluster.faults.dropMessages({ percent: 5 }),
    await cluster.faults.loseWriteAcks({ percent: 1 }),
  ];
  const counts = times(400, async () => (await counter.ask({ type: 'add' })).status!.count);
  await cluster.faults.crashHost('h1');
  expect((await counts).sort((a, b) => a - b)).toEqual(Array.from({ length: 400 }, (_, n) => n + 1));
  for (const fault of faults) await fault.heal();
  expect((await counter.get()).status).toEqual({ count: 400 });
});
