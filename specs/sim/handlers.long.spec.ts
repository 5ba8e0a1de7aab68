// Every sort of caller of a handler, while services crash and stall, and messages and writes are lost, duplicated and
// delayed. `SEED=7` replays one seed, and `SEEDS=200` runs more.
import { askActor, defineHandlers, defineKind } from 'troupe/actors';
import { assign, setup } from 'xstate';
import { startHost } from '../../actors/host.ts';
import { clientOf } from '../../client/index.ts';
import { CLUSTER, networkFaults, ServiceSimulation } from './support/service-simulation.ts';

const { SEED, SEEDS = 2 } = process.env;
const seeds = SEED ? [Number(SEED)] : Array.from({ length: Number(SEEDS) }, (_, seed) => seed);
const FAULTS_MS = 40_000;
const ITEMS = [...Array(90).keys()];
const tillOf = (item: number) => `t${item % 2}`;
const fails = (item: number) => item % 7 === 0;

function kindsOf({ clock, random }: ServiceSimulation, hasRetry: boolean) {
  const keys = ITEMS.map(() => new Set<string>());
  const Till = defineHandlers({
    kind: 'Till',
    state: { items: [] as number[] },
    requestIds: { retention: '1h' },
    retry: hasRetry ? { attempts: 2, backOffMs: 50 } : undefined,
    handlers: {
      async add({ state, key }, item: number) {
        keys[item]!.add(key);
        const place = state.items.push(item);
        await clock.sleep([0, 20, 100, 1_500][random.below(4)]!);
        if (fails(item)) throw new Error(`refused ${item}`);
        return place;
      },
    },
  });
  const machine = setup({ actors: { add: askActor(Till, 'add') } }).createMachine({
    context: { got: undefined as unknown },
    initial: 'open',
    states: {
      open: { on: { go: 'asking' } },
      asking: {
        invoke: {
          src: 'add',
          input: ({ event: { item } }) => ({
            id: tillOf(item),
            event: { type: 'add', input: item },
            timeoutMs: null,
          }),
          onDone: { target: 'done', actions: assign({ got: ({ event }) => event.output.output }) },
          onError: {
            target: 'done',
            actions: assign({ got: ({ event }) => (event.error as Error).message }),
          },
        },
      },
      done: {},
    },
  });
  return { Till, keys, Asker: defineKind({ kind: 'Asker', machine, requestIds: { retention: '1h' } }) };
}

test.each(seeds)('seed %d: each call is applied once, has one key and gets its own outcome', async (seed) => {
  const simulation = new ServiceSimulation(seed);
  const { timeline, clock, network, random, limits } = simulation;
  const { Till, Asker, keys } = kindsOf(simulation, seed % 4 === 1);
  const { world } = simulation.process('h1');
  await timeline.until(startHost({ world, cluster: CLUSTER, name: 'h1', limits: { ...limits, shards: 8 } }));
  const services = ['s1', 's2'].map((name) => simulation.serve(name, [Till, Asker], clock.now() + FAULTS_MS));
  await timeline.advance(2_000);
  const clients = [0, 1, 2].map((index) =>
    clientOf({ ...simulation.process(`c${index}`).world, cluster: CLUSTER }),
  );
  network.faults = networkFaults(random.fork('faults'));
  const call = async (item: number): Promise<unknown> => {
    const api = clients[item % 3]!;
    const [event, id] = [{ type: 'add', input: item } as const, { requestId: `r${item}` }];
    const [till, actor] = [Till.of(api, tillOf(item)), api.actor(Till, tillOf(item))];
    const callers = [
      () => till.add(item),
      () => till.add(item, id),
      async () => (await actor.ask(event, id)).output,
      () => actor.send(event, id).then(() => 'sent'),
      async () =>
        (await api.actor(Asker, `a${item}`).ask({ type: 'go', item }, { ...id, until: 'done' })).status!
          .context.got,
    ];
    return callers[item % 5]!().catch((error) => {
      if (error.code === 'STEP_FAILED') return error.message;
      if (/no longer retained|without a stored|no longer has/.test(error.message)) return error.message;
      if (item % 5 === 0) return error.code === 'TIMEOUT' ? 'unknown' : 'not applied';
      return clock.sleep(1_000).then(() => call(item));
    });
  };
  const calls = ITEMS.map((item) => clock.sleep(random.below(FAULTS_MS * 0.75)).then(() => call(item)));
  await timeline.advance(FAULTS_MS);
  network.faults = {};
  const [outcomes] = await timeline.until(Promise.all([Promise.all(calls), ...services]));
  await timeline.advance(30_000);

  const tills = await timeline.until(
    Promise.all([0, 1].map((item) => clients[0]!.actor(Till, tillOf(item)).get())),
  );
  expect(tills.map(({ status }) => status.phase)).toEqual(['idle', 'idle']);
  for (const [item, outcome] of outcomes.entries()) {
    const places = tills[item % 2]!.status.state.items.flatMap((one, at) => (one === item ? at + 1 : []));
    const runs = outcome === 'unknown' ? Math.min(1, keys[item]!.size) : Number(outcome !== 'not applied');
    expect([item, keys[item]!.size, places.length]).toEqual([item, runs, fails(item) ? 0 : runs]);
    if (!['unknown', 'not applied', 'sent'].includes(outcome as string))
      expect([item, outcome]).toEqual([item, fails(item) ? `refused ${item}` : places[0]]);
  }
});
