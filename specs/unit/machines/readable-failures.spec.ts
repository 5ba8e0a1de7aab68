// The failure of a handler or an invocation can be read in the log, Events, history and the dashboard.
import { defineHandlers, defineKind, type RetryPolicy, serve, withRetry } from 'troupe/actors';
import { assign, createMachine, fromPromise, setup } from 'xstate';
import { EventRecorder } from '../../../actors/resources/events/event-recorder.ts';
import { command } from '../../../cli/commands/history.ts';
import { conversationLines, isRoutine } from '../../../dashboard/model/conversation.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { silentTrace } from '../../../messaging/system/index.ts';
import { MachineHost } from '../../support/machine-host.ts';

const shipping = (ship: () => Promise<unknown>, policy: RetryPolicy) =>
  setup({ actors: { ship: withRetry(fromPromise(ship), policy) } }).createMachine({
    initial: 'shipping',
    states: { shipping: { invoke: { src: 'ship', onError: 'failed' } }, failed: {} },
  });

test('each attempt is named with its message, and history keeps its event types', async () => {
  let runs = 0;
  async function callCarrier() {
    if (++runs === 2) await new Promise(() => {});
    throw Object.assign(new Error('no truck', { cause: new Error('ECONNRESET') }), { token: 'hunter2' });
  }
  const { host } = await MachineHost.of(shipping(callCarrier, { timeoutMs: 500 }));
  await host.clock.advance(5_000);
  const expected = [
    'ship failed, attempt 1 of 3: no truck',
    'ship failed, attempt 2 of 3: the attempt did not finish within 500 ms',
    'ship failed, attempt 3 of 3: no truck',
  ];
  expect(await host.warnings()).toEqual(expected.map((text) => `AttemptFailed: ${text}`));
  const log = JSON.stringify(host.world.lines);
  expect(log).toMatch(/ship failed, attempt 3 of 3.*callCarrier.*Caused by: Error: ECONNRESET/);
  expect(log).not.toContain('hunter2');

  const { changes } = await host.run(host.api.history('things', 'a'));
  expect(changes.filter(({ cause }) => cause.failure).map(({ cause }) => cause)).toMatchObject([
    { name: 'xstate.error.actor.attempt', failure: { name: 'ship', attempt: 1, attempts: 3 } },
    { type: 'timer' },
    { name: 'xstate.error.actor.attempt' },
  ]);
  const printed: string[] = [];
  const session = {
    clock: host.clock,
    client: async () => host.api,
    print: (line: string) => printed.push(line),
  };
  await host.run(Promise.resolve(command.run({ ...session, namespace: 'default' } as any, ['thing/a'], {})));
  expect(printed.join('\n').match(/ship failed.*(?= {2}\[)/g)).toEqual(expected);
  const commits = changes.map((one) => ({
    ...one,
    atMs: 0,
    revision: Number(one.revision),
    state: one.state.to,
  }));
  const lines = conversationLines([], [{ key: 'a', commits }]).filter(
    (one) => one.failure && !isRoutine(one),
  );
  expect(lines.map(({ name, failure }) => `${name}: ${failure}`)).toEqual(expected);
});

test('the Events of failed attempts are limited for a kind, and displace no others', async () => {
  const [clock, sink] = [new ManualClock(), jest.fn(async () => {})];
  const recorder = new EventRecorder({
    sink,
    clock,
    trace: silentTrace,
    component: 'c',
    instance: 'i',
    inFlight: 8,
  });
  const writes = async (names: unknown[], reason = 'AttemptFailed', kind = 'Cart') => {
    sink.mockClear();
    for (const name of names.map(String)) {
      const object = { kind, apiVersion: 'v1', namespace: 'default', name, uid: name };
      recorder.record(object, { type: 'Warning', reason, message: 'no' });
      await Promise.resolve();
    }
    return sink.mock.calls.length;
  };
  const many = [...Array(300).keys()];
  expect([await writes(many.map(() => 'a')), await writes(many)]).toEqual([25, 75]);
  expect([await writes(['a'], 'MachineFailed'), await writes(['a'], 'AttemptFailed', 'Order')]).toEqual([
    1, 1,
  ]);
  await clock.advance(5_000);
  expect(await writes(many)).toBe(5);
});

const bug = new TypeError('a bug');
const fail = (): never => {
  throw bug;
};
const Cart = defineHandlers({
  kind: 'Cart',
  state: {},
  handlers: { total: async () => fail(), odd: () => Promise.reject(Object.create(null)), add: async () => 1 },
  queries: { size: fail },
});

test('history has the failure of a handler although the next call is waiting', async () => {
  const host = await MachineHost.start(Cart);
  const cart = Cart.of(host.api, 'a');
  await host.run(Promise.allSettled([cart.total(), cart.add(), cart.odd(), cart.add()]));
  const { changes } = await host.run(host.api.history('carts', 'a'));
  expect(changes.flatMap(({ cause }) => cause.failure ?? [])).toEqual([
    { name: 'total', message: 'a bug' },
    { name: 'odd', message: '' },
  ]);
});

test('onError and the log get the exception of each sort of code, also if the hook throws', async () => {
  const machine = createMachine(
    {
      initial: 'idle',
      on: { step: { actions: assign(fail) }, action: { actions: 'notify' }, effect: '.mailing' },
      states: {
        idle: {},
        mailing: { entry: 'mail', on: { invoke: 'busy' } },
        busy: { invoke: { src: 'ship', onError: 'idle' } },
      },
    },
    { actions: { notify: fail }, actors: { ship: withRetry(fromPromise(fail), { attempts: 2 }) } },
  );
  const Order: any = defineKind({ kind: 'Order', machine, effects: { mail: fail } } as any);
  const onError = jest.fn((_error: unknown, _source: object) =>
    Promise.reject(new Error('the hook is down')),
  );
  const log = jest.fn();
  const logger = { debug() {}, info() {}, warn: log, error: log };
  await using app = await serve({ kinds: [Cart, Order], time: 'virtual', onError, logger });
  await expect(Cart.of(app, 'Ada').total()).rejects.toThrow('a bug');
  await expect(Cart.of(app, 'Ada').size()).rejects.toThrow('a bug');
  for (const type of ['step', 'action', 'effect', 'invoke'])
    await Promise.allSettled([app.actor(Order, 'o').send({ type } as never)]);
  await app.advance('2s');
  expect(onError.mock.calls.map(([, source]) => source)).toMatchObject([
    { kind: 'Cart', namespace: 'default', id: 'Ada', type: 'handler', name: 'total' },
    { type: 'query', name: 'size' },
    { kind: 'Order', type: 'step', name: 'step' },
    { type: 'action', name: 'notify' },
    { type: 'effect', name: 'mail' },
    { type: 'invocation', name: 'ship', attempt: 1, attempts: 2 },
    { type: 'invocation', name: 'ship', attempt: 2, attempts: 2 },
  ]);
  for (const [error] of onError.mock.calls) expect(error).toBe(bug);
  expect(log.mock.calls.filter(([{ stack }]) => stack === bug.stack)).toHaveLength(7);
  expect(log).toHaveBeenCalledWith(
    expect.objectContaining({ message: 'the hook is down' }),
    'onError failed',
  );
});

async function delaysOf(policy: RetryPolicy, asked: unknown[]): Promise<number[]> {
  const times: number[] = [];
  const ship = () => Promise.reject({ ms: asked[times.push(host.clock.now()) - 1] });
  const machine = shipping(ship, {
    attempts: asked.length + 1,
    retryAfterMs: ({ ms }: any) => ms,
    ...policy,
  });
  const Thing = defineKind({ kind: 'Thing', machine });
  const host: MachineHost = await MachineHost.start(Thing);
  await host.run(host.api.actor(Thing, 'a').apply({} as never));
  await host.clock.advance(25_000);
  return times.slice(1).map((at, index) => at - times[index]!);
}

test('an error sets the next delay, and one without a valid delay gets the back-off', async () => {
  const delays = await delaysOf({ maxBackOffMs: 3_000 }, [7_000, undefined, Number.NaN, 0, 200]);
  expect(delays).toEqual([7_000, 2_000, 3_000, 3_000, 200].map((ms) => expect.closeTo(ms, -2)));
});

test.each([
  [undefined, 500, 1_050],
  [1_000, 1_000, 1_550],
])('with a requested delay of %s, jitter spreads retries from %i ms', async (asked, least, most) => {
  const delays = await delaysOf({ maxBackOffMs: 1_000, jitter: 0.5 }, Array(12).fill(asked));
  expect(delays.filter((ms) => ms >= least && ms <= most)).toHaveLength(12);
  expect(Math.max(...delays) - Math.min(...delays)).toBeGreaterThan(200);
});

test('[long] close waits for a handler with drain, and invalid options are named', async () => {
  let isFinished = false;
  const work = async ({ signal }: { signal: AbortSignal }) => {
    await new Promise((resolve) => setTimeout(resolve, 2_500));
    isFinished = !signal.aborted;
  };
  const Job = defineHandlers({ kind: 'Job', state: {}, handlers: { work } });
  const app = await serve({ kinds: [Job], drain: '1m' });
  await app.actor(Job, 'a').send({ type: 'work' });
  await app.close();
  expect(isFinished).toBe(true);
  for (const drain of ['soon', -1, Infinity])
    await expect(serve({ kinds: [Job], drain })).rejects.toThrow('drain');
  expect(() => shipping(fail, { jitter: 2 })).toThrow('jitter');
});
