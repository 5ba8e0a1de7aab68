// A step or a handler that produces too much is refused at the limit. Each spec counts what was produced until then.
import { actorOf, defineHandlers, defineKind, defineLog, publish, serve } from 'troupe/actors';
import { assign, createMachine, enqueueActions, fromCallback, raise, sendTo } from 'xstate';
import { CALL_LIMITS } from '../../../actors/machines/record/stored-calls.ts';
import { fits, SendBudget, withMessages } from '../../../actors/machines/record/stored-outbox.ts';
import { startKindHosts } from '../../../actors/user-kinds/kind-hosts.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';
import { injectLimits } from '../../support/limits.ts';

const MANY = 300_000;
const KIB = 'x'.repeat(1_024);
const logger = { debug() {}, info() {}, warn() {}, error() {} };

describe('a handler', () => {
  let script: (scope: any) => unknown;
  let checked = 0;
  const validate = (value: unknown) => {
    checked += 1;
    return { value };
  };
  const Hub: any = defineHandlers({
    kind: 'Hub',
    state: { notes: 0 },
    log: defineLog(),
    inputs: { note: { '~standard': { version: 1, vendor: 'spec', validate } } } as any,
    queries: { notes: ({ state }: any) => state.notes },
    handlers: { run: (scope: any) => script(scope), note: ({ state }: any) => ++state.notes },
  });

  test.each<[string, number, string, (scope: any) => unknown]>([
    ['sends', 1_000, 'at most 1000 messages', ({ send }) => send(Hub, 'b').note()],
    ['large sends', 256, '262144 bytes', ({ send }) => send(Hub, 'b').note(KIB)],
    ['delayed sends', 128, 'delayed sends', ({ send }) => send(Hub, 'b', { delay: '1h' }).note(KIB)],
    ['log entries', 1_024, 'appended to the log', ({ log }) => log.append(KIB)],
  ])('with too many %s ends within %i', async (_, limit, message, produce) => {
    await using app = await serve({ kinds: [Hub], time: 'virtual', logger });
    let count = 0;
    script = (scope) => {
      for (; count < MANY; count += 1) produce(scope);
    };
    await expect(Hub.of(app, 'a').run()).rejects.toThrow(message);
    expect(count).toBeLessThanOrEqual(limit);
    expect(count).toBeGreaterThan(0.8 * limit);
  });

  test('that catches the error of a send commits none, and its further ones are not even checked', async () => {
    await using app = await serve({ kinds: [Hub], time: 'virtual', logger });
    checked = 0;
    script = ({ send }) => {
      for (let count = 0; count < 5_000; count += 1) {
        try {
          send(Hub, 'b').note();
        } catch {}
      }
    };
    await expect(Hub.of(app, 'a').run()).rejects.toThrow('at most 1000 messages');
    await app.advance('1s');
    expect([checked, await Hub.of(app, 'b').notes()]).toEqual([1_001, 0]);
  });

  test('has its calls beyond the limit refused without reading their inputs', async () => {
    await using app = await serve({ kinds: [Hub], time: 'virtual', logger });
    injectLimits(CALL_LIMITS, { count: 150 });
    const read = new Set<number>();
    const input = (at: number) => ({
      get isRead() {
        return read.add(at).size > 0;
      },
    });
    script = ({ call }) =>
      Promise.all(Array.from({ length: 20_000 }, (_, at) => call(Hub, 'b').note(input(at))));
    await expect(Hub.of(app, 'a').run()).rejects.toThrow('one handler may make at most 150 calls');
    expect(read.size).toBe(150);
  });
});

describe('a step', () => {
  const Entries = defineLog<string>();
  const child = fromCallback(() => {});
  const other = () => actorOf('hubs.actors.troupe.dev', 'b');
  let count = 0;
  const counted =
    <T>(value: T) =>
    () => {
      count += 1;
      return value;
    };
  const repeated = (action: unknown) =>
    enqueueActions(({ enqueue }) => {
      for (let at = 0; at < 50_000; at += 1) enqueue(action as never);
    });
  const note = { type: 'note' };
  const spawns = assign(({ spawn }) => {
    for (; count < MANY; count += 1) spawn('child');
    return {};
  });

  test.each<[string, number, string, unknown]>([
    ['sends', 1_001, 'at most 1000 messages', repeated(sendTo(other, counted(note)))],
    ['publications', 1_001, 'at most 1000 messages', repeated(publish(counted({ subject: 'a' })))],
    ['log entries', 1_024, 'appended to the log', repeated(Entries.append(counted(KIB)))],
    ['events', 10_001, 'Infinite loop', repeated(sendTo(({ self }) => self, counted(note)))],
    ['delayed sends', 16_385, 'children and timers', repeated(sendTo(other, counted(note), { delay: 1 }))],
    ['timers', 16_385, 'children and timers', repeated(raise(counted(note), { delay: 1, id: 'same' }))],
    ['children', 16_385, 'children and timers', spawns],
  ])('with too many %s ends within %i', async (_, limit, message, actions) => {
    const machine = createMachine({ context: {}, on: { go: { actions } } } as any, { actors: { child } });
    const Hub = defineKind({ kind: 'Hub', machine, log: Entries });
    const world = new KernelWorld(2 ** 20).withKinds(POD_KINDS);
    await world.host('h1');
    await world.clock.until(
      startKindHosts({ world: world.of('s1'), cluster: 'spec', name: 's1', definitions: [Hub] }),
    );
    const hub = world.client().actor(Hub, 'a');
    await world.clock.until(hub.apply({} as never));
    count = 0;
    await expect(world.clock.until(hub.send({ type: 'go' }))).rejects.toThrow(message);
    expect(count).toBeLessThanOrEqual(limit);
  });
});

test('the budget of a step refuses exactly the messages that an empty outbox has no room for', () => {
  const random = seededRandom('budget');
  for (let round = 0; round < 12; round += 1) {
    const cause = round % 2 === 0 ? 'c'.repeat(14) : undefined;
    const first = Array.from({ length: round }, () => ({
      to: 'a.b.c',
      event: { type: 'é'.repeat(Math.floor(random.next() * 2_000)) },
      cause,
    }));
    const withLast = (length: number) => [...first, { subject: 'a', data: 'x'.repeat(length) }];
    let most = 0;
    for (let step = 2 ** 17; step >= 1; step /= 2)
      if (fits(withMessages(undefined, withLast(most + step)), 1)) most += step;
    const spend = (length: number) => () => {
      const budget = new SendBudget();
      for (const message of withLast(length)) budget.add(message);
    };
    expect(spend(most)).not.toThrow();
    expect(spend(most + 1)).toThrow('at most');
  }
});
