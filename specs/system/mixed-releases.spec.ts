// Real processes of this release beside those of the last one, and the refusal of older ones.
import { execFile, execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect as connectNats } from '@nats-io/transport-node';
import { createMachine } from 'xstate';
import { connect, defineKind } from '../../index.ts';
import { serve } from '../../library/actors/index.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(240_000);

const built = (...version: string[]) =>
  String(
    execFileSync(process.execPath, ['setup/last-release.mjs', ...version], { env: npmEnvironment() }),
  ).trim();
const LAST = built();
const TOO_OLD = built('0.4.0');
// A replica sends heartbeats as a host and for each of its kinds, and the first that arrives is named.
const REFUSAL =
  /"old"( of \w+\.actors\.troupe\.dev)? runs Troupe 0\.10\.0 or older, and 0\.12 runs only beside 0\.11 or newer\. Stop the older/;
const [Page, Tally] = ['Page', 'Tally'].map((kind) =>
  defineKind({ kind, machine: createMachine({}) }),
) as any[];

async function replica(checkout: string, url: string, name: string) {
  const child = fork('specs/support/release-replica.mjs', [checkout, url, name], { execArgv: [] });
  const logged: string[] = [];
  const error = await new Promise<string | undefined>((resolve) => {
    child.on('message', (one: any) => (one.started ? resolve(one.error) : logged.push(one.logged)));
    child.on('exit', () => resolve('it has exited'));
  });
  const close = async () => {
    child.send('close');
    await once(child, 'exit');
  };
  const kill = async () => {
    child.kill('SIGKILL');
    await once(child, 'exit');
  };
  return { error, logged, close, kill, [Symbol.asyncDispose]: async () => void child.kill('SIGKILL') };
}

async function storedPage(servers: string, name: string): Promise<any> {
  await using connection = await connectNats({ servers });
  const { streams } = await jetstreamManager(connection);
  const last_by_subj = `$KV.troupe_dev.pages_actors_troupe_dev.default.${name}`;
  return (await streams.getMessage('KV_troupe_dev', { last_by_subj }))!.json();
}

test('0.6.0 delivers an actor that a projection of this release has set aside', async () => {
  await using nats = await userNats(JETSTREAM);
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  await using app = await serve({ nats: nats.url, kinds: [Tally], logger });
  for (const id of ['odd', 'plain']) await app.actor(Tally, id).apply({} as never);
  const projection = await app.project(Tally, { name: 'ids', prune() {} }, (changes) => {
    if (changes.some(({ id }) => id === 'odd')) throw new Error('not this one');
  });
  await until('it is listed', async () => (await app.failures())[0]);
  await app.actor(Tally, 'odd').cancel();
  await projection.caughtUp();
  await projection.close();
  const program = `
    import { connectApp, defineKind } from 'troupe/actors';
    import { createMachine } from 'xstate';
    const Tally = defineKind({ kind: 'Tally', machine: createMachine({}) });
    const app = await connectApp({ nats: process.argv[1], kinds: [Tally] });
    const ids = await app.project(Tally, { name: 'ids', prune() {} }, (all) => all.map(({ id }) => console.log(id)));
    await ids.caughtUp();
    await app.close();`;
  const args = ['--input-type=module', '-e', program, nats.url];
  expect((await promisify(execFile)(process.execPath, args, { cwd: built('0.6.0') })).stdout).toContain(
    'odd\n',
  );
  const next = await app.project(Tally, { name: 'ids', prune() {} }, () => {});
  expect(await app.actor(Tally, 'odd').retry()).toMatchObject({ work: 1 });
  await next.caughtUp();
  expect(await app.failures()).toEqual([]);
});

test('[long] a rolling update from the last release and back, under traffic, loses nothing', async () => {
  await using nats = await userNats(JETSTREAM);
  const started: AsyncDisposable[] = [];
  await using _all = {
    [Symbol.asyncDispose]: async () => void started.map((one) => one[Symbol.asyncDispose]()),
  };
  const start = async (checkout: string, name: string) => {
    const one = await replica(checkout, nats.url, name);
    started.push(one);
    expect(one.error).toBeUndefined();
    return one;
  };
  const replicas = [await start(LAST, 'a0'), await start(LAST, 'b0')];
  await using client = await connect({ servers: nats.url });
  const sent = new Map([...'abcdefgh'].map((name) => [name, [] as string[]]));
  const view = (name: string, id: string) =>
    client.actor(Page, name).ask({ type: 'view', id } as any, { requestId: id });
  let isSending = true;
  const traffic = Promise.all(
    [...sent].map(async ([name, ids]) => {
      while (isSending) {
        const id = `${name}${ids.length}`;
        // A request whose outcome is unknown is repeated with its ID.
        const reply = await view(name, id).catch(() => view(name, id));
        expect(reply).toEqual([9_000, ids.push(id)]);
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
    }),
  );
  const untilEachHasMore = async () => {
    const before = [...sent.values()].map(({ length }) => length);
    const hasMore = async () =>
      [...sent.values()].every(({ length }, at) => length > before[at]! + 20) || undefined;
    await Promise.race([traffic, until('each actor has had more events', hasMore)]);
    for (const name of sent.keys()) expect(await storedPage(nats.url, name)).toHaveProperty('shared');
  };
  try {
    await until('format 5', async () => (await storedPage(nats.url, 'a').catch(() => ({}))).shared);
    for (const [step, checkout] of ['.', '.', LAST, LAST].entries()) {
      replicas.push(await start(checkout, `r${step}`));
      await untilEachHasMore();
      const former = replicas.shift()!;
      await former.close();
      expect(former.logged.filter((line) => line.includes('refused'))).toEqual([]);
      await untilEachHasMore();
    }
  } finally {
    isSending = false;
  }
  await traffic;
  for (const [name, ids] of sent) {
    const { entries } = await client.actor(Page, name).readLog({ limit: ids.length + 1 });
    expect(entries.map(({ value }) => value)).toEqual(ids);
    expect(await view(name, ids.at(-1)!)).toEqual([9_000, ids.length]);
  }
  const total = () => client.actor(Tally, 'all').ask({ type: 'total' });
  const { length } = [...sent.values()].flat();
  await until('the outboxes are empty', async () => Number(await total()) >= length || undefined);
  expect(await total()).toBe(length);
});

test('[long] a client names the release that its verb needs, if only 0.5.0 runs', async () => {
  await using nats = await userNats(JETSTREAM);
  await using _old = await replica(built('0.5.0'), nats.url, 'old');
  await using client = await connect({ servers: nats.url });
  const page = client.actor(Page, 'a');
  for (const call of [() => page.erase(), () => page.retry(), () => page.cancel(), () => client.failures()])
    await expect(call()).rejects.toMatchObject({
      code: 'UNSUPPORTED',
      message: expect.stringContaining('needs Troupe 0.6'),
    });
});

test('[long] a replica is refused beside 0.4.0, and opens the store once 0.4.0 has stopped', async () => {
  await using nats = await userNats(JETSTREAM);
  await using old = await replica(TOO_OLD, nats.url, 'old');
  await using client = await connect({ servers: nats.url });
  const view = () => client.actor(Page, 'a').ask({ type: 'view', id: 'any' } as any);
  expect(await view()).toEqual([9_000, 1]);

  await using early = await replica('.', nats.url, 'early');
  expect(early.error).toMatch(REFUSAL);
  expect(await view()).toEqual([9_000, 2]);
  expect(await storedPage(nats.url, 'a')).not.toHaveProperty('shared');
  await old.close();

  await using current = await replica('.', nats.url, 'current');
  expect(current.error).toBeUndefined();
  expect(await view()).toEqual([9_000, 3]);
  await until('format 5', async () => (await storedPage(nats.url, 'a')).shared);

  await current.close();
  const before = await storedPage(nats.url, 'a');
  await using alone = await replica(TOO_OLD, nats.url, 'alone');
  expect(alone.error).toContain('record version 501');
  expect(await storedPage(nats.url, 'a')).toEqual(before);
});

test.each(['0.5.0', '0.6.0', '0.7.0', '0.8.0', '0.9.0', '0.10.0'])(
  '[long] a replica is refused beside %s, and starts on the leases of one that was killed',
  async (version) => {
    await using nats = await userNats(JETSTREAM);
    await using old = await replica(built(version), nats.url, 'old');
    await using client = await connect({ servers: nats.url });
    const view = (id: string) => client.actor(Page, 'a').ask({ type: 'view', id } as any, { requestId: id });
    expect(await view('before')).toEqual([9_000, 1]);

    await using early = await replica('.', nats.url, 'early');
    expect(early.error).toMatch(REFUSAL);
    expect(await view('beside')).toEqual([9_000, 2]);
    await old.kill();

    await using current = await replica('.', nats.url, 'current');
    expect(current.error).toBeUndefined();
    expect(await view('beside')).toEqual([9_000, 2]);
    expect(await view('after')).toEqual([9_000, 3]);
    const { entries } = await client.actor(Page, 'a').readLog();
    expect(entries.map(({ value }) => value)).toEqual(['before', 'beside', 'after']);
  },
);

// The store has no record in format 5, which would make 0.4.0 stop by itself before a heartbeat can tell it to.
test.each(['0.4.0', '0.5.0', '0.6.0', '0.7.0', '0.8.0', '0.9.0', '0.10.0'])(
  '[long] a replica of %s that starts later is told to stop',
  async (version) => {
    await using nats = await userNats(JETSTREAM);
    await using current = await replica('.', nats.url, 'current');
    expect(current.error).toBeUndefined();
    await using late = await replica(built(version), nats.url, 'old');
    await until('the refusal', async () => current.logged.find((line) => REFUSAL.test(line)));
    await until('it has stopped', async () =>
      [late.error, ...late.logged].find((line) => line?.includes('is already running')),
    );
    await using client = await connect({ servers: nats.url });
    expect(await client.actor(Page, 'a').ask({ type: 'view', id: 'any' } as any)).toEqual([9_000, 1]);
  },
);
