// Random requests to users' kinds that use most options of `defineKind`, while services crash and are replaced by the next
// release. It checks nothing itself: the golden runs hash what it stores and sends.
import * as t from 'io-ts';
import { assign, emit, fromPromise, setup } from 'xstate';
import { startHost } from '../../../actors/host.ts';
import { clientOf } from '../../../client/index.ts';
import { defineKind, effect, refuse } from '../../../index.ts';
import { encode } from '../../../messaging/envelope.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { add, Journal, STREAMS } from '../../support/journal.ts';
import { CLUSTER, networkFaults, ServiceSimulation } from './service-simulation.ts';

const RELEASE_MS = 25_000;
const EVENTS = ['add', 'add', 'add', 'work', 'load', 'notify', 'veto', 'throw', 'finish', 'unknown'];

function kindsOf(release: number, pause: () => Promise<void>) {
  const machine = setup({
    actors: { load: fromPromise(() => pause().then(() => 10)) },
    actions: { work: effect<{ count: number }>() },
  }).createMachine({
    context: { count: 0 },
    initial: 'idle',
    on: {
      add: { actions: assign({ count: ({ context }) => context.count + 1 }) },
      notify: { actions: emit({ type: 'notified' }) },
      veto: { actions: refuse('vetoed') },
      throw: { actions: assign(() => JSON.parse('{')) },
      'object.deleted': '.cleaning',
    },
    states: {
      idle: {
        on: { work: 'working', load: 'loading', finish: 'done' },
        after: { [9_000 + release]: 'working' },
      },
      working: {
        entry: { type: 'work', params: ({ context }) => ({ count: context.count }) },
        on: { worked: 'idle', 'effect.failed': 'idle' },
      },
      loading: { invoke: { src: 'load', onDone: 'idle' } },
      cleaning: { after: { 2000: 'done' } },
      done: { type: 'final' },
    },
  });
  const effects = {
    async work({ count }: { count: number }) {
      await pause();
      if (count % 3 === 2) throw new Error('failed');
      return { type: 'worked' };
    },
  };
  const Session = defineKind({
    kind: 'Session',
    machine,
    effects,
    replies: { add: ({ context }) => context.count },
    expireAfter: { idle: '15s', final: '3s' },
    schedules: { minutely: { cron: '* * * * *', event: { type: 'add' } } },
  });
  const Site = defineKind({
    group: 'spec.dev',
    version: 'v1',
    kind: 'Site',
    spec: t.type({ size: t.number }),
    events: t.type({ type: t.string }),
    machine: machine as never,
    effects,
    watches: [{ kind: 'ConfigMap', references: () => ['settings'] }],
  } as never);
  return [Session, Site, Journal] as any[];
}

export async function simulateLifecycles(seed: number): Promise<void> {
  const simulation = new ServiceSimulation(seed);
  const { timeline, clock, network, random } = simulation;
  const { world } = simulation.process('h1');
  await jetStreamOf(world.store).createStream('ITEMS', STREAMS.ITEMS);
  await timeline.until(
    startHost({ world, cluster: CLUSTER, name: 'h1', limits: { ...simulation.limits, shards: 4 } }),
  );
  const client = simulation.process('client').world;
  const api = clientOf({ ...client, cluster: CLUSTER });
  const pick = <T>(all: readonly T[]) => all[random.below(all.length)]!;
  const [Session, Site] = kindsOf(0, async () => {});
  const site = (name: string, fields: object) => ({
    ...{ apiVersion: 'spec.dev/v1', kind: 'Site', metadata: { name } },
    ...fields,
  });
  const requests = [
    (name: string) => api.actor(Session, name).ask({ type: pick(EVENTS) } as never),
    (name: string) =>
      Promise.allSettled([1, 2, 3, 4].map(() => api.actor(Session, name).ask({ type: 'add' } as never))),
    (name: string) => api.actor(Session, name).send({ type: pick(EVENTS) } as never),
    (name: string) => api.actor(Site, name).send({ type: pick(EVENTS) } as never),
    (name: string) => api.apply(site(name, { spec: { size: random.below(3) } }) as never),
    (name: string) => api.actor(pick([Session, Site, Journal]), name).delete(),
    async (name: string) => client.bus.publish(`items.${name}`, encode(add(random.below(100)))),
    (name: string) =>
      api.apply({
        apiVersion: 'v1',
        kind: 'ConfigMap',
        metadata: { name: 'settings' },
        data: { name },
      } as never),
  ];
  for (const release of [1, 2]) {
    const untilMs = clock.now() + RELEASE_MS;
    void simulation.serve(
      `s${release}`,
      kindsOf(release, () => clock.sleep(1_500)),
      untilMs,
    );
    await timeline.advance(2_000);
    network.faults = networkFaults(random.fork(`faults ${release}`));
    while (clock.now() < untilMs) {
      pick(requests)(pick(['a', 'b', 'c'])).catch(() => {});
      await timeline.advance(random.below(400));
    }
    network.faults = {};
  }
  await timeline.advance(30_000);
}
