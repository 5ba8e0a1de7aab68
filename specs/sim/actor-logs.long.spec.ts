// Callers append to logs and trim them, while replicas crash, and messages and writes are lost or arrive late. Readers
// and followers get each entry once and in the same order, and a deletion leaves no page. Other logs also drop
// entries, and their followers end with the entries of a model.

import { LogWriter } from '../../actors/machines/log/log-writer.ts';
import { isLogKey } from '../../actors/runtime/index.ts';
import { startKindHosts } from '../../actors/user-kinds/kind-hosts.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import { KernelWorld } from '../support/kernel-world.ts';
import { Journal, Room } from '../support/log-kinds.ts';
import { LogCopy, LogModel } from '../support/log-model.ts';

const SEEDS = process.env.SEED
  ? [Number(process.env.SEED)]
  : Array.from({ length: Number(process.env.SEEDS ?? 3) }, (_, at) => at + 1);
const limits = { shards: 2 };

async function simulate(seed: number) {
  const world = new KernelWorld();
  const { clock } = world;
  const random = seededRandom(`logs-${seed}`);
  let starts = 0;
  const serve = () => {
    const name = `s${++starts}`;
    return startKindHosts({
      world: world.of(name),
      cluster: 'spec',
      name,
      definitions: [Room, Journal],
      limits,
    });
  };
  await world.host('h1', { limits });
  const replicas = [await clock.until(serve()), await clock.until(serve())];
  const reader = world.client('reader');
  const logs = [reader.actor(Room, 'a'), reader.actor(Journal, 'a')].map((actor) => {
    const followed: object[] = [];
    const follow = async () => {
      for await (const { entries } of actor.followLog()) followed.push(...entries);
    };
    return { actor, followed, sent: [] as string[], end: follow().catch(({ code }) => code) };
  });
  world.network.faults = {
    onMessage: (_from, _to, subject) =>
      /\.(api|mail)\./.test(subject) && random.next() < 0.03 ? 'drop' : 'deliver',
    onWrite: (_client, _bucket, key) => {
      const draw = isLogKey(key) ? random.next() / 5 : /\.default\.[ab]$/.test(key) ? random.next() : 1;
      return draw < 0.02 ? 'loseReply' : draw < 0.04 ? 'loseRequest' : { delayMs: draw < 0.05 ? 3_000 : 3 };
    },
  };
  const insist = async <T>(call: () => Promise<T>): Promise<T> => {
    for (;;) {
      try {
        return await call();
      } catch (error: any) {
        if (!['TIMEOUT', 'UNAVAILABLE', 'NO_HOST', 'TOO_MANY_REQUESTS'].includes(error.code)) throw error;
        await clock.sleep(200);
      }
    }
  };
  const call = async (caller: number) => {
    const client = world.client(`c${caller}`);
    const [room, journal, log] = [client.actor(Room, 'a'), Journal.of(client, 'a'), logs[caller % 2]!];
    for (let at = 0; at < 20; at++) {
      const how = { requestId: `${caller}-${at}` };
      const lines = [1, 2].map((part) => `${how.requestId}-${part}`.padEnd(random.below(900)));
      await insist<unknown>(() =>
        caller % 2 ? journal.post(lines, how) : room.send({ type: 'post', lines }, how),
      );
      log.sent.push(...lines);
      const { entries, last } = await insist(() => log.actor.readLog());
      if (caller % 2) expect(entries.map(({ value }) => value)).toEqual(expect.arrayContaining(lines));
      else
        await insist(() =>
          room.send({ type: 'trim', how: { through: Math.min(last >> 1, log.followed.length) } }),
        );
      await clock.sleep(random.below(1_000));
    }
  };
  const edit = async (actor: any, ...types: string[]) => {
    const model = new LogModel();
    const [live, resumed] = [new LogCopy(), new LogCopy()];
    const follow = async () => {
      for await (const range of actor.followLog()) live.add(range);
    };
    const end = follow().catch(({ code }) => code);
    for (let at = 0; at < 40; at++) {
      const event = { type: types[random.below(types.length)], input: model.edit(random) };
      await insist(() => actor.ask(event, { requestId: `edit-${at}` }));
      if (random.below(5) === 0) {
        resumed.add((await actor.followLog(resumed.query).next()).value);
        expect(resumed.entries).toEqual(model.entries);
      }
      await clock.sleep(random.below(1_000));
    }
    return { actor, model, live, end };
  };
  const edited = Promise.all([
    edit(reader.actor(Room, 'b'), 'edit'),
    edit(reader.actor(Journal, 'b'), 'edit', 'change'),
  ]);
  const replace = async () => {
    for (let round = 0; round < 4; round++) {
      await clock.sleep(random.below(10_000));
      await replicas.shift()![random.below(3) ? 'crash' : 'stop']();
      replicas.push(await insist(serve));
    }
  };
  await clock.until(Promise.all([edited, replace(), ...[0, 1, 2, 3, 4, 5].map(call)]), 3_600_000);
  world.network.faults = {};
  await clock.advance(15_000);
  for (const { actor, followed, sent, end } of logs) {
    const { entries, first } = await clock.until(actor.readLog());
    expect(followed.map(({ value }: any) => value).sort()).toEqual(sent.sort());
    expect(entries).toEqual(followed.slice(first - 1));
    await clock.until<unknown>(actor.delete());
    expect(await clock.until(end)).toBe('GONE');
  }
  for (const { actor, model, live, end } of await edited) {
    expect(live.entries).toEqual(model.entries);
    await clock.until(actor.delete());
    expect(await clock.until(end)).toBe('GONE');
  }
  await clock.advance(1_000);
  const keys: string[] = [];
  const scan = async () => {
    for await (const event of (await world.network.store('scan').bucket('troupe_spec')).watch()) {
      if (event.type === 'current') break;
      keys.push(event.entry.key);
    }
  };
  await clock.until(scan());
  expect(keys.filter(isLogKey)).toEqual([]);
}

afterEach(() => jest.restoreAllMocks());

test.each(SEEDS)('seed %i', simulate);

test('it finds a writer that counts a page before its write is acknowledged', async () => {
  const { write } = LogWriter.prototype as any;
  jest.spyOn(LogWriter.prototype as any, 'write').mockImplementation(function (this: any) {
    const [page, writing] = [this.unwritten().at(-1), write.call(this)];
    this.written = page.first + page.entries.length - 1;
    return writing;
  });
  await expect(simulate(1)).rejects.toThrow('the store has lost entry');
});
