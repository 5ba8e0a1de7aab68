// A user loses read access when their binding is deleted: immediately if the store is reachable, and after a short
// delay otherwise.
import { RECENT_MS } from '../../../actors/runtime/store/view/freshness.ts';
import { UserCredentials } from '../../../daemon/signing/user-credentials.ts';
import { authorizeRequest, checkAccess } from '../../../gateway/permission.ts';
import type { IncomingMessage } from '../../../gateway/server.ts';
import { HEADER } from '../../../messaging/envelope.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { asUserSubject, userInbox } from '../../../messaging/user-subjects.ts';
import { apiWorld } from '../../support/api-world.ts';
import { podNamed } from '../../support/kernel-world.ts';
import { grantOf, rule } from '../../support/rbac.ts';

async function annCanRead() {
  const api = await apiWorld();
  const { host, client, until } = api;
  const context = { cluster: 'spec', server: '' };
  const credentials = new UserCredentials({ world: host.kernel.world, context });
  const issued = await until(credentials.issue({ username: 'ann', groups: [], ttlMs: 3_600_000 }));
  await until(client.apply(grantOf('ann', [rule('get list watch', 'secrets pods/log')])));
  const check = () =>
    until(checkAccess(client, { token: issued.secret, attributes: { verb: 'list', resource: 'secrets' } }));
  const revoke = () => until(client.delete('clusterrolebindings', 'ann'));
  return { ...api, ...issued, check, revoke };
}

test('a host whose view missed the deletion of a binding stops authorizing requests', async () => {
  const { world, check, revoke } = await annCanRead();
  await check();
  world.network.faults = {
    onWatch: (_client, bucket) => (bucket === 'troupe_spec' ? { delayMs: 100_000 } : 'ok'),
  };
  await revoke();
  await world.clock.advance(RECENT_MS + 1);
  await expect(check()).rejects.toMatchObject({ code: expect.stringMatching(/UNAVAILABLE|TIMEOUT/) });
});

test('a host stops authorizing without a quorum, and resumes when the quorum is restored', async () => {
  const { world, check } = await annCanRead();
  await check();
  world.network.faults = { onRead: () => 'before' };
  await world.clock.advance(RECENT_MS + 1);
  await expect(check()).rejects.toThrow('no confirmed leader');
  world.network.faults = {};
  expect((await check()).username).toBe('ann');
});

test('300 concurrent authorizations share one store read to confirm the leader', async () => {
  const { world, client, until, secret, check } = await annCanRead();
  await check();
  await world.clock.advance(60_000);
  let reads = 0;
  world.network.faults = {
    onRead: () => {
      reads += 1;
      return { delayMs: 1 };
    },
  };
  await until(Promise.all(Array.from({ length: 300 }, () => checkAccess(client, { token: secret }))));
  expect(reads).toBe(1);
});

test.each(['the binding is removed', 'the quorum is lost'])(
  'an open HTTPS request is closed when %s',
  async (what) => {
    const { world, client, until, secret, revoke } = await annCanRead();
    const socket = { destroy: jest.fn() };
    const request = {
      url: '/api/v1/secrets?watch=1',
      headers: { authorization: `Bearer ${secret}` },
      rawHeaders: [],
      socket,
    };
    const caller = await until(authorizeRequest(client, request as unknown as IncomingMessage));
    await world.clock.advance(60_000);
    expect(socket.destroy).not.toHaveBeenCalled();
    if (what === 'the quorum is lost') world.network.faults = { onRead: () => 'before' };
    else await revoke();
    await world.clock.advance(what === 'the quorum is lost' ? 60_000 : 10_000);
    expect(socket.destroy).toHaveBeenCalledTimes(1);
    caller.release?.();
  },
);

test.each([
  ['watch', 'secrets', ''],
  ['logs', 'pods', 'web'],
])('a %s of a limited NATS credential ends when the binding is removed', async (verb, plural, name) => {
  const { world, client, until, credential, revoke } = await annCanRead();
  await world.agent('n1');
  await until(client.create(podNamed('web')));
  await world.clock.advance(1_000);
  const subjects = subjectsOf('spec');
  const bus = world.network.bus('ann');
  // Stands in for a node that follows the log.
  bus.subscribe(subjects.node('n1', 'logs'), async (message) => {
    for (let line = 0; line < 50; line += 1) {
      message.respond(new Uint8Array(1));
      await world.clock.sleep(1_000);
    }
  });
  const inbox = `${userInbox(credential.id)}.1`;
  const ends: unknown[] = [];
  bus.subscribe(
    inbox,
    ({ headers }) => headers[HEADER.end] && ends.push(JSON.parse(headers[HEADER.end]!).code),
  );
  const subject = asUserSubject(subjects.api(verb, { plural, namespace: 'default', name }), credential.id);
  bus.publish(subject, new Uint8Array(), {}, inbox);
  await world.clock.advance(25_000);
  expect(ends).toEqual([]);
  await revoke();
  await world.clock.advance(10_000);
  expect(ends).toEqual([403]);
});
