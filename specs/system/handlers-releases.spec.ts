// Handlers in an update from the last release, beside it, and in a rollback to it.
import { execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { npmEnvironment } from '../support/installed-package.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const LAST = String(
  execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() }),
).trim();
const KINDS = ['Plain', 'Retried'];
const REFUSED = { code: 'STEP_FAILED', message: 'refused', name: 'RangeError' };

async function replica(checkout: string, url: string) {
  const child = fork('specs/support/handlers-replica.mjs', [checkout, url], {
    execArgv: [],
  });
  const waiting: ((value: unknown) => void)[] = [];
  await Promise.race([once(child, 'message'), once(child, 'exit')]);
  expect(child.exitCode).toBeNull();
  child.on('message', ({ call, value }: any) => waiting[call]!(value));
  const call = (method: string, ...args: unknown[]) =>
    new Promise<any>((resolve) => child.send({ call: waiting.push(resolve) - 1, method, args }));
  const kill = async () => void child.kill('SIGKILL');
  const close = () => call('close').then(kill);
  return { call, kill, close, [Symbol.asyncDispose]: kill };
}

test.each([
  ['an update', LAST, '.'],
  ['a rollback', '.', LAST],
])(
  '[long] %s continues running and queued calls, and keeps results',
  async (_, from, to) => {
    await using nats = await userNats(JETSTREAM);
    // A rollback returns to the release that has registered the kinds.
    if (to === LAST) await (await replica(LAST, nats.url)).close();
    await using before = await replica(from, nats.url);
    const stored = [];
    for (const kind of KINDS) {
      const id = `busy-${kind}`;
      const early = await before.call('add', kind, 'done', {}, 'early');
      expect(await before.call('add', kind, 'done', { fails: true }, 'failed')).toEqual(REFUSED);
      const last = await before.call('add', kind, 'done', {}, 'last');
      void before.call('add', kind, id, { gate: 'a' }, 'running');
      stored.push({ kind, id, early, last, key: await before.call('keyOf', id) });
      expect(await before.call('send', kind, id)).toBe(true);
    }
    await before.kill();
    await using after = await replica(to, nats.url);
    const joined = stored.map(({ kind, id }) => after.call('add', kind, id, { gate: 'a' }, 'running'));
    for (const { id, key } of stored) expect(await after.call('keyOf', id)).toBe(key);
    await after.call('open', 'a');
    expect(await Promise.all(joined)).toMatchObject(stored.map(({ key }) => ({ count: 1, key })));
    for (const { kind, id, early, last } of stored) {
      expect(await after.call('add', kind, id, {})).toMatchObject({ count: 3 });
      expect(await after.call('add', kind, 'done', {})).toMatchObject({ count: 3 });
      expect(await after.call('add', kind, 'done', {}, 'last')).toEqual(last);
      expect(await after.call('add', kind, 'done', {}, 'early')).toEqual(early);
      expect(await after.call('add', kind, 'done', { fails: true }, 'failed')).toEqual(REFUSED);
    }
  },
  240_000,
);

test('[long] the client of each release calls the replica of each', async () => {
  await using nats = await userNats(JETSTREAM);
  await using former = await replica(LAST, nats.url);
  await using current = await replica('.', nats.url);
  const owners = new Set<string>();
  for (let index = 0; owners.size < 2 || index < 4; index++) {
    const results = [];
    for (const ms of [0, 150])
      for (const [one, other] of [
        [former, current],
        [current, former],
      ] as const) {
        const args = ['Plain', `a${index}`] as const;
        const requestId: string = `r${results.length}`;
        results.push(
          await one.call('add', ...args, { ms }),
          await one.call('add', ...args, { ms }, requestId),
        );
        expect(await other.call('add', ...args, { ms }, requestId)).toEqual(results.at(-1));
        // Only this release compares the input.
        expect(await other.call('add', ...args, { ms, gate: '' }, requestId)).toMatchObject(
          results.at(-1).checkout === LAST ? results.at(-1) : { code: 'INVALID' },
        );
        expect(await one.call('add', ...args, { ms, fails: true })).toEqual(REFUSED);
      }
    expect(results).toMatchObject([1, 2, 3, 4, 5, 6, 7, 8].map((count) => ({ count })));
    if (results[0].checkout === results[7].checkout) owners.add(results[0].checkout);
  }
}, 240_000);
