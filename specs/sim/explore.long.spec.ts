// The checks and the options of `explore`, each on a minimal kind, and the same checks in `simulate`.

import { assign, createMachine, fromPromise, sendTo } from 'xstate';
import { z } from 'zod';
import { encodeReplay } from '../../lab/explore/steps.ts';
import { explore } from '../../lab/index.ts';
import {
  actorOf,
  askActor,
  defer,
  defineHandlers,
  defineKind,
  defineLog,
  renameStates,
} from '../../library/actors/index.ts';
import { failedReport } from './support/explored-shop.ts';
import { simulationOf } from './support/scenarios.ts';

const few = { runs: 15, depth: 6 };
const DOORS = 'doors.actors.troupe.dev';
const door = (states: object, options: object = {}, on: object = {}) =>
  defineKind({
    kind: 'Door',
    machine: createMachine({
      context: { count: 0 },
      initial: 'shut',
      states: { shut: { on: { push: 'open', ...on } }, ...states },
    } as any),
    ...options,
  });
const till = (handlers: Record<string, (scope: any, input: any) => any>, options: object = {}): any =>
  defineHandlers({ kind: 'Till', state: { count: 0 }, handlers, ...options });
const other = (id: string) => (id === 'a' ? 'b' : 'a');
const throwing = assign(({ context }: any) => context.missing.field);
const counting = assign({ count: ({ context }: any) => context.count + 1 });
const bank = { charge: async () => {} };

const Stuck = door({ open: { after: { 1000: { actions: throwing } } } });
const Stopped = door({ open: { invoke: { src: fromPromise(() => Promise.reject(new Error('jammed'))) } } });
const ignoresError = {
  src: fromPromise(() => Promise.reject(new Error('jammed'))),
  onDone: 'shut',
  onError: { actions: counting },
};
const knock = ({ self }: any) => ({ id: other(self.id), event: { type: 'knock' }, timeoutMs: null });
const Deadlocked = door(
  {
    open: { after: { 1500: 'asking' }, on: { knock: { actions: defer() } } },
    asking: {
      invoke: { src: askActor(DOORS), input: knock, onDone: 'shut', onError: 'shut' },
      on: { knock: { actions: defer() } },
    },
  },
  {},
  { knock: { actions: counting } },
);
const Echo = door({
  open: {
    on: { push: { actions: sendTo(({ self }: any) => actorOf(DOORS, other(self.id)), { type: 'push' }) } },
  },
});
const Cyclic = till({ swap: async ({ call, id }) => call(Cyclic, other(id)).add(), add: async () => 1 });

describe('explore without an invariant', () => {
  test.each([
    ['stuck', Stuck, /is stuck \(StepFailed\)/],
    ['stopped', Stopped, /no onError handles/],
    ['deadlock', Deadlocked, /Door . → Door . → Door ./],
    ['deadlock', door({ open: { invoke: ignoresError } }), /can never leave open/],
    [
      'exception',
      door({ open: { entry: ({ context }: any) => context.missing.field } }),
      /the action entry of Door . throws TypeError/,
    ],
    ['endless', Echo, /is in a loop/],
    ['exception', door({ open: { entry: throwing } }), /throws on push: TypeError/],
    [
      'untested',
      door({ open: { invoke: { src: fromPromise(() => new Promise(() => {})), onError: 'shut' } } }),
      /never ends/,
    ],
  ])('fails a machine: %s', async (check, kind, message) => {
    const { failure } = await failedReport({ kinds: [kind], events: { Door: ['push'] } }, { depth: 6 });
    expect(failure).toMatchObject({ check, message: expect.stringMatching(message) });
  });

  test.each([
    ['an event leaves it', { invoke: ignoresError, on: { push: 'shut' } }],
    ['success stays in it too', { invoke: { ...ignoresError, onDone: { actions: counting } } }],
  ])('only warns about a state whose work always fails, if %s', async (_, open) => {
    const { warnings } = await explore({ kinds: [door({ open })] }, { runs: 4 });
    expect(warnings).toEqual([expect.stringContaining('threw each time that it ran: jammed')]);
  });

  test('reaches a mutation through its timer, and fails one with a mistake', async () => {
    const explored = (ring: (scope: any) => unknown) => ({
      kinds: [till({}, { mutations: { arm: ({ timers }: any) => timers.set('a', '1h').ring(), ring } })],
      events: { Till: ['arm'] },
    });
    expect(
      (
        await explore(
          explored(({ state }) => ++state.count),
          few,
        )
      ).neverReached.transitions,
    ).toEqual([]);
    const { failure } = await failedReport(explored(({ state }) => state.missing.field));
    expect(failure).toMatchObject({
      check: 'exception',
      message: expect.stringMatching(/ring of Till . throws TypeError/),
    });
  });

  test('fails handlers that call each other', async () => {
    expect((await failedReport({ kinds: [Cyclic], events: { Till: ['swap'] } })).failure.check).toBe(
      'deadlock',
    );
  });

  test('passes handlers without a key that only change state and call actors', async () => {
    const Till = till({
      add: async ({ state }) => ++state.count,
      async pass({ call }) {
        const next = call(Till, 'b');
        await next.add();
      },
    });
    expect(
      (await explore({ kinds: [Till] }, { ...few, faults: ['crash'] })).neverReached.transitions,
    ).toEqual([]);
  });

  test.each(['pay', 'post'])(
    'fails outside work after a call, unless it is safe to repeat: %s',
    async (name) => {
      const { charge } = bank;
      const Till = till({
        add: async () => 1,
        async pay({ call }) {
          await call(Till, 'b').add();
          await bank.charge();
        },
        async post({ call }) {
          await call(Till, 'b').add();
          await charge();
        },
      });
      const app = { kinds: [Till], events: { Till: [name] } };
      const { check, replay } = (await failedReport(app)).failure;
      expect(check).toBe('repeated-work');
      expect((await explore({ ...app, safeToRepeat: [`Till.${name}`] }, { replay })).passed).toBe(true);
    },
  );

  test.each([
    [
      door({ open: { entry: assign({ count: ({ event }: any) => event.by.age }) } }),
      'Door.push reads by, so it needs a sample',
    ],
    [till({ add: async (_, input) => input.cents }), 'Till.add takes an input'],
    [
      till({ add: async () => 1 }, { inputs: { add: z.string().regex(/^x\d$/) } }),
      'Till.add has a schema that refuses',
    ],
    [door({ open: {} }, { createOnMessage: false }), 'specs: { Door'],
    [door({ shut: {} }), 'nothing was tested'],
  ])('does not pass what it cannot test (%#)', async (kind, text) => {
    const { failure } = await failedReport({ kinds: [kind] }, { runs: 3 });
    expect(failure).toMatchObject({ check: 'untested', message: expect.stringContaining(text) });
  });
});

describe('explore', () => {
  test('fires a timer of 30 days before atRest, and lists what it never reached', async () => {
    const kinds = [
      door({ open: { after: { [30 * 86_400_000]: 'shut' } }, broken: { on: { mend: 'shut' } } }),
    ];
    const report = await explore(
      { kinds, atRest: ({ actors }) => actors('Door').every((one) => one.matches('shut')) },
      { runs: 4 },
    );
    expect(report).toMatchObject({
      neverReached: { states: ['Door.broken'], transitions: ['Door.broken: mend → shut'] },
      warnings: [],
    });
  });

  test('is not at rest in the moment between a timer and its commit', async () => {
    const app = {
      kinds: [door({ open: { after: { 1000: 'shut' } } })],
      atRest: ({ actors }: any) => actors('Door').every(({ value }: any) => value === 'shut'),
    };
    const push = (id: string) => ({ type: 'send' as const, kind: 'Door', id, event: { type: 'push' } });
    for (const ms of [9, 10, 11, 19, 20, 21, 30]) {
      const replay = encodeReplay({ kinds: 'Door', steps: [push('a'), { type: 'wait', ms }, push('b')] });
      expect((await explore(app, { replay })).events).toBe(2);
    }
  });

  test('checks whenIdle before a timer repairs the state, but not during work', async () => {
    const whenIdle = ({ actors }: any) => actors('Door').every(({ value }: any) => value === 'shut');
    const timed = door({ open: { after: { 60000: 'shut' } } });
    expect((await failedReport({ kinds: [timed], whenIdle })).failure.check).toBe('whenIdle');
    const working = door({ open: { invoke: { ...ignoresError, onError: 'shut' } } });
    expect((await explore({ kinds: [working], whenIdle }, { ...few, strict: false })).failures).toEqual([]);
  });

  test('does not check whenIdle between the attempts of a handler', async () => {
    const add = async ({ attempt }: any) => {
      if (attempt === 1) throw new Error('busy');
    };
    const whenIdle = ({ actors }: any) => actors('Till').every(({ value }: any) => value === 'idle');
    const pass = async ({ send, id }: any) => send(Till, id).add();
    const Till = till({ add, pass }, { retry: { attempts: 2 } });
    expect((await explore({ kinds: [Till], whenIdle }, { runs: 4, depth: 3 })).passed).toBe(true);
  });

  test('loses an action in a crash, and only then', async () => {
    const app = () => {
      const rung = new Set();
      const ring = ({ self }: any) => rung.add(self.id);
      return {
        kinds: [door({ open: { entry: ring } })],
        events: { Door: ['push'] },
        atRest: ({ actors }: any) => actors('Door').length === rung.size,
      };
    };
    expect((await failedReport(app)).summary).toMatch(/the action ring of Door . is lost in a crash/);
    expect((await explore(app, { ...few, faults: [] })).passed).toBe(true);
  });

  test('comes to rest beside a periodic timer', async () => {
    const kinds = [door({ open: { after: { 1000: { target: 'open', reenter: true, actions: counting } } } })];
    const atRest = jest.fn();
    await explore({ kinds, atRest }, { runs: 3 });
    expect(atRest).toHaveBeenCalledTimes(3);
  });

  test('gives invariants the outcomes of calls, and fakes virtual time', async () => {
    const report = await explore(
      ({ sleep, now }) => ({
        kinds: [
          till({
            add: async ({ state }) => {
              const start = now();
              await sleep(300);
              state.count += 1;
              return now() - start;
            },
          }),
        ],
        ids: { Till: ['only'] },
        safeToRepeat: ['add'],
        atRest: ({ actors, calls }) =>
          expect(calls.map(({ reply }) => reply)).toEqual(Array(actors('Till')[0]!.context.count).fill(300)),
      }),
      few,
    );
    expect(report.events).toBeGreaterThan(few.runs);
  });

  test('shrinks values, draws the path, repeats with its seed, and reads TROUPE_REPLAY', async () => {
    const events = z.object({ type: z.literal('push'), force: z.number().min(2).max(900) });
    const app = {
      kinds: [door({ open: {} }, { events })],
      events: { Door: ['push'] },
      always: ({ actors }: any) => actors('Door').length === 0,
    };
    const [first, second] = await Promise.all([failedReport(app), failedReport(app)]);
    expect(second).toEqual(first);
    expect(first.summary).toContain('a client sends push { force: 2 }');
    expect(first.summary).toContain('    ○ shut\n        ━━ push ━━▶ open  (1)\n    ● open');
    process.env.TROUPE_REPLAY = first.failure.replay;
    try {
      expect((await failedReport(app)).summary).toContain('The replayed run');
      expect((await explore({ kinds: [till({ add: async () => 1 })] }, { runs: 2 })).runs).toBe(2);
    } finally {
      delete process.env.TROUPE_REPLAY;
    }
  });

  test('fails a release that lacks an upgrade, and passes one that has it', async () => {
    const app = (upgrades: unknown[]) => ({
      from: [door({ open: {} })],
      kinds: [door({ ajar: {} }, { upgrades }, { push: 'ajar' })],
      events: { Door: ['push'] },
    });
    expect((await failedReport(app([]))).failure.check).toBe('deploy');
    expect(
      (await explore(app([renameStates({ up: { open: 'ajar' }, down: { ajar: 'open' } })]), { runs: 25 }))
        .warnings,
    ).toEqual([]);
  });

  test('finds an upgrade whose down is wrong', async () => {
    const scaled = (factor: number) => (record: any) => ({
      ...record,
      actor: { ...record.actor, context: { count: record.actor.context.count * factor } },
    });
    // What `down` loses is kept, so it does harm only when the earlier release changes the value.
    const release = (step: number, upgrades: unknown[]) => {
      const add = assign({ count: ({ context }: any) => context.count + step });
      return [door({ open: { entry: add, on: { push: { actions: add } } } }, { upgrades })];
    };
    const app = (downFactor: number) => ({
      from: release(1, []),
      kinds: release(1_024, [{ name: 'scale', up: scaled(1_024), down: scaled(downFactor) }]),
      events: { Door: ['push'] },
      atRest: ({ actors }: any) => actors('Door').every(({ context }: any) => context.count < 1_024 ** 2),
    });
    expect((await failedReport(app(1))).failure.check).toBe('atRest');
    expect((await explore(app(1 / 1_024), { runs: 25 })).runs).toBe(25);
  });

  test('only warns about a rollback that needs a move', async () => {
    const app = {
      from: [door({ open: {} })],
      kinds: [door({ open: { on: { lock: 'locked' } }, locked: {} })],
    };
    expect((await explore(app, { runs: 40 })).warnings).toEqual([expect.stringContaining('--move locked')]);
  });

  test.each([
    [{ kinds: [] }, {}, 'app.kinds'],
    [{ kinds: [Stuck], atrest: () => true }, {}, 'atrest'],
    [{ kinds: [Stuck], ids: { Gate: [] } }, {}, 'the kinds are Door'],
    [{ kinds: [Stuck], events: { Door: ['pull'] } }, {}, 'no event "pull"'],
    [{ kinds: [Stuck] }, { replay: 'r1abc' }, 'options.replay'],
    [{ kinds: [Stuck] }, { runs: 0 }, 'options.runs'],
  ])('refuses an invalid option (%#)', async (app, options, text) => {
    await expect(explore(app, options)).rejects.toMatchObject({
      code: 'BAD_REQUEST',
      message: expect.stringContaining(text),
    });
  });
});

describe('simulate', () => {
  const run = (kind: any, type: string, more: object) => {
    const steps = ['a', 'b'].map((id) => ({
      type: 'send' as const,
      object: `${kind.kind.singular}/${id}`,
      event: { type },
      at: '1s',
    }));
    return simulationOf({
      definitions: [kind],
      scenario: { cluster: { nodes: 1 }, duration: '12s', steps, ...more },
      seeds: 1,
      shrink: false,
    });
  };

  test.each([
    ['is stuck', Stuck],
    ['has stopped', Stopped],
    ['is in a deadlock', Deadlocked],
  ])('does not converge if an actor that an event has created %s', async (text, kind) => {
    const result = await run(kind, 'push', { invariants: [{ type: 'converges', within: '5s' }] });
    expect(result).toMatchObject({ passed: false, summary: expect.stringContaining(text) });
  });

  test('warns about a repeated handler only if it does not read its key', async () => {
    const Till = till({ pay: async () => bank.charge(), payOnce: async ({ key }) => key });
    const faults = [{ type: 'step-crash', at: '0s' }];
    expect(await run(Till, 'pay', { faults })).toMatchObject({
      passed: true,
      summary: expect.stringContaining('pay of Till ran again'),
    });
    expect((await run(Till, 'payOnce', { faults })).summary).not.toContain('ran again');
  });
});

test('an invariant sees the log, with the entries that have left the record', async () => {
  const note = ({ state, log }: any) => log.append(`${++state.count}`.padEnd(1_600));
  const kinds = [till({ note }, { log: defineLog() })];
  const checking = (holds: (actor: any) => boolean) =>
    explore({ kinds, always: ({ actors }) => actors('Till').every(holds) }, few);
  await checking(({ log, context }) => log.filter(Boolean).length === context.count);
  await expect(checking(({ log }) => log.length < 2)).rejects.toThrow('log += ');
});

test('an invariant sees the log without its dropped entries', async () => {
  const note = ({ state, log }: any) => log.append(++state.count);
  const undo = ({ state, log }: any) => {
    log.trim({ newest: 1 });
    state.undone ||= state.count > 0;
    state.count = Math.max(0, state.count - 1);
  };
  const kinds = [till({ note, undo }, { log: defineLog() })];
  const checking = (holds: (actor: any) => boolean) =>
    explore({ kinds, always: ({ actors }) => actors('Till').every(holds) }, few);
  await checking(({ log, context }) => log.length === context.count);
  await expect(checking(({ context }) => !context.undone)).rejects.toThrow('log -= 1');
});
