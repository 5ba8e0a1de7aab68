// Node startup with and without a connection to the cluster.

import { type JoinedWorld, joinWorld } from '../../../../actors/node/agent/registration/joined-world.ts';
import { MemoryFiles } from '../../../../drivers/files/memory.ts';
import { encode } from '../../../../messaging/envelope.ts';
import {
  ManualClock,
  type MemoryNetwork,
  memoryNetwork,
  seededRandom,
} from '../../../../messaging/memory/index.ts';
import type { Store } from '../../../../messaging/ports.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { silentTrace } from '../../../../messaging/system/index.ts';
import { OLDEST_PEER, RELEASE } from '../../../../schemas/version.ts';

let clock: ManualClock;
let network: MemoryNetwork;
let files: MemoryFiles;

beforeEach(() => {
  clock = new ManualClock();
  network = memoryNetwork({ clock, random: seededRandom(1) });
  files = new MemoryFiles();
});

const store = {} as Store;
const host = (shards: number, release: object = { troupe: RELEASE }) =>
  network
    .bus('host')
    .subscribe(subjectsOf('dev').fromNode('n1').cluster('shape'), (message) =>
      message.respond(encode({ cluster: 'dev', shards, ...release })),
    );

/** Without `connecting`, NATS never becomes reachable. */
function join(connecting?: Promise<void>, trace = silentTrace): Promise<JoinedWorld | undefined> {
  const ports = { clock, random: seededRandom(2), trace, signal: new AbortController().signal };
  const connection = (connecting ?? new Promise<void>(() => {})).then(() => ({
    bus: network.bus('n1'),
    store,
  }));
  return joinWorld({ ...ports, connecting: connection, cluster: 'dev', node: 'n1', files });
}

test('the first start waits for a host, and later starts proceed without NATS and connect when it is reachable', async () => {
  let isResolved = false;
  const first = join(Promise.resolve());
  void first.then(() => {
    isResolved = true;
  });
  await clock.advance(60_000);
  expect(isResolved).toBe(false);
  const subscription = host(16);
  expect((await clock.until(first))!.shards).toBe(16);
  subscription.unsubscribe();

  let connect!: () => void;
  const connecting = new Promise<void>((resolve) => {
    connect = resolve;
  });
  const again = (await clock.until(join(connecting)))!;
  expect([again.shards, again.world.bus.status]).toEqual([16, 'disconnected']);
  connect();
  await clock.advance(1);
  expect(again.world.bus.status).toBe('connected');
});

test('reports a changed shard count, and uses the new one on the next start', async () => {
  const former = host(16);
  await clock.until(join(Promise.resolve()));
  former.unsubscribe();
  const started = (await clock.until(join(Promise.resolve())))!;
  host(32);
  await expect(clock.until(started.refused)).rejects.toMatchObject({
    code: 'CONFLICT',
    message: 'cluster "dev" has 32 shards now, not 16',
  });
  expect((await clock.until(join()))!.shards).toBe(32);
});

test('the first start logs that it waits, until a host replies', async () => {
  const logged: string[] = [];
  const joined = join(Promise.resolve(), { ...silentTrace, log: (_level, message) => logged.push(message) });
  await clock.advance(40_000);
  host(8);
  await clock.until(joined);
  await clock.advance(60_000);
  expect(logged).toEqual(Array(2).fill(expect.stringContaining('no host has replied yet')));
});

describe('hosts of earlier releases', () => {
  const REFUSAL = {
    code: 'SETUP',
    message: expect.stringContaining(
      'a host of cluster "dev" runs Troupe 0.11.0 or older, and 0.13 runs only',
    ),
  };

  test('those of 0.11 are refused before the agent starts, also with stored settings', async () => {
    host(16, {});
    for (const _ of ['first', 'later'])
      await expect(clock.until(join(Promise.resolve()))).rejects.toMatchObject(REFUSAL);
  });

  test('those of 0.11 are refused if they answer after the agent has started', async () => {
    const current = host(16);
    await clock.until(join(Promise.resolve()));
    current.unsubscribe();
    expect(new TextDecoder().decode(await files.read('cluster.json'))).toBe('{"cluster":"dev","shards":16}');
    const started = (await clock.until(join(Promise.resolve())))!;
    host(16, {});
    await expect(clock.until(started.refused)).rejects.toMatchObject(REFUSAL);
  });

  test('one of the last release is accepted', async () => {
    host(16, { troupe: OLDEST_PEER });
    const joined = (await clock.until(join(Promise.resolve())))!;
    const errors: unknown[] = [];
    joined.refused.catch((error) => errors.push(error));
    await clock.advance(60_000);
    expect([joined.shards, errors]).toEqual([16, []]);
  });
});
