// The join of a second member fails while the first one replicates its store, and is then repeated. Both members share
// one address. The tests depend on their order.
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { ownEntry, readMembership } from '../../daemon/members/list.ts';
import { roleProcesses, serverProcesses } from '../../daemon/roles.ts';
import { statePaths } from '../../daemon/state-directory.ts';
import { Machine, WAIT } from '../support/members/machine.ts';
import { leftovers } from '../support/real-cluster.ts';

jest.setTimeout(600_000);

const address = `127.${1 + (process.pid % 250)}.${(process.pid >> 8) % 250}.9`;
const root = mkdtempSync('/tmp/troupe-failed-join-');
const first = new Machine('m1', address, join(root, 'm1'));
const second = new Machine('m2', address, join(root, 'm2'));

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
  for (const machine of [second, first]) {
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
  expect(await second.join(invitation)).toMatchObject({ code: 0 });
  expect(await second.untilHealthy(2)).toMatchObject({ quorum: true });
});
