// Running work and its failures on a real NATS server, through a change of replicas and in the commands.
import { setTimeout as sleep } from 'node:timers/promises';
import { defineHandlers, serve } from 'troupe/actors';
import { troupe, until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(120_000);

test('40 jobs start once while a replica joins and their own leaves, and the commands show a failure', async () => {
  await using server = await userNats(JETSTREAM);
  let [starts, finish] = [0, () => {}];
  const finished = new Promise<void>((resolve) => (finish = resolve));
  const Parcel = defineHandlers({
    kind: 'Parcel',
    state: {},
    retry: { attempts: 3, backOffMs: 10 },
    handlers: {
      async pack() {
        starts += 1;
        await finished;
      },
      ship: async ({ attempt }) => attempt === 3 || Promise.reject(new Error('no truck')),
      isPacked: async () => true,
    },
  });
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const options = { nats: server.url, kinds: [Parcel], logger };
  const ids = Array.from({ length: 40 }, (_, index) => `p${index}`);
  await using first = await serve(options);
  await Promise.all(ids.map((id) => first.actor(Parcel, id).send({ type: 'pack' })));
  await until('all jobs run', () => starts === 40 || undefined);
  await using second = await serve(options);
  // Longer than a heartbeat and the handover that would abort the jobs.
  await sleep(4_000);
  const closed = first.close();
  await Promise.all(ids.map((id) => Parcel.of(second, `other-${id}`).ship()));
  finish();
  await closed;
  await Promise.all(ids.map((id) => Parcel.of(second, id).isPacked()));
  expect(starts).toBe(40);
  for (const command of ['describe', 'history']) {
    const { stdout } = await troupe(['--server', server.url, command, 'parcel/other-p0']);
    expect(stdout).toContain('ship failed, attempt 2 of 3: no truck');
  }
});
