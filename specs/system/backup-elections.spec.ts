// Which streams a backup selects when a real server's replies are replaced by those of an election.
import { connect } from '@nats-io/transport-node';
import { BackupAccounts } from '../../daemon/store/backup-accounts.ts';
import { queuesOfActors } from '../../daemon/store/backup-queues.ts';
import { NatsAdmin } from '../../messaging/nats/admin.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

test('a queue that feeds actors is selected while it and its consumer have no leader', async () => {
  await using server = await userNats(JETSTREAM);
  const nats = await connect({ servers: server.url });
  await nats.request('$JS.API.STREAM.CREATE.JOBS', JSON.stringify({ name: 'JOBS', retention: 'workqueue' }));
  await nats.close();
  jest.spyOn(NatsAdmin.prototype, 'info').mockRejectedValueOnce(new TroupeError('TIMEOUT', 'no response'));
  jest
    .spyOn(NatsAdmin.prototype, 'consumers')
    .mockResolvedValue({ consumers: [], missing: ['troupe_dev_jobs'] });
  const store = { cluster: 'dev', clock: systemClock() };
  await using accounts = new BackupAccounts(store, { url: server.url, credentials: {} });
  const { streams, excluded } = await accounts.list();
  expect([streams.map(({ name }) => name), excluded]).toEqual([['JOBS'], []]);
  expect(await queuesOfActors({ ...store, accounts } as never, streams)).toEqual(streams);
});
