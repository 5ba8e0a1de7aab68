// A request that one commit accepts and a later one completes has one outcome, which every copy of it gets.
import { JOIN_LIMITS } from '../../../actors/runtime/activation/joined-requests.ts';
import { RECEIPT_LIMITS } from '../../../actors/runtime/activation/receipt-pages.ts';
import type { ActorHandle, Behavior } from '../../../actors/runtime/behavior.ts';
import { HEADER } from '../../../messaging/envelope.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { injectLimits } from '../../support/limits.ts';
import { change, RuntimeWorld, reply } from '../../support/runtime-world.ts';

/** `call` stays pending, `finish` completes the oldest call, and `drop` forgets it. */
async function start() {
  let handle: ActorHandle;
  const behavior = (counter: Behavior): Behavior => ({
    ...counter,
    keepsReplies: true,
    groupCommit: { accepts: () => true, endsWith: ({ remove }) => remove, wantsObject: () => false },
    attach(actor) {
      handle = actor;
      const context = (): any => actor.current?.record.actor.context ?? { calls: [], count: 0 };
      return {
        pending: () => context().calls,
        decide(message) {
          const { type, name, value, fails, remove = false } = message.event as any;
          const { calls, count } = context();
          if (type === 'call') {
            const next = { calls: [...calls, actor.pendingRequest(message, name)], count: count + 1 };
            return { ...change(actor, message, { context: next }, reply('accepted')), isPending: true };
          }
          const rest = change(actor, message, { context: { calls: calls.slice(1), count } }, reply());
          const result: any = fails
            ? { error: new TroupeError('STEP_FAILED', fails) }
            : { value: reply(value) };
          if (type === 'finish') return { ...rest, remove, completes: [{ request: calls[0], result }] };
          return type === 'drop' ? rest : { ...rest, record: undefined };
        },
      };
    },
  });
  const world = new RuntimeWorld();
  world.shards = 1;
  let host = await world.host('h0', { behavior });
  let starts = 0;
  return {
    world,
    /** Resolves when the call has arrived. */
    async call(headers: Record<string, string>, name?: string) {
      const outcome = world.request({ type: 'call', name }, headers).catch((error) => error);
      await world.clock.advance(50);
      return () => world.clock.until(outcome);
    },
    async crash() {
      host.crash();
      host = await world.host(`h${++starts}`, { behavior });
      while (host.shardCount === 0) await world.clock.advance(500);
    },
    accepted: async () => (await world.stored())!.actor.context.count,
    outcomeOf: (name: string, type: string) => world.clock.until(handle.outcomeOf(name, type)),
  };
}

const keyed = (id: string) => ({ [HEADER.id]: id, [HEADER.session]: 'key' });
const APPLIED = { code: 504, details: { applied: true } };

describe.each([
  ['an ID', keyed('a')],
  ['a stamp', { [HEADER.id]: 'a', [HEADER.session]: 's 1 1 0 retry' }],
  [
    'the stamp of an outbox',
    { [HEADER.id]: 'a', [HEADER.session]: 's 1 1 0 retry outbox', [HEADER.options]: '{"wants":"reply"}' },
  ],
])('a request with %s', (_name, headers) => {
  test.each([
    [{ value: 7 }, reply(7)],
    [{ fails: 'empty' }, { message: 'empty', details: { troupeCode: 'STEP_FAILED', final: true } }],
  ])('gets %j from each owner, also if it runs for longer than IDs are remembered', async (end, outcome) => {
    const { world, call, crash, accepted } = await start();
    await call(headers);
    await world.clock.advance(150_000);
    await crash();
    await call(keyed('other'));
    const copies = [await call(headers), await call(headers)];
    await world.send({ type: 'finish', ...end });
    for (const copy of copies) expect(await copy()).toMatchObject(outcome);
    await crash();
    expect(await world.send('call', headers)).toMatchObject(outcome);
    expect(await accepted()).toBe(2);
  });

  test('is reported as applied if it ends without an outcome', async () => {
    const { world, call } = await start();
    const first = await call(headers);
    await world.send('drop');
    expect([await first(), await world.send('call', headers)]).toMatchObject([APPLIED, APPLIED]);
  });
});

test('an ID and a name give the outcome only for its event type', async () => {
  const { world, call, outcomeOf } = await start();
  await call(keyed('a'), 'n');
  expect(await world.send('drop', keyed('a'))).toMatchObject({ code: 422 });
  expect(await outcomeOf('n', 'call')).toBeUndefined();
  await world.send({ type: 'finish', value: 7 });
  expect(await world.send('drop', keyed('a'))).toMatchObject({ code: 422 });
  expect(await outcomeOf('n', 'call')).toMatchObject({ value: reply(7) });
  expect(await outcomeOf('n', 'drop')).toBeUndefined();
});

test('a result that does not fit in a tombstone is reported as lost', async () => {
  const { world, call } = await start();
  const [first, value] = [await call(keyed('a')), 'v'.repeat(100_000)];
  await world.send({ type: 'finish', value, remove: true });
  expect([await first(), await world.send('call', keyed('a'))]).toMatchObject([reply(value), APPLIED]);
});

test('beyond the limit of waiting copies, the oldest gets an unknown outcome', async () => {
  injectLimits(JOIN_LIMITS, { messages: 1 });
  const { world, call } = await start();
  const [first, second] = [await call(keyed('a')), await call(keyed('a'))];
  await world.send({ type: 'finish', value: 7 });
  expect([await first(), await second()]).toMatchObject([{ code: 504 }, reply(7)]);
});

test.each([1, 2, 3, 4])(
  'seed %i: groups, small pages and crashes leave each ID and name its result',
  async (seed) => {
    injectLimits(RECEIPT_LIMITS, { recentBytes: 60 * seed, pageBytes: 1_600 });
    const { world, crash, accepted, outcomeOf } = await start();
    const { random } = world.of(`seed-${seed}`);
    const results: string[] = [];
    let calls = 0;
    for (let round = 1; results.length < 20; round += 1) {
      for (let burst = random.below(5); burst >= 0; burst -= 1) {
        if (calls > results.length && random.below(2)) {
          results.push(`${results.length}`.padEnd([1, 200, 20_000][random.below(3)]!));
          void world.request({ type: 'finish', value: results.at(-1) });
        } else world.request({ type: 'call', name: `n${calls % 3}` }, keyed(`id-${calls++}`)).catch(() => {});
      }
      await world.clock.advance(200);
      if (round % 6 === 0) await crash();
      for (const [id, value] of results.entries())
        expect(await world.send('call', keyed(`id-${id}`))).toEqual(reply(value));
    }
    expect(await accepted()).toBe(calls);
    expect(await outcomeOf(`n${(results.length - 1) % 3}`, 'call')).toMatchObject({
      value: reply(results.at(-1)),
    });
  },
);
