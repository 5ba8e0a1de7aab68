// What a kind keeps of Troupe 0.4.0 and 0.5.0: three behaviours, and the form of its idempotency keys.
import { AsyncLocalStorage } from 'node:async_hooks';
import { askActor, defineHandlers, defineKind, invocationOf, serve, withRetry } from 'troupe/actors';
import { assign, createMachine, fromPromise, setup } from 'xstate';
import { CHECKED_RELEASE } from '../../../schemas/custom/definition.ts';
import { startKinds } from '../../support/user-kinds.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const SHORT = /^[\da-f.-]{36,40}$/;
const LONG = /^[\da-f-]{36}\.\d\.\d{10,}(e-\d+)?$/;

describe.each([
  [undefined, false],
  ['0.5', false],
  ['0.4', true],
  ['0.3', true],
] as const)('with compatibility %s, the behaviour of 0.4.0 is %s', (compatibility, isFormer) => {
  test('for a plain ask of a handler, and never for a method or a call', async () => {
    let finish!: () => void;
    const finished = new Promise<void>((resolve) => (finish = resolve));
    const handlers = { run: () => finished.then(() => 'done') };
    const Job = defineHandlers({ kind: 'Job', state: {}, compatibility, handlers });
    const Relay = defineHandlers({
      kind: 'Relay',
      state: {},
      handlers: { run: ({ call }) => call(Job, 'c').run() },
    });
    const invoke = { src: 'start', input: { id: 'b', event: { type: 'run' } }, onDone: 'started' } as const;
    const states = { new: { on: { go: 'starting' } }, starting: { invoke }, started: {} };
    const machine = setup({ actors: { start: askActor(Job, 'run') } }).createMachine({
      initial: 'new',
      states,
    });
    const Report = defineKind({ kind: 'Report', machine });
    await using app = await serve({ kinds: [Job, Relay, Report], time: 'virtual', logger });
    const answers: unknown[] = [];
    void app
      .actor(Job, 'a')
      .ask({ type: 'run' })
      .then((reply) => answers.push(reply));
    const results = Promise.all([Job.of(app, 'd').run(), Relay.of(app, 'a').run()]);
    await app.actor(Report, 'a').send({ type: 'go' });
    await app.advance('1s');
    expect(answers).toEqual(isFormer ? [{}] : []);
    expect((await app.actor(Report, 'a').get()).status.phase).toBe(isFormer ? 'started' : 'starting');
    finish();
    await app.advance('1s');
    expect(await results).toEqual(['done', 'done']);
    expect(answers).toEqual([isFormer ? {} : { output: 'done' }]);
  });

  test("for the async context around serve, and never for a caller's", async () => {
    const settings = new AsyncLocalStorage<string>();
    const handlers = { read: async () => settings.getStore() ?? 'none' };
    const Cart = defineHandlers({ kind: 'Cart', state: {}, compatibility, handlers });
    await using app = await settings.run('serve', () => serve({ kinds: [Cart], logger }));
    expect(await settings.run('caller', () => Cart.of(app, 'a').read())).toBe(isFormer ? 'serve' : 'none');
  });

  test('[long] for the stored context', async () => {
    const write = { actions: assign(({ event }: any) => ({ text: event.text })) };
    const Draft = defineKind({
      kind: 'Draft',
      compatibility,
      machine: createMachine({ context: {}, on: { write } } as any),
    });
    const { world, run, api } = await startKinds(Draft);
    const text = 'x'.repeat(5_000);
    await run(api.actor(Draft, 'a').send({ type: 'write', text } as any));
    const bucket = await run(world.network.store('reader').bucket('troupe_spec'));
    const entry: any = await run(bucket.get('drafts_actors_troupe_dev.default.a'));
    const { object, actor } = JSON.parse(Buffer.from(entry.value).toString());
    expect(object.status.context).toEqual({ text });
    expect(actor.context).toEqual(isFormer ? { text } : null);
  });
});

/** Starts the kind, and leaves its definition as that release of Troupe would have registered it. */
async function registeredBy(release: string, kind: any) {
  const kinds = await startKinds(kind);
  const { run, api, service } = kinds;
  const crd = api.resource('customresourcedefinitions').ref(kind.crd.metadata.name);
  const checked = JSON.parse((await run(crd.get())).metadata.annotations![CHECKED_RELEASE]!);
  if (release !== '0.6.0') checked.shortKeys = undefined;
  if (release === '0.4.0') checked.derived = undefined;
  await run(service.stop());
  await run(crd.patch({ metadata: { annotations: { [CHECKED_RELEASE]: JSON.stringify(checked) } } }));
  return kinds;
}

test.each([
  ['0.4.0', undefined, 1],
  ['0.4.0', '0.4', 0],
  ['0.4.0', '0.5', 0],
  ['0.5.0', undefined, 0],
] as const)(
  '[long] two starts of a kind of %s with compatibility %s warn %d times',
  async (release, compatibility, count) => {
    const warn = jest
      .spyOn(process, 'emitWarning')
      .mockImplementation(() => {})
      .mockClear();
    const Cart = defineHandlers({
      kind: 'Cart',
      state: {},
      compatibility,
      handlers: { add: async () => {} },
    });
    const { serve } = await registeredBy(release, Cart);
    await serve('s2');
    await serve('s3');
    expect(warn.mock.calls.map(([text]) => text)).toEqual(
      Array(count).fill(expect.stringMatching(/^Cart .*'0.4'.*'0.5'/)),
    );
  },
);

describe.each(['a handler', 'an invocation', 'withRetry', 'an invocation that a deploy adds'])(
  '[long] the key of %s',
  (sort) => {
    const isAdded = sort.endsWith('adds');

    function kindOf(keys: string[], options: object = {}, hasWork = true): any {
      const work = (key: string) => new Promise(() => keys.push(key));
      const shared = { kind: 'Job', compatibility: '0.5', ...options } as const;
      if (sort === 'a handler')
        return defineHandlers({ ...shared, state: {}, handlers: { run: ({ key }) => work(key) } });
      const promise = fromPromise(({ self }) => work(invocationOf(self).key));
      const actors = { work: sort === 'withRetry' ? withRetry(promise) : promise };
      const states = {
        idle: { on: { run: 'running' } },
        running: hasWork ? { invoke: { src: 'work' } } : {},
      };
      return defineKind({
        ...shared,
        machine: setup({ actors }).createMachine({ initial: 'idle', states } as any),
      });
    }

    test.each([
      ['0.4.0', SHORT],
      ['0.5.0', LONG],
      ['0.6.0', SHORT],
    ])(
      'in a kind of %s matches %s, and stays when shortKeys shortens those of new work',
      async (release, form) => {
        const keys: string[] = [];
        const first = kindOf(keys, {}, !isAdded);
        const { world, run, serve, api } = await registeredBy(release, first);
        let service = await serve('s2');
        const deploy = async (name: string, options?: object) => {
          await run(service.stop());
          service = await serve(name, [kindOf(keys, options)]);
          await world.clock.advance(5_000);
        };
        await run(api.actor(first, 'a').send({ type: 'run' }));
        if (isAdded) await deploy('s3');
        expect(keys).toEqual([expect.stringMatching(form)]);
        await deploy('s4', { shortKeys: true });
        await deploy('s5');
        await run(api.actor(first, 'b').send({ type: 'run' }));
        expect(keys).toEqual([keys[0], keys[0], keys[0], expect.stringMatching(SHORT)]);
        expect(keys[3]).not.toBe(keys[0]);
      },
    );
  },
);
