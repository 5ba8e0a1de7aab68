// Activations under faults: lost replies, stale owners, full mailboxes and behaviors that throw.

import { Mailbox } from '../../../actors/runtime/activation/mailbox.ts';
import type { Behavior } from '../../../actors/runtime/behavior.ts';
import { DELETE } from '../../../actors/runtime/message.ts';
import { asTroupeError, decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type HostOptions, idOf, RuntimeWorld, reply } from '../../support/runtime-world.ts';

const KEY = 'counters.default.c';
const limits = { mailbox: 4, idleMs: 30_000, intensity: 3 };

/** Starts a host whose counter `c` is at 1. */
async function started(overrides: Partial<Behavior> = {}, onWork?: HostOptions['onWork']) {
  const world = new RuntimeWorld();
  const host = await world.host('h1', {
    onWork,
    behavior: (counter) => ({ ...counter, limits, ...overrides }),
  });
  await world.send('add');
  const context = async () => (await world.stored())!.actor.context;
  return { world, host, send: world.send, context };
}

test('replies to an unhandled event without writing', async () => {
  const { world, send, context } = await started();
  const bucket = await world.bucket();
  const before = await world.clock.until(bucket.lastRevision());
  expect(await send('nonsense')).toEqual({ accepted: false });
  expect(await world.clock.until(bucket.lastRevision())).toBe(before);
  expect(await context()).toEqual({ count: 1, fired: 0 });
});

test('repeats a stale read from a former leader when the view has a newer revision', async () => {
  const { world, host, send } = await started();
  await send('add');
  await world.clock.until(host.stop());
  await world.host('h2');
  let isStale = true;
  const onRead = (_client: string, _bucket: string, key: string) => {
    const fate = key === KEY && isStale ? 'before' : 'ok';
    if (fate === 'before') isStale = false;
    return fate;
  };
  world.network.faults = { onRead };
  expect(await send({ type: 'add', ifCount: 2 })).toEqual(reply(3));
  expect(isStale).toBe(false);
});

test('acknowledges a write whose reply was lost even if the record has been removed since', async () => {
  const { world, send } = await started();
  const rival = await world.bucket('rival');
  let isFirst = true;
  world.network.faults = {
    onWrite: (client, _bucket, key) => {
      if (client === 'rival' || key !== KEY || !isFirst) return 'ok';
      isFirst = false;
      void world.clock
        .sleep(100)
        .then(() => rival.get(KEY))
        .then((entry) => rival.delete(KEY, entry!.revision));
      return 'loseReply';
    },
  };
  expect(await send('add')).toEqual(reply(2));
  expect(await world.stored()).toBeUndefined();
});

test('completes a routed delete whose first reply is lost', async () => {
  const { world } = await started();
  const router = world.router();
  let replies = 0;
  world.network.faults = {
    onMessage: (_from, to) => (to === 'client' && replies++ === 0 ? 'drop' : 'deliver'),
  };
  const remove = () =>
    world.clock.until(router.ask(idOf('c'), { type: DELETE }, { from: 'api' }).catch((error) => error));
  expect(await remove()).toMatchObject({ value: { status: 'Success' } });
  expect(await remove()).toMatchObject({ code: 'NOT_FOUND' });
});

test('returns Timeout, not Conflict, when the leader rejects every retry of an unacknowledged write', async () => {
  const { host, send } = await started();
  const update = jest
    .spyOn(host.bucket, 'update')
    .mockRejectedValueOnce(new TroupeError('UNSURE', 'expected revision 7'))
    .mockRejectedValue(new TroupeError('STALE_REVISION', 'expected revision 7'));
  expect(await send('add')).toMatchObject({
    reason: 'Timeout',
    message: expect.stringContaining('cannot be stored right now: expected revision 7'),
  });
  expect(update).toHaveBeenCalledTimes(5);
});

test('applies a duplicate message with the same ID once', async () => {
  const { send, context } = await started();
  expect(await send('add', { [HEADER.id]: 'm1' })).toEqual(reply(2));
  expect(await send('add', { [HEADER.id]: 'm1' })).toEqual(reply(2));
  expect(await context()).toMatchObject({ count: 2 });
});

test.each([
  ["the store's reply", 'loseReply'],
  ['it', 'loseRequest'],
] as const)('applies and acknowledges a write once when %s is lost', async (_what, fate) => {
  const { world, send, context } = await started();
  let writes = 0;
  world.network.faults = {
    onWrite: (_client, _bucket, key) => (key === KEY && writes++ === 0 ? fate : 'ok'),
  };
  expect(await send('add')).toEqual(reply(2));
  expect(await context()).toMatchObject({ count: 2 });
});

test('reloads the record after a concurrent write and loses no update', async () => {
  const { world, send, context } = await started();
  const bucket = await world.bucket('rival');
  const entry = (await world.clock.until(bucket.get(KEY)))!;
  const record = decode(entry.value) as { actor: { context: { count: number } } };
  record.actor.context.count = 10;
  // Written at the same instant as the next message, so that the host's view does not show it yet.
  const rival = bucket.update(KEY, encode(record), entry.revision);
  const answer = await send('add');
  await world.clock.until(rival);
  expect(answer).toEqual(reply(11));
  expect(await context()).toMatchObject({ count: 11 });
});

test('runs an effect after its commit, with that revision', async () => {
  const seen: unknown[] = [];
  const { world, send } = await started({}, async (_actor, { revision }, host) => {
    seen.push(revision, (await host.bucket.get(KEY))?.revision);
  });
  await send('work');
  await world.clock.advance(10);
  expect(seen).toEqual([expect.any(Number), seen[0]]);
});

test('rejects a message with a lower fence than its sender has used before', async () => {
  const { send, context } = await started();
  await send('add', { [HEADER.from]: 'counters.default.a', [HEADER.fence]: '7' });
  const refused = await send('add', { [HEADER.from]: 'counters.default.a', [HEADER.fence]: '6' });
  expect(refused).toMatchObject({ kind: 'Status', details: { troupeCode: 'STALE_FENCE' } });
  expect(await context()).toMatchObject({ count: 2 });
});

test('rejects messages with 429 when the mailbox is full, and replies to every message', async () => {
  const { world, context } = await started();
  const answers = await world.clock.until(
    Promise.all(Array.from({ length: 12 }, () => world.request('add'))),
  );
  const codes = answers.map((answer) => (answer as { code?: number }).code ?? 200);
  const accepted = codes.filter((code) => code === 200).length;
  expect(new Set(codes)).toEqual(new Set([200, 429]));
  expect(await context()).toMatchObject({ count: 1 + accepted });
  expect(accepted).toBeGreaterThanOrEqual(4);
});

test('retries and then quarantines a throwing actor, keeps its state and leaves other actors running', async () => {
  const { world, send } = await started();
  await send('arm');
  const facts = world.facts();
  const dead: string[] = [];
  world.network.bus('client').subscribe(world.subjects.deadAll, ({ subject }) => dead.push(subject));
  expect(await send('throw')).toMatchObject({
    kind: 'Status',
    message: 'throw: planted',
    details: { troupeCode: 'QUARANTINED' },
  });
  const { actor } = (await world.stored())!;
  expect([actor.context.count, actor.deadlines]).toEqual([1, {}]);
  expect(actor.quarantine).toMatchObject({ event: 'throw', message: 'planted' });
  expect([facts, dead]).toEqual([[`${KEY}.quarantined`], [`troupe.spec.dead.${KEY}`]]);
  expect(world.lines.filter(({ message }) => message === 'step failed')).toHaveLength(4);
  expect(await send('add', {}, 'd')).toEqual(reply(1));
});

test('loads the record for the next message after a refused one presumed it absent', async () => {
  const { world, send } = await started({ mayPresumeAbsent: ({ event }) => event.ifCount !== undefined });
  const bucket = await world.bucket('rival');
  // The host's watch delivers another owner's write late.
  world.network.faults = { onWatch: (client) => (client === 'h1' ? { delayMs: 60_000 } : 'ok') };
  await world.clock.until(bucket.update('counters.default.d', encode(await world.stored()), 0));
  expect(await send({ type: 'add', ifCount: 1 }, {}, 'd')).toMatchObject({ reason: 'Conflict' });
  expect(await send({ type: 'reset' }, {}, 'd')).toEqual(reply(0));
  expect((await world.stored('d'))!.actor.context.count).toBe(0);
});

test('fires a deadline once even if all hosts are down when it is due', async () => {
  const { world, host, send, context } = await started();
  await send('arm');
  host.crash();
  world.network.crash('h1');
  await world.clock.advance(60_000);
  expect(await context()).toMatchObject({ fired: 0 });
  const again = await world.host('h1');
  await world.clock.advance(5_000);
  expect((await world.stored())!.actor).toMatchObject({ value: 'resting', context: { fired: 1 } });
  await world.clock.until(again.stop());
  await world.host('h1');
  await world.clock.advance(60_000);
  expect(await context()).toMatchObject({ fired: 1 });
});

test('deactivates an idle actor and reloads it with the same state', async () => {
  const { world, host, send } = await started();
  expect(host.activationCount).toBe(1);
  await world.clock.advance(50_000);
  expect(host.activationCount).toBe(0);
  expect(await send('add')).toEqual(reply(2));
});

test('maps an error without a code to INTERNAL', () => {
  expect(asTroupeError(new Error('x')).code).toBe('INTERNAL');
});

test.each(['effect.failed', 'kernel.deadline', 'record.loaded'])(
  'rejects the internal event "%s" from the bus',
  async (type) => {
    const { send } = await started();
    expect(await send(type)).toMatchObject({ kind: 'Status', details: { troupeCode: 'BAD_REQUEST' } });
  },
);

test('a mailbox is bounded by bytes', () => {
  const mailbox = new Mailbox(256);
  const push = () =>
    mailbox.push({
      origin: { type: 'host' } as const,
      event: { type: 'x' },
      id: '',
      sizeBytes: 8 * 2 ** 20,
      answer: () => {},
    });
  expect([push(), push(), push()]).toEqual([true, true, false]);
  mailbox.shift();
  expect(push()).toBe(true);
});
