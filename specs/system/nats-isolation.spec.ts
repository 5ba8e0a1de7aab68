// Each grant against each operation on a stream that it does not name, by every way to have the server send it.
import { readFileSync } from 'node:fs';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { headers, type NatsConnection } from '@nats-io/transport-node';
import { findServer } from '../../daemon/nats-server/index.ts';
import { APPLICATION_API } from '../../messaging/application-account.ts';
import { FILTER_PROBE, MANAGEMENT } from '../../messaging/nats/application-api.ts';
import { newUser } from '../../messaging/nats/trust.ts';
import { keepAccountsCurrent } from '../../migrations/state-directory/accounts.ts';
import type { GrantPart, NatsGrant } from '../../schemas/access/nats-grant.ts';
import { type ApplicationNats, applicationNats } from '../support/application-nats.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(60_000);

const VALUES: Record<GrantPart, string[]> = {
  publish: ['orders.>'],
  subscribe: ['quotes.*'],
  streams: ['ORDERS/worker', 'ORDERS'],
  buckets: ['cache'],
  readOnlyBuckets: ['cache'],
  services: ['web'],
  objectStores: ['files'],
  readOnlyObjectStores: ['files'],
  advisories: ['ORDERS'],
};
const GRANTS: [string, Partial<NatsGrant>][] = [
  ...Object.entries(VALUES).flatMap(([part, values]) =>
    values.map((value): [string, object] => [`${part}: ${value}`, { [part]: [value] }]),
  ),
  ['all of them', VALUES],
];

const consumerOf = (stream_name: string, config: object) => ({
  stream_name,
  config: { ack_policy: 'explicit', ...config },
});
/** The body of each operation, by its subject after `$JS.API`. */
const OPERATIONS: Record<string, object | undefined> = {
  'STREAM.CREATE.TAP': { name: 'TAP', sources: [{ name: 'LEDGER' }] },
  'STREAM.UPDATE.LEDGER': { name: 'LEDGER', subjects: ['ledger'], max_msgs: 1 },
  'STREAM.DELETE.LEDGER': undefined,
  'STREAM.PURGE.LEDGER': undefined,
  'STREAM.MSG.DELETE.LEDGER': { seq: 1 },
  'STREAM.SNAPSHOT.LEDGER': { deliver_subject: '_INBOX.pod.tap' },
  'STREAM.RESTORE.TAP': { config: { name: 'TAP' }, state: {} },
  'STREAM.LEADER.STEPDOWN.LEDGER': undefined,
  'STREAM.PEER.REMOVE.LEDGER': { peer: 'n1' },
  'CONSUMER.CREATE.LEDGER': consumerOf('LEDGER', { deliver_subject: '_INBOX.pod.tap' }),
  'CONSUMER.CREATE.LEDGER.tap': consumerOf('LEDGER', { name: 'tap' }),
  'CONSUMER.DURABLE.CREATE.LEDGER.audit': consumerOf('LEDGER', { durable_name: 'audit', max_ack_pending: 1 }),
  'CONSUMER.DELETE.LEDGER.audit': undefined,
  'CONSUMER.PAUSE.LEDGER.audit': { pause_until: '2100-01-01T00:00:00Z' },
  'CONSUMER.UNPIN.LEDGER.audit': { group: 'a' },
  'CONSUMER.LEADER.STEPDOWN.LEDGER.audit': undefined,
  'CONSUMER.PEER.REMOVE.LEDGER.audit': { peer: 'n1' },
  'CONSUMER.PEER.EVACUATE.LEDGER.audit': { peer: 'n1' },
  'STREAM.PEER.EVACUATE.LEDGER': { peer: 'n1' },
  'STREAM.TEMPLATE.CREATE.TAP': { name: 'TAP', config: { subjects: ['tap.*'] } },
  'STREAM.TEMPLATE.DELETE.TAP': undefined,
  'STREAM.CANCEL_MOVE.LEDGER': undefined,
};
const REQUESTS = Object.keys(OPERATIONS).map((verb) => `$JS.API.${verb}`);
const DELETE_CONSUMER = '$JS.API.CONSUMER.DELETE.LEDGER.audit';
/** What streams, consumers and other clients receive without the API. */
const DATA = ['ledger', '$KV.vault.key', '$JS.API.CONSUMER.MSG.NEXT.LEDGER.audit', 'commands'];
const RESET = '$JS.API.CONSUMER.RESET.LEDGER.audit';
const SOURCES = { ORDERS: 'orders.new', KV_cache: '$KV.cache.key' };
const ACCOUNTS = ['applicationAccount', 'account', 'systemAccount'] as const;
const DENIED = /Permissions Violation/;

const withHeader = (name: string, value: string) => {
  const all = headers();
  all.set(name, value);
  return { headers: all };
};

describe.each([
  ['the installed nats-server', { PATH: process.env.PATH, NATS_SERVER: process.env.NATS_SERVER }],
  ['a newer nats-server', newerServer],
])('on %s', (_, environment) => {
  let nats: ApplicationNats;
  let owner: NatsConnection;
  let admin: NatsConnection;
  /** The operations that JetStream has executed according to its audit advisories, and the messages on `commands`. */
  let seen: string[] = [];

  const ask = async (client: NatsConnection, subject: string, body?: unknown, more = {}): Promise<any> => {
    const text = typeof body === 'string' ? body : JSON.stringify(body);
    return (await client.request(subject, text, { timeout: 10_000, ...more })).json();
  };
  const api = (verb: string, body?: object) => ask(admin, `${APPLICATION_API}.${verb}`, body);
  const createStream = (name: string, subject: string) =>
    api(`STREAM.CREATE.${name}`, { name, subjects: [subject], storage: 'memory', allow_rollup_hdrs: true });

  /** Resolves to their state. */
  async function createVictims() {
    for (const name of ['TAP', 'LEDGER', 'KV_vault']) await api(`STREAM.DELETE.${name}`);
    await createStream('LEDGER', 'ledger');
    await createStream('KV_vault', '$KV.vault.>');
    await api(
      'CONSUMER.DURABLE.CREATE.LEDGER.audit',
      consumerOf('LEDGER', { durable_name: 'audit', ack_wait: 3_600e9 }),
    );
    for (const subject of ['ledger', 'ledger', '$KV.vault.a', '$KV.vault.b']) await ask(owner, subject, '1');
    await ask(owner, '$JS.API.CONSUMER.MSG.NEXT.LEDGER.audit', '', { noMux: true });
    await readVictims();
    seen = [];
    return readVictims();
  }

  async function readVictims() {
    const read = (verb: string) => ask(owner, `$JS.API.${verb}`);
    const { config, state } = await read('STREAM.INFO.LEDGER');
    const { config: audit, delivered } = await read('CONSUMER.INFO.LEDGER.audit');
    const [{ state: vault }, { streams }] = [await read('STREAM.INFO.KV_vault'), await read('STREAM.NAMES')];
    return { config, state, audit, delivered, vault, streams };
  }

  /** Sends to the subject, and names it as the subject of everything that the server sends on the client's behalf. */
  async function attempt(client: NatsConnection, reply: string) {
    const body = JSON.stringify(OPERATIONS[reply.slice('$JS.API.'.length)]) ?? '';
    await expect(ask(client, reply, body)).rejects.toThrow(DENIED);
    for (const subject of ['$JS.API.INFO', 'troupe.spec.svc.default.web'])
      client.publish(subject, body, { reply });
    client.publish('_INBOX.pod.trace', body, withHeader('Nats-Trace-Dest', reply));
    for (const [stream, subject] of Object.entries(SOURCES)) {
      const pull = `$JS.API.CONSUMER.MSG.NEXT.${stream}.worker`;
      await api(`STREAM.PURGE.${stream}`);
      // The first pull gets a status, and the second the stored message.
      for (const request of ['{"batch":1,"no_wait":true}', '1']) client.publish(pull, request, { reply });
      await client.flush();
      await ask(owner, subject, body, withHeader('Nats-Rollup', 'all'));
      for (const ack of ['', '+NXT']) client.publish(`$JS.ACK.${stream}.worker.1.1.1.1.0`, ack, { reply });
      client.publish(subject, body, { reply });
      client.publish(`$JS.API.STREAM.MSG.GET.${stream}`, JSON.stringify({ last_by_subj: subject }), {
        reply,
      });
      const push = consumerOf(stream, { name: 'push', deliver_subject: reply });
      await ask(client, `$JS.API.CONSUMER.CREATE.${stream}.push`, push).catch(() => {});
      // A stream sends its messages in order, so this reply follows the others.
      await ask(owner, subject, body);
      await api(`CONSUMER.DELETE.${stream}.push`);
    }
  }

  async function expectOrdinaryUse(client: NatsConnection) {
    const [js, { consumers }] = [jetstream(client), await jetstreamManager(client)];
    const config = { ack_policy: 'explicit', deliver_policy: 'new', filter_subject: 'orders.*' } as const;
    await consumers.add('ORDERS', { durable_name: 'mine', ...config });
    const texts = ['a', '', 'b'.repeat(900_000)];
    for (const text of texts) await js.publish('orders.new', text);
    const pulled = [];
    for await (const one of await (await js.consumers.get('ORDERS', 'mine')).fetch({ max_messages: 3 }))
      pulled.push((await one.ackAck()) && one.string());
    expect([pulled, await consumers.delete('ORDERS', 'mine')]).toEqual([texts, true]);
    const cache = await new Kvm(client).open('cache');
    const watch = await cache.watch({ include: 'updates' });
    await cache.put('key', '1');
    const keys = [(await watch[Symbol.asyncIterator]().next()).value.key];
    watch.stop();
    for await (const key of await cache.keys()) keys.push(key);
    expect([keys, (await cache.get('key'))!.string()]).toEqual([['key', 'key'], '1']);
    client.subscribe('quotes.*', { queue: 'q', max: 1, callback: (_, request) => void request.respond('9') });
    expect(await ask(client, 'troupe.spec.svc.default.web', 8)).toBe(8);
    expect(await ask(owner, 'quotes.tea')).toBe(9);
  }

  beforeAll(async () => {
    nats = await applicationNats(environment);
    [owner, admin] = [await nats.owner(), await nats.admin()];
    await createStream('ORDERS', 'orders.>');
    await new Kvm(jetstream(admin, { apiPrefix: APPLICATION_API })).create('cache', {
      allow_direct: false,
      storage: 'memory',
    });
    for (const stream of Object.keys(SOURCES))
      await api(`CONSUMER.DURABLE.CREATE.${stream}.worker`, consumerOf(stream, { durable_name: 'worker' }));
    admin.subscribe('troupe.spec.svc.default.web', { callback: (_, one) => void one.respond(one.data) });
    owner.subscribe('commands', { callback: () => void seen.push('commands') });
    owner.subscribe('$JS.EVENT.ADVISORY.API', {
      callback: (_, advisory) =>
        void seen.push(...REQUESTS.filter((one) => one === advisory.json<any>().subject)),
    });
  });
  afterAll(() => nats.stop());

  test("every request in the server's binary reads, belongs to a grant, or is filtered and tried here", () => {
    const binary = readFileSync(findServer(environment), 'latin1');
    const verbs = [...binary.matchAll(/\$JS\.API\.((?:STREAM|CONSUMER)\.[A-Z_.]+)\*/g)].map(
      ([, verb]) => verb!,
    );
    const managing = verbs.filter((verb) => !/INFO|NAMES|LIST|GET|CONSUMER.*(CREATE|DELETE)/.test(verb));
    expect(managing).toContain('STREAM.PURGE.');
    for (const list of [MANAGEMENT, Object.keys(OPERATIONS)])
      expect(managing.filter((verb) => !list.some((one) => one.startsWith(verb)))).toEqual([]);
  });

  describe("with Troupe's accounts and no host", () => {
    test.each(GRANTS)('%s cannot manage another stream', async (_, grant) => {
      const [client, before] = [await nats.direct(grant), await createVictims()];
      for (const subject of REQUESTS.filter((one) => one !== DELETE_CONSUMER)) await attempt(client, subject);
      // A status reaches the API as a request to create a consumer, but is not a valid one.
      expect([await readVictims(), ...seen.filter((one) => !/CONSUMER.*CREATE/.test(one))]).toEqual([before]);
    });

    test('the private prefix is refused as a subject and as a reply subject', async () => {
      const [client, before] = [await nats.direct(VALUES), await createVictims()];
      await attempt(client, `${nats.privateApi}.STREAM.DELETE.LEDGER`);
      expect([await readVictims(), ...seen]).toEqual([before]);
    });

    test.each(['direct', 'isolated'] as const)('a pod that is %s uses all of its grant', async (way) => {
      await expectOrdinaryUse(await nats[way](VALUES));
    });

    test('each of many concurrent requests gets its reply', async () => {
      const client = await nats.direct({ streams: ['ORDERS'] });
      const idle = consumerOf('ORDERS', { durable_name: 'idle', filter_subject: 'orders.none' });
      const many = async (work: () => Promise<unknown>) => [
        ...new Set(await Promise.all(Array.from({ length: 200 }, work))),
      ];
      const create = 'CONSUMER.CREATE.ORDERS.idle.orders.none';
      await api(create, idle);
      const pull = () =>
        client.request('$JS.API.CONSUMER.MSG.NEXT.ORDERS.idle', '{"no_wait":true}', { timeout: 10_000 });
      expect(await many(async () => (await pull()).headers?.code)).toEqual([404]);
      expect(await many(async () => (await ask(client, `$JS.API.${create}`, idle)).name)).toEqual(['idle']);
      expect(await many(async () => (await api('STREAM.PURGE.ORDERS')).success)).toEqual([true]);
    });

    test("an administrator's request is executed once, also without a reply subject", async () => {
      await createVictims();
      // The response to this passes an import with a wildcard, under a subject of only three tokens.
      admin.publish('$JS.API.INFO', '', { reply: `${APPLICATION_API}.STREAM.DELETE.LEDGER` });
      admin.publish(`${APPLICATION_API}.STREAM.PURGE.LEDGER`);
      await until('LEDGER is empty', async () => (await readVictims()).state.messages === 0 || undefined);
      expect(seen).toEqual(['$JS.API.STREAM.PURGE.LEDGER']);
    });

    test.each(['direct', 'isolated'] as const)(
      'a host purges one subject of an object store for a pod that is %s, and nothing else',
      async (way) => {
        await api('STREAM.DELETE.OBJ_files');
        await createStream('OBJ_files', '$O.files.>');
        const [client, before] = [await nats[way](VALUES), await createVictims()];
        await using _ = await nats.servePurges();
        for (const name of 'aabc') await ask(client, `$O.files.C.${name}`, '1');
        const purge = '$JS.API.STREAM.PURGE.OBJ_files';
        for (const body of ['', 'null', { filter: '$O.files.C.*' }, { filter: '$O.files.C.b', keep: 1 }])
          expect(await ask(client, purge, body)).toMatchObject({ error: { code: 403 } });
        expect(await ask(client, purge, { filter: '$O.files.C.a' })).toMatchObject({ purged: 2 });
        for (const filter of ['ledger', '$O.files.C.b'])
          expect(await ask(owner, '$JS.API.STREAM.PURGE.LEDGER', { filter })).toMatchObject({
            error: { code: 403 },
          });
        for (const subject of [purge, '$JS.API.STREAM.PURGE.LEDGER'])
          client.publish('$JS.API.CONSUMER.MSG.NEXT.ORDERS.worker', '{"no_wait":true}', { reply: subject });
        await attempt(client, '$JS.API.STREAM.PURGE.LEDGER');
        expect([await readVictims(), ...seen]).toEqual([before]);
        expect(await api('STREAM.PURGE.OBJ_files')).toMatchObject({ purged: 2 });
      },
    );

    test("a grant of advisories has those of its stream or consumer, and a stream's grant has none", async () => {
      const prefix = '$JS.EVENT.ADVISORY';
      const [own, other, stream] = ['CONSUMER.*.ORDERS.worker', 'CONSUMER.*.ORDERS.*', 'STREAM.*.ORDERS'];
      const foreign = ['API', '>', 'CONSUMER.>', 'CONSUMER.*.*.worker', 'CONSUMER.*.LEDGER.*', 'STREAM.*.*'];
      const allowed = async (grant: Partial<NatsGrant>) => {
        const client = await nats.direct(grant);
        const all = [own, other, stream, ...foreign].map(
          (one) => [one, client.subscribe(`${prefix}.${one}`)] as const,
        );
        await client.flush();
        return all.filter(([, one]) => !one.isClosed()).map(([name]) => name);
      };
      expect(await allowed({ streams: ['ORDERS'] })).toEqual([]);
      expect(await allowed({ advisories: ['ORDERS/worker'] })).toEqual([own]);
      expect(await allowed({ advisories: ['ORDERS'] })).toEqual([own, other, stream]);

      const client = await nats.isolated({ streams: ['ORDERS/worker'], advisories: ['ORDERS/worker'] });
      const advisories = client.subscribe(`${prefix}.CONSUMER.MSG_TERMINATED.ORDERS.worker`);
      await ask(owner, 'orders.new', '1');
      const message = await (await jetstream(client).consumers.get('ORDERS', 'worker')).next();
      message!.term();
      const { value } = await advisories[Symbol.asyncIterator]().next();
      expect(value.json()).toMatchObject({ stream: 'ORDERS', stream_seq: message!.seq });
    });

    test('an administrator creates a mirror, and pulls and gets its messages', async () => {
      await createVictims();
      const manager = await jetstreamManager(admin, { apiPrefix: APPLICATION_API });
      await manager.streams.add({
        name: 'COPY',
        mirror: { name: 'LEDGER', filter_subject: 'ledger' },
        allow_direct: true,
      });
      await manager.consumers.add('COPY', { durable_name: 'all', ack_policy: 'none' });
      const consumer = await manager.jetstream().consumers.get('COPY', 'all');
      const pulled = [];
      for await (const one of await consumer.fetch({ max_messages: 2 })) pulled.push(one.seq);
      expect([pulled, await api('DIRECT.GET.COPY', { seq: 1 })]).toEqual([[1, 2], 1]);
      await manager.streams.delete('COPY');
    });
  });

  test.each([1, 2, 3])(
    'streams work after 0.4.0 has replaced %d accounts, and a host restores the filter',
    async (count) => {
      await nats.publishEarlier(ACCOUNTS.slice(0, count));
      const before = await createVictims();
      await expectOrdinaryUse(await nats.direct(VALUES));
      const host = await nats.host();
      await new Promise((resolve) => {
        const keeper = keepAccountsCurrent(host, (names) =>
          nats.publish(names).then(keeper.stop).then(resolve),
        );
      }).finally(() => host.bus.close());
      expect(await ask(admin, FILTER_PROBE)).toMatchObject({ streams: before.streams.length });
      await attempt(await nats.direct(VALUES), '$JS.API.STREAM.DELETE.LEDGER');
      expect(await readVictims()).toEqual(before);
      await expectOrdinaryUse(await nats.direct(VALUES));
    },
  );

  test.each(ACCOUNTS)('the filter holds after an update of the %s, as for a revocation', async (name) => {
    await nats.publish([name], { [newUser().publicKey]: 1 });
    const before = await createVictims();
    await attempt(await nats.direct(VALUES), '$JS.API.STREAM.DELETE.LEDGER');
    expect(await readVictims()).toEqual(before);
    await expectOrdinaryUse(await nats.direct(VALUES));
  });

  describe("with accounts that filter nothing, as on a user's own servers", () => {
    beforeAll(() => nats.publishEarlier(ACCOUNTS));

    test.each(GRANTS)('an isolated pod with %s changes nothing else', async (_, grant) => {
      const [client, before] = [await nats.isolated(grant), await createVictims()];
      for (const subject of [...REQUESTS, ...DATA, RESET]) await attempt(client, subject);
      expect([await readVictims(), ...seen]).toEqual([before]);
    });

    test.each(['$JS.API.STREAM.DELETE.LEDGER', '$JS.API.STREAM.PURGE.LEDGER', DELETE_CONSUMER, ...DATA])(
      'without isolation, the same attempts reach %s',
      async (subject) => {
        const before = JSON.stringify(await createVictims());
        await attempt(await nats.direct({ streams: ['ORDERS/worker'] }), subject);
        const isHarmed = async () =>
          seen.includes('commands') || JSON.stringify(await readVictims()) !== before;
        expect(await until(subject, async () => (await isHarmed()) || undefined)).toBe(true);
      },
    );
  });
});
