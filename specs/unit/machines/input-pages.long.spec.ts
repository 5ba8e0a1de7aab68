// A large input that repeats nothing is stored in a page while its invocation runs, which users' code cannot tell.
import { assign, createMachine, fromPromise } from 'xstate';
import { isLogKey, objectBucket } from '../../../actors/runtime/index.ts';
import { LogSweep } from '../../../actors/runtime/store/pages/log-removal.ts';
import { requestRollback } from '../../../client/actor-rollback.ts';
import { defineKind, withRetry } from '../../../index.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { MachineHost } from '../../support/machine-host.ts';

const text = 'x'.repeat(50_000);
const input = { text, at: new Date(5) };

async function start(wrap = (logic: any): any => logic) {
  const inputs: any[] = [];
  const machine = createMachine({
    context: { ticks: 0 },
    initial: 'idle',
    on: {
      tick: { actions: assign({ ticks: ({ context }) => context.ticks + 1 }) },
      start: '.busy',
      stop: '.idle',
    },
    states: {
      idle: {},
      busy: {
        invoke: {
          src: wrap(fromPromise(({ input }) => new Promise(() => inputs.push(input)))),
          input: ({ event }) => event.input,
        },
      },
    },
  });
  const started = await MachineHost.of(machine);
  const { host, send } = started;
  const Thing = defineKind({ kind: 'Thing', machine });
  const key = `${Thing.kind.plural}.default.a`;
  const bucket = await host.run(host.world.network.store('reader').bucket('troupe_spec'));
  const state = host.world.network.buckets.get('troupe_spec')!;
  const scan = async () => {
    const found = [];
    for await (const event of bucket.watch()) {
      if (event.type === 'current') break;
      if (event.entry.value.length > text.length) found.push(event.entry);
    }
    return found;
  };
  const tick = async (count = 1) => {
    while (count-- > 0) await send({ type: 'tick' });
  };
  const sweep = async () => {
    let hour = 0;
    const world = host.world.of('sweep');
    const bucket = await host.run(objectBucket({ world, cluster: 'spec' }));
    const sweeper = new LogSweep({
      bucket,
      world: { ...world, clock: { now: () => hour * 3_600_000 } as any },
    });
    while (hour++ < 16) {
      sweeper.startIfDue();
      await host.clock.advance(100);
    }
  };
  /** Where the store has an input now. */
  const places = async () => (await host.run(scan())).map(({ key }) => (isLogKey(key) ? 'page' : 'record'));
  await send({ type: 'start', input });
  await tick();
  return { ...started, Thing, machine, inputs, key, bucket, state, scan, tick, sweep, places };
}

test.each([
  ['a promise', undefined],
  ['withRetry', (logic: any) => withRetry(logic, { attempts: 3 })],
])('later commits do not write the input of %s, also after a crash', async (_, wrap) => {
  const { host, tick, inputs, bucket, state, places } = await start(wrap);
  const revision = await host.run(bucket.lastRevision());
  await tick(5);
  await host.crash();
  await tick(5);
  // A restart publishes the kind's definition again.
  const commits = state
    .since(revision + 1, '>', 0)
    .filter(({ key }) => !key.startsWith('customresourcedefinitions.'));
  expect(Math.max(...commits.map(({ value }) => value.length))).toBeLessThan(5_000);
  expect([inputs, await places()]).toEqual([[input, input], ['page']]);
});

test.each(['stop', 'delete', 'forceDelete', 'the kind'])('the page goes with %s', async (how) => {
  const { host, actor, send, places } = await start();
  if (how === 'the kind') {
    await host.run(host.service.stop());
    await host.run(host.api.delete('customresourcedefinitions', 'things.actors.troupe.dev'));
  } else await (how === 'stop' ? send({ type: how }) : host.run(actor[how]()));
  await host.clock.advance(5_000);
  expect(await places()).toEqual([]);
});

test('upgrades get the input and can change it, also in history', async () => {
  const { host, actor, machine, inputs, tick, places, Thing } = await start();
  const repeat = () => host.run(actor.ask({ type: 'tick' }, { requestId: 'once' }));
  const first = await repeat();
  const change = (text: (old: string) => string) => (record: any) => {
    const copy = structuredClone(record);
    for (const { input } of Object.values<any>(copy.actor.machine?.actors ?? {}))
      input.text = text(input.text);
    expect(record.actor).not.toHaveProperty('inputs');
    return copy;
  };
  const upgrades = [
    { name: 'capitals', up: change((old) => old.toUpperCase()), down: change((old) => old.toLowerCase()) },
  ];
  await host.crash([defineKind({ kind: 'Thing', machine, upgrades })]);
  await tick(2);
  expect([inputs.at(-1).text, await places()]).toEqual([text.toUpperCase(), ['page']]);
  expect(await repeat()).toEqual(first);
  await host.run(requestRollback(host.api, Thing.kind, {}));
  await host.clock.advance(500);
  await tick(2);
  expect(await places()).toEqual(['page']);
  await host.crash([Thing]);
  // A second restart has a back-off.
  await host.clock.advance(10_000);
  expect(inputs.at(-1)).toEqual(input);
});

test("an operator's writes keep the input", async () => {
  const { host, actor, inputs, tick, places } = await start();
  await host.run(actor.edit({ context: { ticks: 7 } }));
  await tick(2);
  expect(await places()).toEqual(['page']);
  await host.run(actor.pause());
  await host.crash();
  await host.run(actor.resume());
  await tick(2);
  expect([inputs, await places()]).toEqual([[input, input], ['page']]);
});

test('a lost page is an error that names it, and the actor can be deleted', async () => {
  const { host, actor, scan, bucket, tick } = await start();
  const [{ key, revision }] = (await host.run(scan())) as any;
  await host.run(bucket.delete(key, revision).then((deleted) => bucket.trim(key, deleted)));
  await host.crash();
  await expect(tick()).rejects.toThrow(`the store has lost "${key}"`);
  await host.run(actor.forceDelete());
  await tick();
});

test.each([1, 2])('seed %i: no fault loses an input, and the sweep leaves no other page', async (seed) => {
  const { host, actor, key, state, bucket, inputs, tick, send, sweep, places } = await start();
  const { network } = host.world;
  const random = seededRandom(seed);
  let goBack: (() => void) | undefined;
  network.faults = {
    onWrite: (_client, _bucket, written) =>
      ((isLogKey(written) || written === key) &&
        (['loseReply', 'loseRequest', { delayMs: 3_000 }] as const)[random.below(16)]) ||
      'ok',
  };
  for (let round = 0; round < 60; round++) {
    const event = random.below(4)
      ? { type: 'tick' }
      : { type: 'start', input: { text, at: random.below(2) } };
    const sent = actor.send(event).catch(({ code }: any) => expect(code).not.toBe('INTERNAL'));
    await host.clock.advance(random.below(10));
    goBack ??= state.mark();
    const fault = random.below(12);
    if (fault === 0) await host.crash();
    if (fault === 1) await sweep();
    if (fault === 2) {
      goBack();
      network.restart();
    }
    if (fault < 6) goBack = undefined;
    await host.run(sent);
    // History would hide the loss of a page from the actor.
    const stored = JSON.parse(`${Buffer.from((await host.run(bucket.get(key)))!.value)}`);
    for (const { digest, base } of stored.actor.inputs ?? []) {
      const versions = state
        .since(1, '>', 0)
        .filter(({ key }) => key.includes(digest) && key.endsWith(`${base}`));
      expect(versions.at(-1)?.operation).toBe('put');
    }
  }
  network.faults = {};
  await host.clock.advance(10_000);
  await send({ type: 'start', input });
  await tick(2);
  await sweep();
  expect(await places()).toEqual(['page']);
  expect(new Set(inputs.map((one) => one.text))).toEqual(new Set([text]));
});
