// The spans that users' code starts, with the OpenTelemetry SDK.
import { AsyncLocalStorage } from 'node:async_hooks';
import { readFileSync } from 'node:fs';
import { type Context, context, ROOT_CONTEXT, SpanStatusCode, trace } from '@opentelemetry/api';
import {
  BasicTracerProvider,
  InMemorySpanExporter,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-base';
import { askActor, defineHandlers, defineKind, serve } from 'troupe/actors';
import { assign, createMachine, fromPromise } from 'xstate';
import { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { emptyResource } from '../../../messaging/system/detached.ts';
import { tracerOf } from '../../../messaging/telemetry/opentelemetry.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';
import { ancestry } from '../../support/telemetry.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';

const TRACE_ID = '4bf92f3577b34da6a3ce929d0e0e4736';
const exporter = new InMemorySpanExporter();
const active = new AsyncLocalStorage<Context>();
const user = new AsyncLocalStorage<string>();

beforeEach(() => {
  exporter.reset();
  context.setGlobalContextManager({
    active: () => active.getStore() ?? ROOT_CONTEXT,
    with: (given: Context, work: any, self: unknown, ...values: unknown[]) =>
      active.run(given, () => work.apply(self, values)),
    disable: () => active.disable(),
  } as any);
  trace.setGlobalTracerProvider(
    new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }),
  );
});
afterEach(() => {
  trace.disable();
  context.disable();
  user.disable();
});

const inSpan = <T>(name: string, work: () => Promise<T>) =>
  trace.getTracer('shop').startActiveSpan(name, (span) => work().finally(() => span.end()));
const query = async (name: string) => {
  await undefined;
  return inSpan(name, async () => trace.getActiveSpan()!.spanContext().traceId);
};

/** For each span of this name, its root and the runs above it. */
function pathsTo(name: string): string[] {
  const spans = exporter.getFinishedSpans().map((span) => {
    return {
      name: span.name,
      attributes: {},
      ...span.spanContext(),
      parentId: span.parentSpanContext?.spanId,
    };
  });
  return spans
    .filter((span) => span.name === name)
    .map((span) => ancestry(spans, span).map((one) => one.name))
    .map((names) => names.filter((one, index) => index === 0 || / (run|effect) /.test(one)).join(' > '));
}

const Bank = defineHandlers({
  kind: 'Bank',
  state: {},
  inputs: unchecked('book', 'login'),
  handlers: {
    book: (_, name: string) => query(name),
    async login() {
      const found = user.getStore() ?? 'nobody';
      user.enterWith('eve');
      return found;
    },
  },
});
const Cart = defineHandlers({
  kind: 'Cart',
  state: {},
  retry: { attempts: 2 },
  handlers: {
    async pay({ attempt, call, send }, name: string) {
      await query(`query ${name}`);
      if (attempt === 1) throw new Error('declined');
      await call(Bank, 'b').book(`called ${name}`);
      send(Bank, 'b').book(`sent ${name}`);
    },
  },
});
const logger = { debug() {}, info() {}, warn() {}, error() {} };
const start = (...more: any[]) =>
  user.run('ada', () =>
    inSpan('first', () => serve({ kinds: [Bank, Cart, ...more], time: 'virtual', logger })),
  );

test('each attempt is below its own caller, also after waiting for its turn', async () => {
  await using app = await start();
  for (const input of 'ab') await inSpan(input, () => app.actor(Cart, 'c').send({ type: 'pay', input }));
  await Promise.all([...'cd'].map((name) => inSpan(name, () => Cart.of(app, 'c').pay(name))));
  await app.advance('1s');
  for (const name of 'abcd') {
    const run = `${name} > carts_actors_troupe_dev run pay`;
    expect(pathsTo(`query ${name}`)).toEqual([run, run]);
    for (const how of ['called', 'sent'])
      expect(pathsTo(`${how} ${name}`)).toEqual([`${run} > banks_actors_troupe_dev run book`]);
  }
  const runs = exporter.getFinishedSpans().filter(({ name }) => name.endsWith('run pay'));
  expect(runs.slice(0, 2).map(({ attributes, status }) => [attributes['troupe.attempt'], status])).toEqual([
    [1, { code: SpanStatusCode.ERROR }],
    [2, { code: SpanStatusCode.UNSET }],
  ]);
});

test('the trace follows a machine through asks, a promise and an effect', async () => {
  const ask = (input: string, onDone: string) => ({
    invoke: { src: askActor(Bank), input: { id: 'b', event: { type: 'book', input } }, onDone },
  });
  const machine = createMachine({
    initial: 'one',
    states: {
      one: ask('step', 'two'),
      two: ask('step', 'three'),
      three: { entry: 'mail', invoke: { src: fromPromise(() => query('step')), onDone: 'four' } },
      four: { entry: 'mail' },
    },
  });
  const effects = { mail: async () => void (await query('step')) };
  const Order: any = defineKind({ kind: 'Order', machine, effects } as any);
  await using app = await start(Order);
  await inSpan('request', () => app.actor(Order, 'o').send({ type: 'start' } as never));
  await app.advance('1s');
  expect(pathsTo('step')).toEqual(Array(5).fill(expect.stringMatching(/^request > /)));
});

test.each(['01', '00'])('an HTTP request passes on its trace, and the sampling flag %s', async (flags) => {
  await using app = await start();
  const headers = {
    'content-type': 'application/json',
    traceparent: `00-${TRACE_ID}-00f067aa0ba902b7-${flags}`,
  };
  const body = JSON.stringify({ type: 'book', input: 'query' });
  const request = new Request('http://localhost/actors/banks/b/ask', { method: 'POST', headers, body });
  expect(await (await app.handler({ authorize: () => true })(request)).text()).toContain(TRACE_ID);
  expect(pathsTo('query')).toHaveLength(Number(flags));
});

test('a handler has no async context from serve, from a caller or from another handler', async () => {
  await using app = await start();
  const bank = Bank.of(app, 'b');
  expect(await user.run('bob', async () => [await bank.login(), await bank.login()])).toEqual([
    'nobody',
    'nobody',
  ]);
  await bank.book('query');
  expect(pathsTo('query')).toEqual([expect.not.stringContaining('first')]);
});

describe('a function that throws', () => {
  function chargeCard(): never {
    throw Object.assign(new RangeError('declined'), { token: 'hunter2' });
  }
  const Order = defineHandlers({
    kind: 'Order',
    state: { count: 0 },
    queries: { total: chargeCard },
    mutations: { add: chargeCard, count: ({ state }) => ++state.count },
    handlers: { place: async () => chargeCard(), ship: async () => {} },
  });
  const machine = createMachine(
    {
      initial: 'idle',
      on: { step: { actions: assign(chargeCard) }, mail: '.mailing', ring: { actions: 'ring' } },
      states: {
        idle: {},
        mailing: { entry: 'mail', on: { load: 'busy' } },
        busy: { invoke: { src: 'load', onError: 'idle' } },
      },
    },
    { actions: { ring: chargeCard }, actors: { load: fromPromise(async () => chargeCard()) } },
  );
  const Door: any = defineKind({ kind: 'Door', machine, effects: { mail: async () => chargeCard() } } as any);
  const withException = () => exporter.getFinishedSpans().filter(({ events }) => events.length > 0);

  test('has the exception on its span, and one summary there and in the log', async () => {
    const log = jest.fn();
    await using app = await serve({
      kinds: [Order, Door],
      time: 'virtual',
      logger: { ...logger, warn: log, error: log },
    });
    const calls = [
      ...['total', 'add', 'place'].map((type) => [Order, type]),
      ...['step', 'mail', 'ring', 'load'].map((type) => [Door, type]),
    ];
    for (const [kind, type] of calls) {
      exporter.reset();
      await inSpan('request', () =>
        app
          .actor(kind, 'o1')
          .ask({ type } as never)
          .catch(() => {}),
      );
      await app.advance(100);
      const summary = `${kind.kind.kind} o1 ${type}`;
      const exception = {
        'exception.type': 'RangeError',
        'exception.message': 'declined',
        'exception.stacktrace': expect.stringMatching(/^RangeError: declined\n.*chargeCard/),
      };
      expect(
        withException().map(({ attributes, status, events }) => [
          attributes['troupe.summary'],
          status.code,
          events.map((event) => event.attributes),
        ]),
      ).toEqual([[summary, SpanStatusCode.ERROR, [exception]]]);
      expect(pathsTo(withException()[0]!.name)).toEqual([expect.stringMatching(/^request/)]);
      expect(log).toHaveBeenCalledWith(expect.objectContaining({ summary }), expect.any(String));
    }
  });

  test('fails only its own trace if mutations share a commit or wait for a handler', async () => {
    await using app = await start(Order);
    const types = ['count', 'count', 'add', 'count', 'ship', 'add', 'count'] as const;
    await Promise.allSettled(
      types.map((type, at) => inSpan(`${at}`, async () => Order.of(app, 'o1')[type]())),
    );
    expect(withException()).toHaveLength(2);
    expect(pathsTo('orders_actors_troupe_dev run add').map((path) => path[0])).toEqual(['2', '5']);
  });

  test("is named in the user's terms by the documented span processor", async () => {
    const page = readFileSync(`${import.meta.dirname}/../../../docs/operations/monitoring.md`, 'utf8');
    const processor = new Function(
      `${/^const summaryNames = .*?^};/ms.exec(page)![0]} return summaryNames;`,
    )();
    trace.disable();
    trace.setGlobalTracerProvider(
      new BasicTracerProvider({ spanProcessors: [processor, new SimpleSpanProcessor(exporter)] }),
    );
    await using app = await start(Order);
    await inSpan('request', () => Order.of(app, 'o1').ship());
    await inSpan('request', () =>
      Order.of(app, 'o1')
        .place()
        .catch(() => {}),
    );
    const names = exporter.getFinishedSpans().map(({ name }) => name);
    expect(names).toEqual(
      expect.arrayContaining([
        'Order o1 api ask',
        'Order o1 ship',
        'Order o1 ship done',
        'Order o1 place failed',
      ]),
    );
    expect(names.filter((name) => /_troupe_|xstate/.test(name))).toEqual([]);
  });
});

test('the empty context is also empty if a request creates it', () => {
  expect(user.run('ada', emptyResource).runInAsyncScope(() => user.getStore())).toBeUndefined();
});

test('an attempt after a crash stays in the trace', async () => {
  const world = new KernelWorld().withKinds(POD_KINDS);
  const { clock } = world;
  const tracer = tracerOf(trace.getTracerProvider(), {});
  const shared = { cluster: 'spec', definitions: [Bank, Cart], limits: { shards: 1 } };
  await world.host('h1', { limits: shared.limits });
  const replica = (name: string) =>
    clock.until(startKindHosts({ ...shared, name, world: { ...world.of(name), tracer } }));
  const first = await replica('s1');
  const api = world.client();
  Object.assign(api.raw.requester, { traceparent: () => `00-${TRACE_ID}-00f067aa0ba902b7-01` });
  await clock.until(api.actor(Cart, 'c').send({ type: 'pay', input: 'a' }));
  await clock.advance(100);
  first.crash();
  await replica('s2');
  await clock.advance(8_000);
  const queries = exporter.getFinishedSpans().filter(({ name }) => name === 'query a');
  expect(queries.map((span) => span.spanContext().traceId)).toEqual([TRACE_ID, TRACE_ID]);
});
