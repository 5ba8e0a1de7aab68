// Shard handover, when a host stops gracefully or a new host joins. Queued messages and effects in flight finish first,
// nothing is lost, and the next owner repeats nothing.
import { HEADER } from '../../../messaging/envelope.ts';
import { type HostOptions, idOf, RuntimeWorld, reply } from '../../support/runtime-world.ts';

/** An effect that blocks until the spec calls `end`, and then runs `last`. */
function slowWork(last?: HostOptions['onWork']) {
  const begun: string[] = [];
  let end = () => {};
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  const onWork: HostOptions['onWork'] = async (actor, stored, host) => {
    begun.push(actor.id.name);
    await ended;
    await last?.(actor, stored, host);
  };
  return { begun, end, onWork };
}

test('finishes in-flight effects during a graceful stop, and the next owner does not repeat them', async () => {
  const world = new RuntimeWorld();
  const { begun, end, onWork } = slowWork();
  const first = await world.host('h1', { onWork });
  await world.send('work', {}, 'a');
  const second = await world.host('h2', { onWork });
  await world.clock.advance(2_000);
  const stopped = first.stop();
  await world.clock.advance(500);
  expect(begun).toEqual(['a']);
  end();
  await world.clock.until(stopped);
  await world.clock.advance(200);
  expect(second.shardCount).toBe(64);
  expect(await world.send('add', {}, 'a')).toEqual(reply(1));
  expect((await world.stored('a'))!.actor).toMatchObject({
    value: 'resting',
    context: { count: 1, fired: 0 },
  });
  expect(begun).toEqual(['a']);
});

test.each([
  ['one shard', 1],
  ['two shards that are handed over', 64],
])('finishes requests between actors of %s during a graceful stop', async (_, shards) => {
  const world = new RuntimeWorld();
  world.shards = shards;
  const { begun, end, onWork } = slowWork(({ id, key }, _stored, { requester }) =>
    requester.askFromActor(id, idOf(id.name === 'a' ? 'b' : 'a'), { type: 'add' }, { from: key }),
  );
  const first = await world.host('h1', { onWork });
  for (const name of ['a', 'b']) await world.send('work', {}, name);
  const second = await world.host('h2', { onWork });
  await world.clock.advance(500);
  const stopped = first.stop();
  await world.clock.advance(100);
  end();
  await world.clock.advance(10_000);
  await stopped;
  expect(second.shardCount).toBe(shards);
  expect(begun).toEqual(['a', 'b']);
  for (const name of ['a', 'b'])
    expect((await world.stored(name))!.actor).toMatchObject({
      value: 'resting',
      context: { count: 1, fired: 0 },
    });
});

test('the next owner resumes an effect that does not finish before the handover timeout', async () => {
  const world = new RuntimeWorld();
  const { begun, end, onWork } = slowWork();
  const first = await world.host('h1', { onWork });
  await world.send('work', {}, 'a');
  const second = await world.host('h2', { onWork });
  await world.clock.advance(2_000);
  const stopped = first.stop();
  await world.clock.advance(10_000);
  await stopped;
  expect(second.shardCount).toBe(64);
  expect(begun).toEqual(['a', 'a']);
  end();
});

test('processes and answers queued messages during a graceful stop', async () => {
  const world = new RuntimeWorld();
  const first = await world.host('h1');
  await world.host('h2');
  await world.clock.advance(3_000);
  const names = Array.from({ length: 20 }, (_, index) => `c${index}`);
  // Slow writes, so that messages queue in every mailbox.
  world.network.faults = {
    onWrite: (_client, bucket) => (bucket === 'troupe_spec' ? { delayMs: 100, replyDelayMs: 100 } : 'ok'),
  };
  const answers = names.flatMap((name) =>
    [1, 2, 3].map((index) => world.request('add', { [HEADER.id]: `${name}-${index}` }, name)),
  );
  await world.clock.advance(50);
  const stopped = first.stop();
  const replies = await world.clock.until(Promise.all(answers));
  await world.clock.until(stopped);
  expect(replies).toEqual(names.flatMap(() => [reply(1), reply(2), reply(3)]));
  world.network.faults = {};
  await world.clock.advance(3_000);
  for (const name of names)
    expect([name, (await world.stored(name))!.actor.context.count]).toEqual([name, 3]);
});

test('a host that was paused past its lease does not commit when it resumes', async () => {
  const world = new RuntimeWorld();
  const { bucket } = await world.host('h1');
  // Simulates a paused process: it receives and sends nothing, and its read returns when it resumes.
  let resume = () => {};
  const resumed = new Promise<void>((resolve) => {
    resume = resolve;
  });
  const get = bucket.get.bind(bucket);
  const reads = jest.spyOn(bucket, 'get').mockImplementation(async (key) => {
    const entry = await get(key);
    await resumed;
    return entry;
  });
  const writes = jest.spyOn(bucket, 'update');
  const pendingRequest = world.request('add').catch((error: Error) => error);
  await world.clock.advance(10);
  expect(reads).toHaveBeenCalledTimes(1);
  world.network.faults = { connected: (client) => client !== 'h1' };
  world.network.refresh();
  await world.clock.advance(6_000);
  resume();
  await world.clock.advance(100);
  expect(writes).not.toHaveBeenCalled();
  await world.clock.advance(30_000);
  await pendingRequest;
});
