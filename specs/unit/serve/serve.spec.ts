// `serve` in memory: the handles of an app, virtual time and the options.
import { type App, defineKind, type ServeOptions, serve } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { SkippingClock } from '../../../library/actors/skipping-clock.ts';

const DAY_MS = 86_400_000;

const Counter = defineKind({
  kind: 'Counter',
  machine: createMachine({
    context: { n: 0 },
    initial: 'manual',
    states: {
      manual: { on: { start: 'daily' } },
      daily: {
        after: {
          [DAY_MS]: {
            target: 'daily',
            reenter: true,
            actions: assign({ n: ({ context }) => context.n + 1 }),
          },
        },
      },
    },
    on: { add: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
  }),
  replies: { add: ({ context }) => context.n },
});

const apps: App[] = [];
async function start(options: Partial<ServeOptions> = {}): Promise<App> {
  apps.push(await serve({ kinds: [Counter], time: 'virtual', ...options }));
  return apps.at(-1)!;
}
afterEach(() => Promise.all(apps.splice(0).map((app) => app.close())));

test('an actor answers without a cluster, in any namespace', async () => {
  const app = await start();
  expect(await app.actor(Counter, 'cus_AbC').ask({ type: 'add' })).toBe(1);
  expect(await app.actor(Counter, 'cus_AbC').ask({ type: 'add' })).toBe(2);
  expect(await app.actor(Counter, { namespace: 'shop', id: 'cus_AbC' }).ask({ type: 'add' })).toBe(1);
});

test('[long] 30 days fire each timer on time, and skip the heartbeats between them', async () => {
  const app = await start();
  const counter = app.actor(Counter, 'a');
  await counter.send({ type: 'start' });
  const steps = jest.spyOn(SkippingClock.prototype, 'step');
  await app.advance(30 * DAY_MS - 1);
  // A heartbeat each second would be 2.6 million steps.
  expect(steps.mock.calls.length).toBeLessThan(5_000);
  expect((await counter.get()).status).toMatchObject({ context: { n: 29 } });
  await app.advance(1);
  expect(await counter.ask({ type: 'add' })).toBe(31);
});

test('[long] a wait skips idle time too, also with an open watch', async () => {
  const app = await start();
  const counter = app.actor(Counter, 'a');
  await counter.send({ type: 'start' });
  const steps = jest.spyOn(SkippingClock.prototype, 'step');
  await counter.until(({ status }) => status?.context?.n === 10, { withinMs: 11 * DAY_MS });
  expect(steps.mock.calls.length).toBeLessThan(5_000);
});

test('[long] a seed repeats the run', async () => {
  const run = async (seed: number) => {
    const counter = (await start({ seed })).actor(Counter, 'a');
    await counter.send({ type: 'add' });
    return counter.get();
  };
  const first = await run(1);
  expect(await run(1)).toEqual(first);
  expect((await run(2)).metadata.uid).not.toBe(first.metadata.uid);
});

test('[long] a kind that owns Deployments is refused without a cluster', async () => {
  const Site = defineKind({ kind: 'Site', machine: createMachine({}), owns: ['deployments'] });
  await expect(start({ kinds: [Site] })).rejects.toMatchObject({
    code: 'SETUP',
    message: expect.stringContaining('kind Site owns or watches deployments, which only a cluster has'),
  });
});

test.each<[object, string]>([
  [{ kinds: undefined }, 'options.kinds: is required'],
  [{ kinds: [{}] }, 'options.kinds: must be an array of one or more results of defineKind'],
  [{ servers: 'nats://127.0.0.1:1' }, 'options.servers: unknown option'],
  [{ kinds: [Counter, Counter] }, 'kind Counter is listed twice'],
  [{ cluster: 'my_app' }, 'options.cluster: must be a name of letters, digits, "-" and "."'],
  [{ nats: { servers: 'nats://127.0.0.1:1', password: 'x' } }, 'options.nats.password: unknown option'],
  [{ directory: '' }, 'options.directory: is empty'],
  [{ directory: 'data', nats: 'nats://127.0.0.1:1' }, 'options.directory: cannot be used with nats'],
  [{ directory: 'data' }, 'options.directory: cannot be used in virtual time'],
  [{ directory: 'data', time: 'real', seed: 1 }, 'options.seed: cannot be used with directory'],
  [{ directory: 'data', replicas: 3 }, 'options.replicas: must be 1 with directory'],
  [{ nats: '' }, 'options.nats: is empty'],
  [{ nats: 'nats://127.0.0.1:1' }, 'options.nats: cannot be used in virtual time'],
  [{ nats: 'nats://127.0.0.1:1', time: 'real', seed: 1 }, 'options.seed: cannot be used with nats'],
])('refuses %j', async (options, message) => {
  await expect(start(options)).rejects.toMatchObject({
    code: 'BAD_REQUEST',
    message: expect.stringContaining(message),
  });
});
