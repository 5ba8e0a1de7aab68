// Messages that wait for an actor share one commit if its behavior allows it, and each still gets its own outcome.
import type { GroupCommit } from '../../../actors/runtime/behavior.ts';
import type { Sender } from '../../../actors/runtime/sharding/router.ts';
import type { WriteFate } from '../../../messaging/memory/faults.ts';
import { type HostOptions, idOf, RuntimeWorld, reply } from '../../support/runtime-world.ts';

const KEY = 'counters.default.c';
const range = (length: number) => Array.from({ length }, (_, index) => index);
const adds = (count: number) => range(count).map(() => ({ type: 'add' }));
const replies = (count: number) => range(count).map((index) => reply(index + 1));

/** A host whose writes take 10 ms, so that messages queue up. `fateOf` gets the write's number. */
async function start(
  rules: Partial<GroupCommit> = {},
  fateOf = (_write: number): WriteFate | undefined => undefined,
) {
  const world = new RuntimeWorld();
  const groupCommit = { accepts: () => true, endsWith: () => false, wantsObject: () => false, ...rules };
  const counts = { writes: 0, effects: 0 };
  const options: HostOptions = {
    behavior: (counter) => ({ ...counter, groupCommit }),
    // It never ends, so its result causes no write.
    onWork: () => new Promise(() => (counts.effects += 1)),
  };
  const host = await world.host('h1', options);
  world.network.faults = {
    onWrite: (_client, _bucket, key) => (key === KEY ? (fateOf(++counts.writes) ?? { delayMs: 10 }) : 'ok'),
  };
  /** Sends each event from its own caller. Resolves to the replies, and to the texts of the refusals. */
  const askAll = (events: readonly object[], senderOf = (_index: number): Partial<Sender> => ({})) => {
    const ask = (event: object, index: number) =>
      world
        .router(`c${index}`)
        .ask(idOf('c'), event, { from: 'api', ...senderOf(index) })
        .then(
          ({ value }) => value,
          ({ message }) => message,
        );
    return world.clock.until(Promise.all(events.map(ask)));
  };
  return { world, host, options, counts, askAll };
}

test('200 callers get their own replies and refusals from two writes', async () => {
  const { counts, askAll } = await start();
  const events = range(200).map((index) => ({ type: 'add', ifCount: index % 10 === 5 ? -index : undefined }));
  let count = 0;
  const expected = events.map(({ ifCount }) => (ifCount ? `the count is not ${ifCount}` : reply(++count)));
  expect(await askAll(events)).toEqual(expected);
  expect(counts.writes).toBe(2);
});

test('a duplicate gets its own reply or refusal, also from the next owner', async () => {
  const { world, host, options, counts, askAll } = await start();
  const events = range(50).map((index) => ({ type: 'add', ifCount: index === 20 ? 0 : undefined }));
  const keyed = (index: number) => ({ id: `id-${index}`, identity: 'key' }) as const;
  const first = await askAll(events, keyed);
  await world.clock.until(host.stop());
  await world.host('h2', options);
  expect(await askAll(events, keyed)).toEqual(first);
  expect(first.slice(19, 22)).toEqual([reply(20), 'the count is not 0', reply(21)]);
  expect(counts.writes).toBe(1);
});

test('a duplicate that wants the object gets no reply of another member', async () => {
  const { askAll } = await start({ wantsObject: () => true });
  const keyed = (index: number) => ({ id: `id-${index}`, identity: 'key' }) as const;
  await askAll(adds(2), keyed);
  expect(await askAll(adds(2), keyed)).toEqual([expect.stringContaining('no longer retained'), reply(2)]);
});

test.each(['loseRequest', 'loseReply'] as const)(
  'each message of a group is applied once: %s',
  async (fate) => {
    const { world, askAll } = await start({}, (write) => (write === 1 ? fate : undefined));
    expect(await askAll(adds(100))).toEqual(replies(100));
    expect((await world.stored())!.actor.context.count).toBe(100);
  },
);

test('a group that loses the compare-and-set is decided again', async () => {
  const { world, counts, askAll } = await start({}, (write) => {
    if (write === 2) void overwrite();
    return write === 3 ? 'ok' : undefined;
  });
  const overwrite = async () => {
    const bucket = await world.bucket('other');
    const entry = (await bucket.get(KEY))!;
    await bucket.update(KEY, entry.value, entry.revision);
  };
  await world.send('worked');
  expect(await askAll(adds(100))).toEqual(replies(100));
  expect((await world.stored())!.actor.context.count).toBe(100);
  // The creation, the lost group, the other writer, the first message alone, and the rest.
  expect(counts.writes).toBe(5);
});

test('the effects of all members start only after the commit', async () => {
  let beforeCommit = -1;
  const { counts, askAll } = await start({}, () => {
    beforeCommit = counts.effects;
    return undefined;
  });
  await askAll(range(20).map(() => ({ type: 'work' })));
  expect({ beforeCommit, ...counts }).toEqual({ beforeCommit: 0, writes: 1, effects: 20 });
});

test.each<[string, Partial<GroupCommit>, number]>([
  ['that `accepts` rejects has its own commit', { accepts: ({ event }) => event.type === 'add' }, 3],
  ['that `endsWith` selects is the last of its group', { endsWith: ({ effects }) => effects.length > 0 }, 2],
])('a message %s', async (_title, rules, writes) => {
  const { counts, askAll } = await start(rules);
  await askAll([...adds(5), { type: 'work' }, ...adds(5)]);
  expect(counts.writes).toBe(writes);
});
