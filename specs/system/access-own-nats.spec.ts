// A limited user on a server with passwords, configured as the guide describes.
import { credentialKey, credentialRecord } from '../../actors/access/credentials.ts';
import { writePlainRecord } from '../../actors/runtime/index.ts';
import { UserCredentials } from '../../daemon/signing/user-credentials.ts';
import { connect, startCluster } from '../../index.ts';
import { connectNats } from '../../messaging/nats/index.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { bindingOf } from '../support/rbac.ts';
import { until } from '../support/real-cluster.ts';
import { expectPodRuns, userNats } from '../support/user-nats.ts';

test('hosts apply RBAC and revocation to a user that the operator configured', async () => {
  const id = '0123456789ab';
  const inboxPrefix = `_INBOX_troupe-user_${id}`;
  await using server = await userNats(`jetstream { store_dir: store }
    authorization { users: [{ user: owner, password: a }, { user: ann, password: b, permissions: {
      publish: ["troupe.own.user.${id}.>", "${inboxPrefix}.>"], subscribe: ["${inboxPrefix}.>"] } }] }`);
  const owner = { servers: server.url, user: 'owner', pass: 'a' };
  await using cluster = await startCluster({ cluster: 'own', nodes: 1, nats: owner });
  await using ann = await connect({
    servers: server.url,
    cluster: 'own',
    user: 'ann',
    pass: 'b',
    inboxPrefix,
  });
  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
  const nats = await connectNats({ ...owner, ...ports, name: 'spec' });
  try {
    await expect(ann.list('pods')).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
    const credential = { id, username: 'ann', groups: [], issuedAt: 0, expiresAt: Number.MAX_SAFE_INTEGER };
    await writePlainRecord(
      await nats.store.bucket(bucketsOf('own').objects),
      credentialKey(id),
      credentialRecord(credential),
      0,
    );
    await cluster.apply(bindingOf('ann', 'ClusterRole/edit', 'default'));
    await expectPodRuns(ann);
    await expect(ann.list('nodes')).rejects.toMatchObject({ code: 'FORBIDDEN' });
    const context = { cluster: 'own', server: server.url };
    await new UserCredentials({ world: { ...ports, ...nats }, context }).revoke(credential);
    const rejection = await until('the host refuses', () =>
      ann.get('pods', 'web').then(() => undefined, String),
    );
    expect(rejection).toContain('is revoked');
  } finally {
    await nats.close();
  }
}, 30_000);
