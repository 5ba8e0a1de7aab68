// The option `presence`: its types, its errors, OpenAPI and `explore`.
import { defineHandlers, defineKind, serve, stepCaller } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { z } from 'zod';
import { explore } from '../../../lab/explore/explore.ts';
import { eventSchemaOf } from '../../../library/http/openapi.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';

const roomOf = (freesLock: boolean) =>
  defineHandlers({
    kind: 'Room',
    state: { online: [] as string[], holder: '' },
    mutations: {
      lock({ state, caller }) {
        // @ts-expect-error Only the mutations of presence always have a caller.
        const user: string = caller;
        if (state.online.includes(user)) state.holder ||= user;
      },
      enter: ({ state, caller }) => state.online.push(caller),
      exit({ state, caller }) {
        state.online.splice(state.online.indexOf(caller), 1);
        if (freesLock && state.holder === caller) state.holder = '';
      },
    },
    queries: { has: ({ state }, user: string) => state.online.includes(user), me: ({ caller }) => caller },
    inputs: { ...unchecked('me', 'lock'), has: z.string() },
    presence: { joined: 'enter', left: 'exit' },
  });

test('in virtual time, a stream is a member, and the methods lack the two mutations', async () => {
  const Room = roomOf(true);
  await using app = await serve({ kinds: [Room], time: 'virtual' });
  const room = Room.of(app, 'a');
  const handler = app.handler({ authorize: () => ({ caller: 'ada' }) });
  const { body } = await handler(new Request('http://localhost/actors/rooms/a/watch'));
  await app.advance(120_000);
  expect(await Promise.all(['ada', 'bob'].map(room.has))).toEqual([true, false]);
  expect(await room.me(undefined, { caller: 'bob' })).toBe('bob');
  const listener: (user: string, acknowledge: () => void) => unknown = room.has;
  expect(await listener('ada', () => {})).toBe(true);
  // @ts-expect-error Only Troupe calls it.
  await expect(room.exit()).rejects.toMatchObject({ code: 'FORBIDDEN' });
  await body!.cancel();
  await app.advance(4_000);
  expect(await room.has('ada')).toBe(false);
});

test('a wrong option names its fault', () => {
  const machine = createMachine({ on: { a: {}, b: {} } });
  const define = (presence: any) => () => defineKind({ kind: 'A', machine, presence });
  expect(define({ joined: 'a' })).toThrow('presence.left');
  expect(define({ joined: 'a', left: 'a' })).toThrow('must differ');
  expect(define({ joined: 'a', left: 'c' })).toThrow('no transition for "c"');
  expect(define({ joined: 'a', left: 'object.deleted' })).toThrow('reserved');
  expect(define({ joined: 'a', left: 'b' })).not.toThrow();
  const schedules = { daily: { cron: '@daily', event: { type: 'b' } } };
  expect(() => defineKind({ kind: 'A', machine, schedules, presence: { joined: 'a', left: 'b' } })).toThrow(
    'presence.left: a schedule may not send "b"',
  );
  const functions = { mutations: { a() {} }, handlers: { b() {} }, presence: { joined: 'a', left: 'b' } };
  expect(() => defineHandlers({ kind: 'A', state: {}, ...functions } as any)).toThrow(
    '"b" is not a mutation',
  );
});

test('OpenAPI omits the two events', () => {
  const machine = createMachine({
    on: { enter: { actions: assign({}) }, exit: { actions: assign({}) }, lock: { actions: assign({}) } },
  });
  for (const kind of [
    roomOf(true),
    defineKind({ kind: 'A', machine, presence: { joined: 'enter', left: 'exit' } }),
  ])
    expect(new Set(JSON.stringify(eventSchemaOf(kind)).match(/enter|exit|lock/g))).toEqual(new Set(['lock']));
});

test('explore finds the lock that a member keeps after leaving [long]', async () => {
  const search = (freesLock: boolean) =>
    explore(
      {
        kinds: [roomOf(freesLock)],
        always: ({ actors }) =>
          actors<any>('Room').every(({ context }) => ['', ...context.online].includes(context.holder)),
      },
      { runs: 40, maxFailures: 1 },
    );
  await expect(search(false)).rejects.toThrow(/(ada|bob) follows.*calls lock.*stops following/s);
  await search(true);
});

test('explore sends as each caller [long]', async () => {
  const machine = createMachine({
    context: {},
    on: { take: { actions: assign(() => ({ by: stepCaller() })) } },
  });
  const found = explore(
    {
      kinds: [defineKind({ kind: 'Seat', machine })],
      callers: ['owner', 'guest'],
      always: ({ actors }) => actors('Seat').every(({ context }) => context.by !== 'guest'),
    },
    { runs: 10, maxFailures: 1 },
  );
  await expect(found).rejects.toThrow('guest sends take');
});
