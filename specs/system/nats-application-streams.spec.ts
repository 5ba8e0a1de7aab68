// What the clients and the `nats` command do to the application account's streams, with each kind of credential.
import { randomBytes } from 'node:crypto';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { type KV, Kvm } from '@nats-io/kv';
import { createInbox, type NatsConnection } from '@nats-io/transport-node';
import { podInbox, podPermissions } from '../../actors/access/service-account/pod-identity.ts';
import { withLastingRevoked } from '../../actors/cluster/joining/lasting-keys.ts';
import { revocationsOf } from '../../actors/cluster/joining/revocation.ts';
import { refuseAdministrators } from '../../daemon/signing/purges.ts';
import { ADMINISTRATOR_INBOX } from '../../messaging/application-account.ts';
import { applicationJwt, credsText, newUser } from '../../messaging/nats/trust.ts';
import { type ApplicationNats, applicationNats } from '../support/application-nats.ts';
import { newerServer } from '../support/newer-server.ts';

jest.setTimeout(60_000);

const DOMAIN = { domain: 'troupe-apps', timeout: 10_000 };

describe.each([
  ['the installed nats-server', { PATH: process.env.PATH, NATS_SERVER: process.env.NATS_SERVER }],
  ['a newer nats-server', newerServer],
])('on %s', (_, environment) => {
  let nats: ApplicationNats;
  let owner: NatsConnection;
  let admin: NatsConnection;
  let host: AsyncDisposable;

  const ask = async (client: NatsConnection, subject: string, body?: object): Promise<any> =>
    (await client.request(subject, JSON.stringify(body), { timeout: 10_000 })).json();
  const createBucket = (name: string) =>
    new Kvm(jetstream(admin, DOMAIN)).create(name, { allow_direct: false });
  const bucketOf = (client: NatsConnection, name: string) => new Kvm(client).open(name);

  /** An isolated pod with a credential that does not expire. */
  async function pod(uid: string, name: string, issuedAt = 1_000, user = newUser()) {
    const account = {
      metadata: { namespace: 'shop', name, annotations: { 'nats.troupe.dev/streams': 'ORDERS' } },
    };
    const permissions = podPermissions(account, 'spec', uid);
    const creds = credsText(
      await applicationJwt(nats.signer, { name, ...user, permissions, issuedAt }),
      user.seed,
    );
    const inboxPrefix = podInbox(account, 'spec', uid);
    const substitute = await nats.proxy.admit(uid, {
      servers: [nats.server.url],
      creds,
      inboxPrefix,
      lifetimeMs: 1,
    });
    return {
      inboxPrefix,
      client: await nats.dial(`127.0.0.1:${nats.proxyPort}`, substitute.creds, inboxPrefix),
    };
  }

  beforeAll(async () => {
    nats = await applicationNats(environment);
    [owner, admin, host] = [
      await nats.owner(),
      await nats.admin(ADMINISTRATOR_INBOX),
      await nats.servePurges(),
    ];
    await (await jetstreamManager(admin, DOMAIN)).streams.add({ name: 'ORDERS', subjects: ['orders.>'] });
  });
  afterAll(async () => {
    await host[Symbol.asyncDispose]();
    await nats.stop();
  });

  test("a durable push consumer serves the next pod of the account, which lists it, and no other account's", async () => {
    const first = await pod('first', 'worker');
    const deliver_subject = createInbox(first.inboxPrefix);
    const config = { durable_name: 'push', deliver_subject, ack_policy: 'explicit' } as const;
    await (await jetstreamManager(first.client)).consumers.add('ORDERS', config);
    await first.client.close();
    const stranger = (await pod('stranger', 'other')).client;
    expect(String(await stranger.subscribe(deliver_subject).closed)).toMatch(/Permissions Violation/);
    const { client } = await pod('next', 'worker');
    const { consumers } = await jetstreamManager(client);
    await consumers.add('ORDERS', config);
    expect((await consumers.list('ORDERS').next()).map(({ name }) => name)).toEqual(['push']);
    await ask(owner, 'orders.new', { id: 1 });
    const { value } = await client.subscribe(deliver_subject)[Symbol.asyncIterator]().next();
    expect(value.json()).toEqual({ id: 1 });
  });

  test("the revocation of a key ends one pod's credential, and admits the next pod with that key", async () => {
    const user = newUser();
    const { client } = await pod('ended', 'worker', 1_000, user);
    await nats.publish(['applicationAccount'], { [user.publicKey]: 1_000 });
    await client.closed();
    await expect(pod('ended', 'worker', 1_000, user)).rejects.toThrow(/Authorization/i);
    await expect((await pod('later', 'worker', 1_001, user)).client.flush()).resolves.toBeUndefined();
  });

  test.each(['direct', 'isolated'] as const)(
    'a writer that is %s compacts its bucket, and no other',
    async (way) => {
      await Promise.all([createBucket(way), createBucket('other')]);
      const client = await nats[way]({ buckets: [way], readOnlyBuckets: ['other'] });
      // The library's type lacks this method.
      const bucket = (await bucketOf(client, way)) as KV & {
        purgeDeletes(olderMs?: number): Promise<unknown>;
      };
      for (const key of ['a', 'b.c', 'kept']) await bucket.put(key, '1');
      for (const key of ['a', 'b.c']) await bucket.delete(key);
      await bucket.purgeDeletes();
      expect((await bucket.status()).values).toBe(3);
      await bucket.purgeDeletes(-60_000);
      expect((await bucket.status()).values).toBe(1);
      const purge = ask(client, '$JS.API.STREAM.PURGE.KV_other', { filter: '$KV.other.a' });
      await expect(purge).rejects.toThrow(/Permissions Violation/);
    },
  );

  test('an administrator reads a bucket that needs flow control, and backs it up for a restore', async () => {
    const seen = await createBucket('large');
    const bucket = await bucketOf(owner, 'large');
    for (let key = 0; key < 40; key += 1) await bucket.put(`k${key}`, randomBytes(300_000));
    for (const read of [await seen.keys(), await seen.history()]) {
      for await (const _ of read);
      expect(read.getProcessed()).toBe(40);
    }

    const inbox = admin.subscribe(createInbox(ADMINISTRATOR_INBOX));
    const request = { deliver_subject: inbox.getSubject(), no_consumers: true };
    const { config, state } = await ask(admin, '$JS.troupe-apps.API.STREAM.SNAPSHOT.KV_large', request);
    const chunks: Uint8Array[] = [];
    for await (const chunk of inbox) {
      if (chunk.data.length === 0) break;
      chunks.push(chunk.data);
      chunk.respond();
    }
    await seen.destroy();
    const { deliver_subject } = await ask(owner, '$JS.API.STREAM.RESTORE.KV_large', { config, state });
    for (const chunk of chunks) await owner.request(deliver_subject, chunk, { timeout: 10_000 });
    expect(await ask(owner, deliver_subject)).toMatchObject({ state: { messages: 40 } });
  });

  test('a task in the wrong context fails with the name of the right one', async () => {
    const { bus, close } = await nats.host();
    await using _ = { [Symbol.asyncDispose]: close };
    refuseAdministrators(bus);
    await bus.flush();
    const bucket = await createBucket('wrong');
    await expect(bucket.put('a', '1')).rejects.toThrow(/--account application/);
    const restore = await ask(admin, '$JS.troupe-apps.API.STREAM.RESTORE.A', {
      config: { name: 'A' },
      state: {},
    });
    expect(restore.error.description).toMatch(/--account application/);
    const { streams } = await jetstreamManager(owner);
    for (const task of [() => streams.add({ name: 'A' }), () => streams.delete('KV_wrong')])
      await expect(task()).rejects.toThrow(/--js-domain troupe-apps/);
  });

  test("the revocation of all pods' credentials ends no other, and admits the next pod", async () => {
    const { publicKey, upTo } = revocationsOf(withLastingRevoked(undefined, Date.now()))[0]!;
    const { client } = await pod('lost', 'worker', upTo);
    await nats.publish(['applicationAccount'], { [publicKey]: upTo });
    await client.closed();
    await expect(pod('lost', 'worker', upTo)).rejects.toThrow(/Authorization/i);
    for (const other of [owner, await nats.direct({}), (await pod('new', 'worker', upTo + 1)).client])
      await expect(other.flush()).resolves.toBeUndefined();
  });

  test("the application account reaches no other inbox of the cluster's account", async () => {
    const [other, own] = [admin.subscribe('_INBOX.host.1'), admin.subscribe(`${ADMINISTRATOR_INBOX}.x`)];
    await admin.flush();
    for (const one of [other, own]) owner.publish(one.getSubject());
    await own[Symbol.asyncIterator]().next();
    expect(other.getReceived()).toBe(0);
  });
});
