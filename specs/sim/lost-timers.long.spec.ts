// Replicas without a cluster crash, stall and hand over, commits arrive late, and the store goes back. No view shows
// the actors, and none gets a second message, so only the index can wake them. All must finish.
import { assign, createMachine, fromPromise } from 'xstate';
import { Waker } from '../../actors/runtime/index.ts';
import { Compactor } from '../../actors/runtime/store/compaction/compactor.ts';
import { type Standalone, startStandalone } from '../../actors/user-kinds/standalone.ts';
import { defineKind } from '../../index.ts';
import { SimCluster } from '../../lab/sim/cluster.ts';
import type { SimProcess } from '../../lab/sim/process.ts';
import { CLUSTER } from '../../lab/sim/trace.ts';
import type { Bucket, Clock } from '../../messaging/ports.ts';
import { jsonOf, missingEntries } from './support/index-invariant.ts';
import { combineBugs, replaceMethod } from './support/planting.ts';

const SEEDS = Array.from({ length: Number(process.env.SEEDS ?? 8) }, (_, seed) => seed);
const PLURAL = 'alarms_actors_troupe_dev';
const limits = { shards: 4 };

const alarmOn = (clock: Clock) =>
  defineKind({
    kind: 'Alarm',
    machine: createMachine(
      {
        context: { ms: 0 },
        initial: 'off',
        states: {
          off: { on: { set: { target: 'set', actions: assign({ ms: ({ event }) => event.ms }) } } },
          set: { after: { due: 'ringing' } },
          ringing: { invoke: { src: 'ring', onDone: 'off' } },
        },
      },
      {
        delays: { due: ({ context }) => context.ms },
        actors: { ring: fromPromise(() => clock.sleep(4_000)) },
      },
    ),
  });

const termsOf = ({ actor }: any): Record<string, number> =>
  actor.value === 'off'
    ? {}
    : { wake: actor.value === 'set' ? Math.min(...Object.values<number>(actor.deadlines)) : 0 };

const withoutHeaders = (bucket: Bucket): Bucket => {
  const update = bucket.update.bind(bucket);
  bucket.update = (key, value, expected, terms) =>
    update(key, value, expected, key.startsWith(PLURAL) ? undefined : terms);
  return bucket;
};

async function violationOf(seed: number): Promise<string | undefined> {
  const world = new SimCluster({ seed, ...limits, skipIdleTime: false });
  const { timeline, clock } = world;
  const dice = world.random.fork('dice');
  const replicas: { process: SimProcess; running?: Standalone }[] = [];
  let starts = 0;
  const start = async (slot: number): Promise<void> => {
    const name = `r${++starts}`;
    const process = world.newProcess(name, dice.next() < 0.2 ? { wrapBucket: withoutHeaders } : {});
    const replica: (typeof replicas)[number] = { process };
    replicas[slot] = replica;
    const options = {
      world: process.world,
      cluster: CLUSTER,
      name,
      definitions: [alarmOn(process.clock)],
      limits,
    };
    replica.running = await startStandalone(options).catch(() => void [process.crash(), start(slot)]);
  };
  for (const slot of [0, 1]) await timeline.until(start(slot));
  const state = world.network.buckets.get(`troupe_${CLUSTER}`)!;
  const fates = ['loseRequest', 'loseReply', { delayMs: 12_000 }, { delayMs: 20_000 }] as const;
  const heal = world.addRule({
    onWrite: (_client, _bucket, key) => (/^(alarms|index)/.test(key) && fates[dice.below(100)]) || 'ok',
    onRead: (_client, _bucket, key) => (/^(alarms|index)/.test(key) && dice.next() < 0.03 ? 'before' : 'ok'),
  });
  const Alarm = alarmOn(clock);
  let goBack = () => {};
  for (let second = 0; second < 220; second += 1) {
    for (let count = 0; second < 60 && count < 2; count += 1) {
      const event = { type: 'set', ms: dice.below(60_000) };
      world.client
        .actor(Alarm, `a${second}-${count}`)
        .send(event)
        .catch(() => {});
    }
    const slot = dice.below(2);
    const { process, running } = replicas[slot]!;
    const faults = [
      () => [process.crash(), start(slot)],
      () => [
        running!
          .stop()
          .catch(() => {})
          .then(() => process.crash()),
        start(slot),
      ],
      () => [process.pause(), clock.after(9_000, () => process.resume())],
    ];
    if (running && !process.clock.paused && second < 90) faults[dice.below(30)]?.();
    if (seed % 4 === 2 && second === 60) goBack = state.mark();
    if (second === 85) goBack();
    if (second === 90) heal();
    await timeline.advance(1_000);
    if (second % 5 === 0 && missingEntries(state, PLURAL, termsOf).length > 0) return 'an entry is missing';
  }
  const actors = state.snapshot(`${PLURAL}.>`, 0);
  expect(actors.length).toBeGreaterThan(60);
  const lost = actors.filter((actor) => jsonOf(actor).actor.value !== 'off');
  if (lost.length > 0) return `never woken: ${lost.map(({ key }) => key)}`;
  return state.snapshot('index-wake.>', 0).length > 0 ? 'entries are left' : undefined;
}

/** Every fourth run has no indexer, as while a replica of 0.4.0 is the compactor. */
function run(seed: number, ...bugs: { remove(): void }[]) {
  if (seed % 4 === 3) bugs.push(replaceMethod(Compactor, 'pass', () => () => false));
  return violationOf(seed).finally(combineBugs(...bugs).remove);
}

test.each(SEEDS)('seed %i: every timer fires, and every invocation finishes', async (seed) => {
  expect(await run(seed)).toBeUndefined();
});

test.each([
  ['entries are ignored', 'onEntry', [0, 1]],
  ['a takeover finds nothing', 'onAcquired', [0, 1]],
  ['the headers after the checkpoint are ignored', 'hint', [3, 7]],
])('planted bug: %s', async (_name, method, seeds) => {
  let violation: string | undefined;
  for (const seed of seeds)
    violation ??= await run(
      seed,
      replaceMethod(Waker, method, () => () => {}),
    );
  expect(violation).toMatch('never woken');
});
