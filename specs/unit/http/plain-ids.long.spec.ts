// The subjects that address an actor by its plain ID, as a NATS client in another language uses them.
import { type Cluster, startCluster } from 'troupe';
import { UserCredentials } from '../../../daemon/signing/user-credentials.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { userInbox } from '../../../messaging/user-subjects.ts';
import { apiWorld } from '../../support/api-world.ts';
import { grantOf, rule } from '../../support/rbac.ts';
import { Cart } from './cart.ts';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ definitions: [Cart], nodes: 0, time: 'virtual' });
});
afterAll(() => cluster.close());

async function request(subject: string, body?: object, headers: Record<string, string> = {}): Promise<any> {
  const { bus, subjects } = cluster.raw.requester;
  const data = body ? encode(body) : new Uint8Array();
  return decode((await bus.request(`${subjects.root}.${subject}`, data, { timeoutMs: 5_000, headers })).data);
}

const ADD = { type: 'add', cents: 3 };
const total = (id: string) => cluster.actor(Cart, { id }).ask({ type: 'total' });

test.each(['cus_AbC', 'Ada@example.com', 'a/b', '_', '=5F', '100%', '日本', 'a.api.wait.b', 'x'.repeat(600)])(
  'ID %# reaches the actor that the library addresses',
  async (id) => {
    for (const _ of [1, 2]) await request(`actor.send.carts.default.${id}`, ADD, { 'Troupe-Id': 'once' });
    expect(await request(`actor.ask.carts.default.${id}`, { type: 'total' })).toEqual({
      kind: 'Reply',
      value: 3,
    });
    expect(await total(id)).toBe(3);
    expect((await request(`actor.get.carts.default.${id}`)).metadata.uid).toBe(
      (await cluster.actor(Cart, { id }).get()).metadata.uid,
    );
  },
);

test.each(['a b', 'a..b', '*', 'line\nbreak'])(
  'the header carries the ID %j, which no subject can',
  async (id) => {
    await request('actor.send.carts.default', ADD, { 'Troupe-Actor-Id': encodeURIComponent(id) });
    expect(await total(id)).toBe(3);
  },
);

test('the api subjects still read an underscore as a dot', async () => {
  await request('api.send.carts.default.old_Id', ADD);
  expect([await total('old.Id'), await total('old_Id')]).toEqual([3, 0]);
});

test.each([
  ['actor.send.carts.default', {}, 'the subject must be'],
  ['actor.send.carts.default.a', { 'Troupe-Actor-Id': 'b' }, 'the subject must be'],
  ['actor.send.carts.default', { 'Troupe-Actor-Id': '%' }, 'percent-encoded'],
  ['actor.access.check._.a', {}, 'the verb must be one of'],
])('%s with %j is refused', async (subject, headers, message) => {
  expect(await request(subject, ADD, headers)).toMatchObject({
    code: 400,
    message: expect.stringContaining(message),
  });
});

test('a limited credential is authorized for the name that the ID has', async () => {
  const { host, client, until } = await apiWorld();
  const { world } = host.kernel;
  const credentials = new UserCredentials({ world, context: { cluster: 'spec', server: '' } });
  const { credential } = await until(credentials.issue({ username: 'ann', groups: [], ttlMs: 60_000 }));
  await until(client.apply(grantOf('ann', [rule('get', 'configmaps', '', 'a.b')])));
  const inbox = `${userInbox(credential.id)}.1`;
  const get = (id: string) =>
    new Promise((resolve) => {
      const replies = world.bus.subscribe(inbox, ({ data }) => {
        replies.unsubscribe();
        resolve((decode(data) as { code: number }).code);
      });
      world.bus.publish(
        `troupe.spec.user.${credential.id}.actor.get.configmaps.default.${id}`,
        new Uint8Array(),
        {},
        inbox,
      );
    });
  expect([await until(get('a.b')), await until(get('a_b'))]).toEqual([404, 403]);
});
