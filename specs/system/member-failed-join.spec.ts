// The join of a second member fails while the first one replicates its store, and is then repeated. That of a third one
// waits. The members share one address. The tests depend on their order.
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { connectWithContext } from '../../daemon/connect.ts';
import { ownEntry, readMembership, serverUrls } from '../../daemon/members/list.ts';
import { connectAdmin } from '../../daemon/members/list-store.ts';
import { readKeyFiles, saveKeyFiles } from '../../daemon/nats-server/key-files.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { roleProcesses, serverProcesses } from '../../daemon/supervision/roles.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { silentTrace, systemClock } from '../../messaging/system/index.ts';
import { withOwner } from '../../schemas/jetstream/ownership.ts';
import { Machine, WAIT } from '../support/members/machine.ts';
import { leftovers, until } from '../support/real-cluster.ts';

jest.setTimeout(600_000);

const address = `127.${1 + (process.pid % 250)}.${(process.pid >> 8) % 250}.9`;
const root = mkdtempSync('/tmp/troupe-failed-join-');
const first = new Machine('m1', address, join(root, 'm1'));
const second = new Machine('m2', address, join(root, 'm2'));
const third = new Machine('m3', address, join(root, 'm3'));

let invitation: string;

beforeAll(async () => {
  await first.must([
    'up',
    '--detach',
    '--node',
    'm1',
    '--runtime',
    'simulated',
    '--listen',
    address,
    ...WAIT,
  ]);
  invitation = await first.must(['member', 'invite', '--uses', '1']);
});

afterAll(async () => {
  const left = [];
  for (const machine of [third, second, first]) {
    await machine.run(['down', '--yes']);
    left.push(...(await leftovers(machine.directory)));
  }
  rmSync(root, { recursive: true });
  expect(left).toEqual([]);
});

test('the joining machine reports why the first member cancelled the join, and stops its processes', async () => {
  const { routePort } = ownEntry(readMembership(statePaths(first.directory).nats)!)!;
  const other = createServer((socket) => socket.destroy()).listen(routePort, address);
  await once(other, 'listening');
  const { code, stderr } = await second.join(invitation).finally(() => other.close());
  expect([code, stderr]).toEqual([1, expect.stringMatching(/joining failed: .*address already in use/)]);
  expect(roleProcesses(second.directory)).toEqual([]);
  expect(serverProcesses(statePaths(second.directory).nats)).toEqual([]);
  expect((await first.untilHealthy(1)).members).toMatchObject([{ name: 'm1' }]);
});

test("the same command then succeeds, and avoids the first member's route port", async () => {
  // A power cut during a join leaves these.
  await saveKeyFiles(statePaths(second.directory).nats, readKeyFiles(statePaths(first.directory).nats));
  expect(await second.join(invitation)).toMatchObject({ code: 0 });
  expect(await second.untilHealthy(2)).toMatchObject({ quorum: true });
});

test("both sides name the cause of a join that waits, and it finishes once a stream's owner is deleted", async () => {
  const { nats: directory, context: contextFile } = statePaths(first.directory);
  const clock = systemClock();
  const signal = new AbortController().signal;
  const { world, nats, context } = await connectWithContext({
    name: 'spec',
    clock,
    trace: silentTrace,
    signal,
    contextFile,
  });
  await using _connection = { [Symbol.asyncDispose]: () => nats.close() };
  const { cluster } = context;
  const key = 'natsstreams.default.orders';
  await using admin = await connectAdmin(
    { directory, cluster, clock },
    serverUrls(readMembership(directory)!),
  );
  const description = withOwner('', { cluster, key });
  await admin.create({
    name: 'orders',
    subjects: ['orders.>'],
    storage: 'file',
    num_replicas: 1,
    description,
  } as never);
  const bucket = await world.store.bucket(bucketsOf(cluster).objects);
  const revision = await bucket.put(key, Buffer.from('not JSON'));

  const joined = third.join(await first.must(['member', 'invite', '--uses', '1']));
  const cause = `member "m3" to finish joining: cannot read ${key}, the owner of stream`;
  for (const machine of [first, third]) {
    const isLogged = () => readFileSync(statePaths(machine.directory).log('up'), 'utf8').includes(cause);
    await until(`${machine.name} logs the cause`, () => isLogged() || undefined, 90_000);
  }
  expect((await second.run(['member', 'list'])).stderr).toContain(cause);
  const impatient = await third.run(['up', '--detach', '--wait', '3s']);
  expect(impatient.stderr).toContain(`still waiting for ${cause}`);

  await bucket.delete(key, revision);
  expect(await joined).toMatchObject({ code: 0 });
  expect((await admin.info('orders')).config.num_replicas).toBe(3);
  expect(ownEntry(readMembership(statePaths(third.directory).nats)!)).not.toHaveProperty('joinDelay');
});
