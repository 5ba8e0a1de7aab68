// A deploy tries samples of the stored shapes. One actor among many has a state or data that the others lack.
import { assign, createMachine } from 'xstate';
import { SAMPLE_LIMITS } from '../../../actors/runtime/store/index/shape-samples.ts';
import { defineKind } from '../../../library/actors/index.ts';
import { range } from '../../support/growth/application.ts';
import { meteredService } from '../../support/growth/service.ts';
import { injectLimits } from '../../support/limits.ts';

const [COUNT, TEXT] = [140, 'x'.repeat(10_000)];
const STATES = { open: { on: { hold: 'held' } }, held: { on: { free: 'open' } } };
const CONTEXT = { price: { cents: 1 }, text: TEXT };

const release = ({ states = STATES, context = CONTEXT, delays, ...options }: any = {}): any =>
  defineKind({
    kind: 'Order',
    machine: createMachine(
      {
        id: 'order',
        context,
        initial: 'open',
        on: { set: { actions: assign(({ event }: any) => event.fields) } },
        states,
      } as any,
      { delays },
    ),
    status: ({ value }: any) => ({ phase: value }),
    ...options,
  });

async function startOrders(first = release()) {
  const service = meteredService();
  const { client, run, start, stop, cost } = service;
  const order = (name: string): any => client.actor(first, name);
  const set = (name: string, fields = {}) => order(name).send({ type: 'set', fields });
  await run(start([first]));
  await run(Promise.all([set('odd', { price: null }), order('held').send({ type: 'hold' })]));
  /** Also moves the checkpoint past the earlier writes. */
  const writeAll = (cents: number) =>
    run(Promise.all(range(COUNT).map((at) => set(`o${at}`, { price: { cents } }))));
  await writeAll(2);
  /** Resolves to the number of times that the kind was read. */
  async function deploy(next: any) {
    if (service.replicas.length > 0) await run(stop());
    return Math.floor((await cost(() => start([next]))).bytes / (COUNT * TEXT.length));
  }
  const statusOf = async (name: string) => (await run<any>(order(name).get())).status;
  return { ...service, order, deploy, statusOf, writeAll };
}

test('a release is refused for the state or the data of a single actor', async () => {
  const { deploy } = await startOrders();
  const cents = ({ context }: any) => context.price.cents;
  const open = (fields: object) => ({ ...STATES, open: fields });
  const up = (record: any) => cents(record.actor) && record;
  const edits = [
    { states: open({ after: { wait: 'held' } }), delays: { wait: cents } },
    {
      states: open({
        always: {
          guard: ({ context }: any) => context.price === null,
          target: 'held',
          actions: assign(cents),
        },
      }),
    },
    { context: ({ self }: any) => ({ ...CONTEXT, id: self.id === 'odd' ? cents({}) : 0 }) },
    { upgrades: [{ name: 'convert', up, down: up }] },
  ];
  for (const edit of edits) await expect(deploy(release(edit))).rejects.toThrow(/needs an upgrade.*\.odd\)/s);
  await expect(deploy(release({ states: { open: {} } }))).rejects.toThrow(/no state "held".*\.held\)/);
  const context = { ...CONTEXT, note: '' };
  expect(await deploy(release({ context }))).toBe(0);
  expect(await deploy(release({ context, states: { ...STATES, paid: {} } }))).toBe(0);
});

test('a state that no actor is in is looked for by one deploy, until an actor enters it again', async () => {
  const { run, order, deploy, writeAll } = await startOrders();
  const without = (states = {}) => deploy(release({ states: { open: {}, ...states } }));
  await run(order('held').send({ type: 'free' }));
  expect(await without()).toBe(2);
  expect(await without({ paid: {} })).toBe(0);
  await deploy(release());
  await run(order('held').send({ type: 'hold' }));
  await expect(without()).rejects.toThrow('no state "held"');
  await deploy(release());
  await writeAll(3);
  await expect(without()).rejects.toThrow('no state "held"');
});

test('a new timer takes one pass, and reaches the actors of each replica', async () => {
  const { clock, run, start, order, deploy, statusOf, stop } = await startOrders();
  const names = range(8).map((at) => `o${at}`);
  await run(Promise.all(names.map((name) => order(name).send({ type: 'hold' }))));
  const next = release({ states: { ...STATES, held: { after: { 1000: 'open' } } } });
  await run(order('held').pause());
  await run(start([next]));
  await run(stop());
  for (const name of names)
    expect(await clock.until(order(name).get())).toMatchObject({ status: { phase: 'open' } });
  expect(await deploy(next)).toBe(0);
  await run(order('held').resume());
  expect(await statusOf('held')).toEqual({ phase: 'open' });
});

test('a status that changes through a variable takes one pass, and again after a rollback', async () => {
  const flagging = (label: string) =>
    release({
      states: { ...STATES, [label]: {} },
      status: ({ context }: any) => ({ flag: context.price ? '' : label }),
    });
  const { deploy, statusOf } = await startOrders(flagging('a'));
  for (const flag of ['b', 'a', 'b']) {
    expect(await deploy(flagging(flag))).toBe(1);
    expect(await statusOf('odd')).toEqual({ flag });
    expect(await deploy(flagging(flag))).toBe(0);
  }
});

test('shapes beyond the limit are checked on the records', async () => {
  injectLimits(SAMPLE_LIMITS, { shapes: 0 });
  const { deploy } = await startOrders();
  expect(await deploy(release({ states: { ...STATES, paid: {} } }))).toBe(2);
  await expect(deploy(release({ states: { open: {} } }))).rejects.toThrow('no state "held"');
});

test.each([
  ['onRead', 'lose'],
  ['onWrite', 'loseRequest'],
] as const)('a new timer reaches an actor after failures %s', async (hook, fate: any) => {
  const { clock, network, deploy, statusOf } = await startOrders();
  network.faults[hook] = (_client: string, _bucket: string, key: string) =>
    key.endsWith('.held') ? fate : 'ok';
  await deploy(release({ states: { ...STATES, held: { after: { 1000: 'open' } } } }));
  await clock.advance(10_000);
  network.faults[hook] = undefined;
  await clock.advance(40_000);
  expect(await statusOf('held')).toEqual({ phase: 'open' });
});
