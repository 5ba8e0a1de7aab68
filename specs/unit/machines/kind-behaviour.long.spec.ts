// What a machine gets of values, times, queries and slow effects, on a running cluster.
import * as t from 'io-ts';
import { actorOf, askActor, defineKind, startCluster } from 'troupe';
import { assign, createMachine, fromCallback, sendTo } from 'xstate';
import { z } from 'zod';

interface Sample {
  readonly title: string;
  readonly expected: unknown;
  readonly chart: object;
  readonly options?: object;
  run(actor: any, cluster: any): Promise<unknown>;
}

const keep = (read: (event: any) => unknown) => ({
  actions: assign({ kept: ({ event }: any) => read(event) }),
});
const kept = ({ context }: any) => context.kept;
const replies = { set: kept, get: kept, phase: ({ value }: any) => value };
const withCodec = { spec: t.type({}), events: t.any, createOnMessage: true };
const due = new Date(0);
const typeOfDue = keep((event) => typeof event.due);
const Calendar: any = defineKind({
  kind: 'Calendar',
  machine: createMachine({}),
  replies: { next: () => due } as any,
});

const after = (time: string, query: string) => async (actor: any, cluster: any) => {
  await actor.send({ type: 'go' });
  await cluster.advance(time);
  return actor.ask({ type: query });
};

let clock: any;
const runningOnGo = (entry: string) => ({
  initial: 'idle',
  states: { idle: { on: { go: 'busy' } }, busy: { entry } },
});
const slowEffect = {
  chart: {
    initial: 'shipping',
    states: {
      shipping: {
        entry: 'ship',
        after: { 1000: { target: 'shipping', reenter: true } },
        on: { go: {}, shipped: 'shipped' },
      },
      shipped: {},
    },
  },
  run: after('5s', 'phase'),
  expected: 'shipped',
};
const ship = () => clock.sleep(1_200).then(() => ({ type: 'shipped' }));
const asDate = { expected: 'object' };

const SAMPLES: Sample[] = [
  {
    title: 'a Date in an event',
    ...asDate,
    chart: { on: { set: typeOfDue } },
    run: (actor) => actor.ask({ type: 'set', due }),
  },
  {
    title: 'a Date in an event with a codec',
    ...asDate,
    chart: { on: { set: typeOfDue } },
    options: withCodec,
    run: (actor) => actor.ask({ type: 'set', due }),
  },
  {
    title: 'bytes in an event',
    expected: { 0: 7 },
    chart: { on: { set: keep(({ bytes }) => ({ ...bytes })) } },
    run: (actor) => actor.ask({ type: 'set', bytes: Buffer.from([7]) }),
  },
  {
    title: 'a Date in the reply to askActor',
    ...asDate,
    chart: {
      invoke: {
        src: askActor(Calendar),
        input: { id: 'a', event: { type: 'next' } },
        onDone: keep(({ output }) => typeof output),
      },
      on: { go: {} },
    },
    run: after('2s', 'get'),
  },
  {
    title: 'a Date in the reply to an effect',
    ...asDate,
    chart: { ...runningOnGo('look'), on: { found: typeOfDue } },
    options: {
      effects: {
        look: async (_: unknown, scope: any) => ({
          type: 'found',
          due: await scope.ask(Calendar, 'a', { type: 'next' }),
        }),
      },
    },
    run: after('2s', 'get'),
  },
  {
    title: 'a Date in a message that failed',
    ...asDate,
    chart: {
      on: {
        go: { actions: sendTo(actorOf(Calendar, 'a'), { type: 'unknown', due }) },
        'outbox.failed': keep(({ event }) => typeof event.due),
      },
    },
    run: after('2s', 'get'),
  },
  {
    title: 'a query to a missing actor',
    expected: 'trial',
    chart: { initial: 'trial', states: { trial: { after: { 1000: 'over' } }, over: {} } },
    async run(actor, cluster) {
      await actor.ask({ type: 'phase' });
      await cluster.advance('2s');
      return actor.ask({ type: 'phase' });
    },
  },
  {
    title: "an event's own `at`",
    expected: 'string',
    chart: { on: { set: keep(({ at }) => typeof at) } },
    options: { spec: z.object({}), createOnMessage: true },
    run: (actor) => actor.ask({ type: 'set', at: 'noon' }),
  },
  {
    title: "the `at` of an effect's result",
    expected: 'string',
    chart: { ...runningOnGo('work'), on: { worked: keep(({ at }) => typeof at) } },
    options: { ...withCodec, effects: { work: async () => ({ type: 'worked', at: 'noon' }) } },
    run: after('1s', 'get'),
  },
  {
    title: 'NaN in the context',
    expected: 'STEP_FAILED',
    chart: { on: { set: keep(() => Number.NaN) } },
    options: withCodec,
    run: (actor) => actor.ask({ type: 'set' }),
  },
  {
    title: 'NaN in the status',
    expected: 0,
    chart: { context: { kept: 1 }, on: { set: keep(() => 0) } },
    options: { status: ({ context }: any) => ({ mean: 0 / context.kept }) },
    run: (actor) => actor.ask({ type: 'set' }),
  },
  { title: 'an effect that is slower than its retry', ...slowEffect, options: { effects: { ship } } },
  { title: 'such an effect with an io-ts spec', ...slowEffect, options: { ...withCodec, effects: { ship } } },
  {
    title: 'crashes during an invocation with onError',
    expected: 'failed',
    chart: {
      initial: 'listening',
      states: {
        listening: { invoke: { src: fromCallback(() => {}), onError: 'failed' }, on: { go: {} } },
        failed: {},
      },
    },
    async run(actor, cluster) {
      await actor.send({ type: 'go' });
      for (let crashes = 0; crashes < 4; crashes += 1) {
        await (await cluster.faults.crashHost('h1')).heal();
        await cluster.advance('5s');
      }
      return actor.ask({ type: 'phase' });
    },
  },
];

/** Resolves to the result of the program, or to the code of its error. */
async function resultOf({ chart, options, run }: Sample): Promise<unknown> {
  const machine = createMachine({ context: {}, ...chart });
  const Kind: any = defineKind({ kind: 'Sample', machine, replies, ...options } as any);
  const cluster = await startCluster({ definitions: [Kind, Calendar], time: 'virtual', nodes: 0 });
  clock = cluster.clock;
  return run(cluster.actor(Kind, 'a'), cluster)
    .catch((error) => error.code ?? error)
    .finally(() => cluster.close());
}

test.each(SAMPLES)('$title gives $expected', async (sample) => {
  expect(await resultOf(sample)).toEqual(sample.expected);
});
