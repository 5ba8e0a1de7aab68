// Issued credentials and default roles on two hosts, in virtual time.

import { AUTOUPDATE } from '../../../actors/access/default-roles.ts';
import { authorizedRequest } from '../../../actors/access/user-requests.ts';
import { Client } from '../../../client/index.ts';
import { UserCredentials } from '../../../daemon/signing/user-credentials.ts';
import { checkAccess } from '../../../gateway/permission.ts';
import { apiWorld, configMap } from '../../support/api-world.ts';
import { grantOf, roleOf, rule } from '../../support/rbac.ts';

test('a token works until it expires, only its hash is stored, and old credentials are removed', async () => {
  const { world, host, client, until } = await apiWorld();
  const credentials = new UserCredentials({
    world: host.kernel.world,
    context: { cluster: 'spec', server: '' },
  });
  const request = { username: 'ann', groups: [], role: { kind: 'ClusterRole', name: 'view' } };
  await until(credentials.issue({ ...request, ttlMs: -8 * 86_400_000 }));
  const { secret, credential } = await until(credentials.issue({ ...request, ttlMs: 5_000 }));
  expect(await until(credentials.list())).toEqual([credential]);
  expect(JSON.stringify(credential)).not.toContain(secret.slice(-64));
  const { items } = await until(client.list('clusterrolebindings'));
  expect(items.filter(({ metadata }) => metadata.name.startsWith('troupe:'))).toHaveLength(1);

  const check = (token: string) =>
    until(checkAccess(client, { token, attributes: { verb: 'list', resource: 'pods' } }));
  expect((await check(secret)).username).toBe('ann');
  for (const token of [`${secret}0`, 'troupe_', 'troupe_*_a'])
    await expect(check(token)).rejects.toThrow('invalid bearer token');
  await world.clock.advance(5_000);
  await expect(check(secret)).rejects.toThrow('is expired');
});

test('passes the requesting user to the actors on every host, and records it in their history', async () => {
  const { world, client, until } = await apiWorld();
  await world.host('h2');
  await world.clock.advance(10_000);
  await until(client.apply(grantOf('Zoë', [rule('create', 'configmaps roles', '*')])));
  const own = new Client({
    ...client.raw.requester,
    cluster: 'spec',
    onBehalfOf: { username: 'Zoë', groups: [] },
  });
  for (const name of 'abcdefgh') {
    await expect(until(own.create(roleOf(name, [rule('get', 'pods')], 'default')))).rejects.toThrow(
      'not currently held',
    );
    await until(own.create(configMap(name)));
    await until(client.patch('cm', name, { data: { a: 'b' } }));
    await until(own.delete('cm', name));
    expect((await until(client.history('cm', name))).changes.map(({ cause }) => cause.user)).toEqual([
      'Zoë',
      'admin',
      'Zoë',
    ]);
  }
});

test('a new host restores the default roles, except those that opt out', async () => {
  const { world, host, client, until } = await apiWorld();
  await until(client.delete('clusterroles', 'system:discovery'));
  await until(client.patch('clusterroles', 'system:basic-user', { rules: [rule('get', 'pods')] }));
  await until(
    client.patch('clusterroles', 'system:monitoring', {
      metadata: { annotations: { [AUTOUPDATE]: 'false' } },
      rules: null,
    }),
  );
  await until(host.stop());
  await world.host('h2');
  const count = async (name: string) =>
    (await until(client.resource('clusterroles').get(`system:${name}`))).rules?.length ?? 0;
  expect([await count('discovery'), await count('basic-user'), await count('monitoring')]).toEqual([1, 3, 0]);
});

test("a user's write is authorized before its YAML is parsed, and the YAML of a read is small", async () => {
  const { host, until } = await apiWorld();
  const credentials = new UserCredentials({
    world: host.kernel.world,
    context: { cluster: 'spec', server: '' },
  });
  const { credential } = await until(credentials.issue({ username: 'nobody', groups: [], ttlMs: 60_000 }));
  const send = (verb: string) => {
    const subject = `troupe.spec.user.${credential.id}.api.${verb}.configmaps.default.x`;
    const data = Buffer.from(`not: [valid${' '.repeat(5_000)}`);
    return until(
      authorizedRequest(host.kernel, { subject, data, headers: {}, reply: undefined, respond() {} }),
    );
  };
  await expect(send('create')).rejects.toMatchObject({ code: 'FORBIDDEN' });
  await expect(send('get')).rejects.toMatchObject({ code: 'TOO_LARGE' });
});
