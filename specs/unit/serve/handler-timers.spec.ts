// Named timers, schedules and `now` in mutations and handlers.
import { defineHandlers, type MutationScope, serve } from 'troupe/actors';
import { z } from 'zod';

let open: () => void;
const Alarm = defineHandlers({
  kind: 'Alarm',
  state: { rung: [] as [text: string, at: number][], cron: undefined as string | undefined, idle: '24h' },
  expireAfter: { idle: ({ state }) => state.idle },
  inputs: { ring: z.string().transform((text) => `${text}!`) },
  schedules: { chime: { cron: ({ state }) => state.cron, event: { type: 'ring', input: 'chime' } } },
  queries: { time: ({ now }) => now, rung: ({ state }) => state.rung },
  mutations: {
    ring({ state, now }, text) {
      if (text === 'broken!') throw new Error('no bell');
      state.rung.push([text, now]);
    },
    mutation: (scope, step: string) => void STEPS[step]!(scope),
    annotated: ({ now }: MutationScope<object>) => now,
    typed({ timers }) {
      timers.set('a', '1s').handler('nothing');
      // @ts-expect-error: no such method
      timers.set('a', '1s').rign('a');
      // @ts-expect-error: a query
      timers.set('a', '1s').time();
      // @ts-expect-error: not the schema's input
      timers.set('a', '1s').ring(1);
      // @ts-expect-error: not the function's input
      timers.set<typeof Alarm>('a', '1s').handler(1);
    },
  },
  handlers: {
    handler: async (scope, step: string) => void STEPS[step]!(scope),
    async slow(scope, step: string) {
      await new Promise<void>((resolve) => (open = resolve));
      STEPS[step]!(scope);
    },
    toll: async ({ state, now }, since: Date) => state.rung.push([`toll ${since.getTime()}`, now]),
  },
});
const STEPS: Record<string, (scope: any) => unknown> = {
  nothing: () => {},
  set: ({ timers }) => timers.set('a', '10s').ring('first'),
  replace: ({ timers }) => timers.set('a', 20_000).ring('second'),
  date: ({ timers, now }) => timers.set('__proto__', new Date(now + 30_000)).toll(new Date(5)),
  past: ({ timers }) => timers.set('b', new Date(0)).ring('late'),
  cancel: ({ timers }) => timers.cancel('a'),
  refused: ({ timers, refuse }) => [timers.cancel('a'), refuse('no')],
  broken: ({ timers }) => timers.set('b', 0).ring('broken'),
  schedule: ({ state }) => (state.cron = '@every 1m'),
  'schedules.chime.cron': ({ state }) => (state.cron = 'often'),
  'expireAfter.idle': ({ state }) => (state.idle = 'long'),
  'needs the method': ({ timers }) => timers.set('a', 1),
  'neither a mutation nor a handler': ({ timers }) => timers.set('a', 1).time(),
  'expected string': ({ timers }) => timers.set('a', 1).ring(1),
  'the name must be': ({ timers }) => timers.cancel(''),
  'the time must be': ({ timers }) => timers.set('a', new Date('never')),
  'pass new Date': ({ timers, now }) => timers.set('a', now + 1),
  'is a WeakMap': ({ timers }) => timers.set('a', 1).toll(new WeakMap()),
  large: ({ timers }) => timers.set('large', '1h').ring('x'.repeat(70_000)),
  'at most 131072 bytes': ({ timers }) => timers.set('a', '1h').ring('x'.repeat(70_000)),
};

async function start() {
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const app = await serve({ kinds: [Alarm], time: 'virtual', logger });
  const alarm = Alarm.of(app, 'a');
  await alarm.mutation('nothing');
  await app.advance('100s');
  const startedAt = await alarm.time();
  const rung = async () =>
    (await alarm.rung()).map(([text, at]) => `${text} ${Math.round((at - startedAt) / 1_000)}`);
  return { app, alarm, rung, [Symbol.asyncDispose]: () => app.close() };
}

describe.each(['mutation', 'handler'] as const)('in a %s', (sort) => {
  test.each([
    ['set date past', ['late! 0', 'first! 10', 'toll 5 30']],
    ['set replace', ['second! 20']],
    ['cancel set date cancel', ['toll 5 30']],
    ['set refused broken', ['first! 10']],
  ])('%s', async (steps, expected) => {
    await using site = await start();
    for (const step of steps.split(' '))
      await site.alarm[sort](step).catch((error) => expect(error.message).toBe('no'));
    await site.app.advance('1m');
    expect(await site.rung()).toEqual(expected);
    const { items } = await site.app.resource('deadletters').list();
    expect(items.map(({ spec }: any) => JSON.parse(spec.event).input)).toEqual(steps.match(/broken/g) ?? []);
  });

  test.each(['schedules.chime.cron', 'expireAfter.idle'])(
    'a state with a bad %s fails only its call',
    async (input) => {
      await using site = await start();
      const actor = site.app.actor(Alarm, 'a');
      await actor.send({ type: 'slow', input: 'nothing' });
      await actor.send({ type: sort, input });
      await actor.send({ type: 'ring', input: 'next' });
      open();
      await site.app.advance('1s');
      expect(await site.rung()).toEqual(['next! 0']);
      const { items } = await site.app.resource('deadletters').list();
      expect(items).toMatchObject([{ spec: { message: expect.stringContaining(input) } }]);
    },
  );

  test('a bad timer fails its call, and leaves the others', async () => {
    await using site = await start();
    for (const step of ['set', 'large', 'large']) await site.alarm[sort](step);
    for (const text of Object.keys(STEPS).filter((step) => step.includes(' ')))
      await expect(site.alarm[sort](text)).rejects.toThrow(text);
    await site.app.advance('1m');
    expect(await site.rung()).toEqual(['first! 10']);
  });
});

test.each([
  ['set', 'nothing', ['first! 150']],
  ['set', 'cancel', []],
  ['set', 'replace', ['second! 170']],
  ['schedule', 'nothing', ['chime! 150']],
])('a call (%s) that is due while a handler runs waits for it (%s)', async (first, input, expected) => {
  await using site = await start();
  await site.alarm.mutation(first);
  await site.app.actor(Alarm, 'a').send({ type: 'slow', input });
  await site.app.advance('150s');
  expect(await site.rung()).toEqual([]);
  open();
  await site.app.advance('25s');
  expect(await site.rung()).toEqual(expected);
});

test('a schedule must name a mutation or a handler', () => {
  const schedules = { daily: { cron: '@daily', event: { type: 'b' } } } as const;
  // @ts-expect-error: no such mutation
  const define = () => defineHandlers({ kind: 'Bad', state: {}, mutations: { a() {} }, schedules });
  expect(define).toThrow('schedules.daily.event: "b" is neither a mutation nor a handler');
});
