// Real processes of this release beside those of the last one.
import { execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect as connectNats } from '@nats-io/transport-node';
import { createMachine } from 'xstate';
import { connect, defineKind } from '../../index.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(240_000);

const LAST = String(
  execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() }),
).trim();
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
  return { error, logged, close, [Symbol.asyncDispose]: async () => void child.kill('SIGKILL') };
}

async function storedPage(servers: string, name: string): Promise<any> {
  await using connection = await connectNats({ servers });
  const { streams } = await jetstreamManager(connection);
  const last_by_subj = `$KV.troupe_dev.pages_actors_troupe_dev.default.${name}`;
  return (await streams.getMessage('KV_troupe_dev', { last_by_subj }))!.json();
}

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
