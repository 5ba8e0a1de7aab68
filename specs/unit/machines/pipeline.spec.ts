// One stage, added to the list in pipeline.ts, checks every step of a user's machine, whatever caused it.
import { assign, createMachine, fromPromise, sendTo } from 'xstate';
import { STEP_STAGES } from '../../../actors/machines/decisions/pipeline.ts';
import { actorOf, askActor, defer, defineKind, startCluster } from '../../../index.ts';
import { MachineHost } from '../../support/machine-host.ts';

function checkEachStep(check: (context: any) => void) {
  const stages = STEP_STAGES as (typeof STEP_STAGES)[number][];
  stages.push((decision) => {
    check(decision.record.actor.context);
    return decision;
  });
  return { [Symbol.dispose]: () => void stages.pop() };
}

const by = (cause: string, target?: string) => ({ target, actions: assign({ cause }) });

test('a stage follows the step of each cause', async () => {
  const causes = new Set<string>();
  using _stage = checkEachStep(({ cause }) => cause && causes.add(cause));
  const greet = sendTo(() => actorOf(Thing, 'a'), { type: 'greeting' });
  const Peer: any = defineKind({
    kind: 'Peer',
    machine: createMachine({ on: { ping: { actions: greet } } }),
  });
  const ping = () => ({ id: 'p', event: { type: 'ping' } });
  const Thing: any = defineKind({
    kind: 'Thing',
    machine: createMachine({
      context: { cause: 'creation' },
      initial: 'idle',
      on: {
        greeting: by('actor'),
        mail: by('stream'),
        tick: by('schedule'),
        'object.changed': by('write'),
        'object.deleted': by('expiry'),
      },
      states: {
        idle: { on: { go: by('client', 'waiting') } },
        waiting: { after: { 1000: by('timer', 'ready') }, on: { later: { actions: defer() } } },
        ready: { on: { later: by('deferral', 'invoking') } },
        invoking: { invoke: { src: fromPromise(async () => {}), onDone: by('invocation', 'working') } },
        working: { entry: 'work', on: { worked: by('effect', 'asking') } },
        asking: { invoke: { src: askActor(Peer), input: ping, onDone: by('reply') } },
      },
    } as any),
    effects: { work: async () => ({ type: 'worked' }) },
    subscribes: [{ stream: 'MAIL', actor: () => 'a' }],
    schedules: { tick: { cron: '* * * * *', event: { type: 'tick' } } },
    expireAfter: { idle: '65s' },
  } as any);
  await using cluster = await startCluster({
    definitions: [Thing, Peer],
    streams: { MAIL: ['mail'] },
    time: 'virtual',
    nodes: 0,
    seed: 1,
  });
  const thing: any = cluster.actor(Thing, 'a');
  await thing.send({ type: 'go' });
  await thing.send({ type: 'later' });
  await thing.apply({ size: 1 });
  await cluster.streams.publish('mail', { type: 'mail' });
  await cluster.advance('70s');
  expect([...causes].sort().join(' ')).toBe(
    'actor client creation deferral effect expiry invocation reply schedule stream timer write',
  );
});

test('a stage that throws fails an event, marks a timer as stuck, and stores neither step', async () => {
  using _stage = checkEachStep(({ balance }) => {
    if (balance < 0) throw new Error('overdrawn');
  });
  const overdraw = { actions: assign({ balance: -1 }) };
  const machine = createMachine({
    context: { balance: 0 },
    on: { overdraw },
    after: { 1000: overdraw },
  } as any);
  const { host, send, status } = await MachineHost.of(machine);
  await expect(send({ type: 'overdraw' })).rejects.toMatchObject({ code: 'STEP_FAILED' });
  await host.clock.advance(2_000);
  expect(await status()).toMatchObject({
    context: { balance: 0 },
    conditions: [{ type: 'Stuck', message: expect.stringContaining('overdrawn') }],
  });
});
