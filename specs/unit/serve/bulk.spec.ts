// Operations on a selection of actors, through `serve` in virtual time.
import { defineKind, serve } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { WINDOW_LIMITS } from '../../../actors/user-kinds/bulk/select.ts';
import { SELECTION_LIMITS } from '../../../actors/user-kinds/bulk/selections.ts';
import { resultOf } from '../../support/bulk-result.ts';
import { injectLimits } from '../../support/limits.ts';

const count: any = assign(({ context }: any) => ({ count: context.count + 1 }));
const Ticket: any = defineKind({
  kind: 'Ticket',
  machine: createMachine({
    context: { count: 0 },
    initial: 'open',
    on: { touch: {} },
    states: {
      open: {
        on: {
          count: { actions: count },
          close: { target: 'closed', actions: count },
          fail: { guard: () => JSON.parse('') },
        },
      },
      closed: {},
    },
  }),
});
const logger = { debug() {}, info() {}, warn() {}, error() {} };

async function appWith(tickets: number) {
  const app = await serve({ kinds: [Ticket], time: 'virtual', logger });
  const ids = Array.from({ length: tickets }, (_, at) => `t${at}`);
  await Promise.all(ids.map((id) => app.actor(Ticket, id).send({ type: 'touch' })));
  const counts = async () =>
    (await app.resource(Ticket).list()).items.map(({ status }: any) => status.context.count);
  return Object.assign(app, { counts });
}

test('a dry run counts the matches, and the operation applies its verb once to each', async () => {
  await using app = await appWith(6);
  for (const id of ['t0', 't1']) await app.actor(Ticket, id).send({ type: 'close' });
  const open = app.actors(Ticket, { fieldSelector: 'state=open' });
  expect(await open.send({ type: 'close' }, { dryRun: true })).toMatchObject({ actors: 4, succeeded: 0 });
  expect(await app.counts()).toEqual([1, 1, 0, 0, 0, 0]);
  expect(await open.send({ type: 'close' })).toMatchObject({ phase: 'Succeeded', actors: 4, succeeded: 4 });
  expect(await app.counts()).toEqual([1, 1, 1, 1, 1, 1]);
  const unhandled = await app.actors(Ticket, { all: true }).send({ type: 'count' });
  expect(unhandled).toMatchObject({ phase: 'Succeeded', succeeded: 0, unchanged: 6 });
});

test('pause, edit, resume, delete and erase apply to the actors with a label', async () => {
  await using app = await appWith(3);
  for (const id of ['t0', 't2'])
    await app.actor(Ticket, id).patch({ metadata: { labels: { tier: 'gold' } } });
  const gold = app.actors(Ticket, { labelSelector: 'tier=gold' });
  expect(await gold.pause()).toMatchObject({ succeeded: 2 });
  expect(await gold.edit({ context: { count: 7 } })).toMatchObject({ succeeded: 2 });
  expect(await resultOf(gold.delete())).toMatchObject({
    phase: 'Failed',
    failures: [{ name: 't0' }, { name: 't2' }],
  });
  expect(await gold.resume()).toMatchObject({ succeeded: 2 });
  await app.advance('1s');
  expect(await app.counts()).toEqual([7, 0, 7]);
  expect(await gold.delete()).toMatchObject({ succeeded: 2 });
  expect(await app.counts()).toEqual([0]);
  expect(await app.actors(Ticket, { all: true }).erase()).toMatchObject({ actors: 1, succeeded: 1 });
  expect(await app.counts()).toEqual([]);
});

test('it counts all failures, and names the first 20', async () => {
  await using app = await appWith(23);
  const result = await resultOf(app.actors(Ticket, { all: true }).send({ type: 'fail' }));
  expect(result).toMatchObject({ phase: 'Failed', failed: 23, succeeded: 0 });
  expect(result.failures).toHaveLength(20);
  expect(result.failures[0]).toMatchObject({ namespace: 'default', name: 't0', code: 'STEP_FAILED' });
});

test('it keeps to its rate, skips an actor that stops matching, and can be cancelled', async () => {
  await using app = await appWith(9);
  const cancelled = new AbortController();
  let closed: Promise<unknown> | undefined;
  const onProgress = ({ succeeded, skipped }: any) => {
    if (succeeded > 0) closed ??= app.actor(Ticket, 't4').send({ type: 'close' });
    if (skipped > 0) cancelled.abort();
  };
  const options = { rate: 1, onProgress, signal: cancelled.signal };
  const result = await app.actors(Ticket, { fieldSelector: 'state=open' }).send({ type: 'count' }, options);
  expect(result).toMatchObject({ phase: 'Cancelled', actors: 9, succeeded: 4, skipped: 1 });
  const { metadata, status } = (await app.resource('bulkoperations').list()).items[0]!;
  expect(Date.parse(status!.completionTime!) - Date.parse(metadata.creationTimestamp!)).toBeGreaterThan(
    3_000,
  );
  await closed;
  await app.advance('1m');
  expect(await app.counts()).toEqual([1, 1, 1, 1, 1, 0, 0, 0, 0]);
});

test('a selection that exceeds its memory is read in windows', async () => {
  injectLimits(WINDOW_LIMITS, { bytes: 1_000 });
  await using app = await appWith(20);
  const all = app.actors(Ticket, { all: true });
  expect(await all.pause({ dryRun: true })).toMatchObject({ actors: 20 });
  expect(await all.send({ type: 'count' })).toMatchObject({ actors: 20, succeeded: 20 });
  expect(new Set(await app.counts())).toEqual(new Set([1]));
});

test('an actor that is created while the operation waits for its first selection is spared', async () => {
  injectLimits(SELECTION_LIMITS, { windows: 0 });
  await using app = await appWith(1);
  const spec = { kind: 'tickets.actors.troupe.dev', verb: 'forcedelete', all: true } as const;
  await app.resource('bulkoperations').create({ metadata: { name: 'op' }, spec });
  await app.advance('1m');
  await app.actor(Ticket, 'new').send({ type: 'count' });
  injectLimits(SELECTION_LIMITS, { windows: 1 });
  await app.advance('1m');
  expect(await app.counts()).toEqual([1]);
});

test('a call with the name of an operation follows it, until that is removed a day after its end', async () => {
  await using app = await appWith(1);
  const send = (type: string) => app.actors(Ticket, { all: true }).send({ type }, { name: 'once' });
  expect(await send('count')).toEqual(await send('count'));
  await expect(send('close')).rejects.toMatchObject({
    code: 'ALREADY_EXISTS',
    message: expect.stringContaining('choose another name'),
  });
  expect(await app.counts()).toEqual([1]);
  await app.advance('23h');
  expect((await app.resource('bulkoperations').list()).items).toHaveLength(1);
  await app.advance('2h');
  expect((await app.resource('bulkoperations').list()).items).toEqual([]);
});

test('it applies to one namespace, unless all are selected', async () => {
  await using app = await appWith(1);
  await app.actor(Ticket, { namespace: 'shop', id: 'a' }).send({ type: 'touch' });
  const actorsIn = async (scope: object) =>
    (await app.actors(Ticket, { all: true, ...scope }).pause({ dryRun: true })).actors;
  expect([await actorsIn({}), await actorsIn({ namespace: 'shop' })]).toEqual([1, 1]);
  expect(await actorsIn({ allNamespaces: true })).toBe(2);
});

test('an empty selector, and an invalid selector, body or option, are refused', async () => {
  await using app = await appWith(1);
  const empty = [undefined, {}, { cause: undefined }, { labelSelector: '' }, { fieldSelector: ' ,' }];
  for (const selector of [...empty, { all: false }, { all: true, cause: 'a' }, { label: 'a=b' }])
    expect(() => app.actors(Ticket, selector as never)).toThrow('actors: selector');
  const all = app.actors(Ticket, { all: true });
  await expect(app.actors(Ticket, { fieldSelector: 'nope=1' }).pause()).rejects.toThrow('not a known field');
  await expect(app.actors(Ticket, { cause: '3f' }).retry()).rejects.toThrow('8 hexadecimal digits');
  await expect(all.send({ type: 'object.deleted' })).rejects.toThrow('is reserved');
  await expect(all.edit({})).rejects.toThrow('needs a state or a context');
  await expect(all.pause({ rate: 0 })).rejects.toThrow('options.rate');
  await expect(all.delete({ dryrun: true } as never)).rejects.toThrow('unknown option');
  expect((await app.resource('bulkoperations').list()).items).toEqual([]);
});
