// The cleaner on real servers: beside the last release, in restricted accounts, and through the loss of a leader.
import { execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect as connectNats } from '@nats-io/transport-node';
import { createMachine } from 'xstate';
import { CLEANER_LIMITS } from '../../actors/runtime/index.ts';
import { startNatsCluster } from '../../daemon/nats-server/index.ts';
import { connect, defineKind } from '../../index.ts';
import { defineHandlers, serve } from '../../library/actors/index.ts';
import { writeFillers } from '../support/copies.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { injectLimits } from '../support/limits.ts';
import { newerServer } from '../support/newer-server.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(180_000);
beforeEach(() => injectLimits(CLEANER_LIMITS, { removed: 500, perKept: 2, originalMs: 2_000 }));

const STORE = 'KV_troupe_dev';
const WITHIN_MS = 60_000;
const NAMES = [...'abcdefgh'];
const Cart = defineHandlers({
  kind: 'Cart',
  state: { count: 0 },
  mutations: { add: ({ state }) => (state.count += 1) },
});

/** A replica of this release with a few carts, in a store that has aged since. */
async function agedService(nats: any) {
  const logged: string[] = [];
  const warn = (...args: unknown[]) => void logged.push(JSON.stringify(args));
  const logger = { debug() {}, info() {}, warn, error: warn };
  const app = await serve({
    nats,
    name: 'new',
    kinds: [Cart],
    factRetention: { maxBytes: 2 ** 20 },
    historyRetention: { maxBytes: 2 ** 20 },
    logger,
  });
  const connection = await connectNats(nats);
  const manager = await jetstreamManager(connection);
  const info = () => manager.streams.info(STORE);
  const add = () => Promise.all(NAMES.map((name) => Cart.of(app, name).add()));
  const read = () => Promise.all(NAMES.map((name) => app.actor(Cart, name).get()));
  await add();
  const before = await read();
  const { last_seq: filled } = (await info()).state;
  await writeFillers(manager.jetstream(), 700, 20_000);
  const isCopied = async () => {
    const last_by_subj = '$KV.troupe_dev.carts_actors_troupe_dev.default.a';
    return (
      (await manager.streams.getMessage(STORE, { last_by_subj }))!.header.has('Troupe-Origin') || undefined
    );
  };
  const expectCleaned = async () => {
    // If a record was replaced after the fillers, its old value is history, which only further writes expire.
    // These are too few to age the store again. One can fail during an election.
    let writesLeft = 120;
    const hasMoved = async () => {
      if (writesLeft-- > 0) await writeFillers(manager.jetstream(), 1, 20_000).catch(() => {});
      return info().then(
        ({ state }) => state.first_seq > filled || undefined,
        () => undefined,
      );
    };
    await until('the start of the stream has moved', hasMoved, WITHIN_MS).catch((error) => {
      throw new Error([error, ...logged].join('\n'));
    });
    expect(await read()).toEqual(before);
    // This stream has an election of its own, during which NATS drops the request.
    const factsInfo = () =>
      manager.streams.info('troupe_dev_facts', { subjects_filter: '>' }).catch(() => undefined);
    const { subjects = {} } = (await until('the facts have a leader', factsInfo, WITHIN_MS)).state;
    const facts = Object.entries(subjects).filter(([subject]) => subject.includes('.stored.carts_'));
    expect(new Set(facts.map(([, count]) => count))).toEqual(new Set([1]));
    expect(await add()).toEqual(NAMES.map(() => 2));
  };
  const close = async () => void (await Promise.all([app.close(), connection.close()]));
  return { app, info, isCopied, expectCleaned, [Symbol.asyncDispose]: close };
}

async function lastRelease(url: string) {
  const checkout = String(
    execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() }),
  ).trim();
  const child = fork('specs/support/release-replica.mjs', [checkout, url, 'old'], { execArgv: [] });
  const error = await new Promise((resolve) =>
    child.on('message', (one: any) => one.started && resolve(one.error)),
  );
  expect(error).toBeUndefined();
  const close = () => child.send('close') && once(child, 'exit');
  return { close, [Symbol.dispose]: () => void child.kill('SIGKILL') };
}

test('[long] it runs beside the last release, which opens the cleaned store after a rollback', async () => {
  await using nats = await userNats(JETSTREAM, {}, newerServer);
  using old = await lastRelease(nats.url);
  await using client = await connect({ servers: nats.url });
  const Page: any = defineKind({ kind: 'Page', machine: createMachine({}) });
  const view = (name: string, id: string) =>
    client.actor(Page, name).ask({ type: 'view', id } as any, { requestId: id });
  for (const name of NAMES) await view(name, 'first');
  await using service = await agedService({ servers: nats.url });
  const age = async () =>
    Number(/^troupe_store_removed_entries\S* (\d+)/m.exec(await service.app.metrics())![1]);
  await service.expectCleaned();
  await until(
    'the metric falls',
    async () => (await age()) <= CLEANER_LIMITS.removed || undefined,
    WITHIN_MS,
  );

  for (const name of NAMES) expect(await view(name, 'first')).toEqual([9_000, 1]);
  await old.close();

  using _again = await lastRelease(nats.url);
  for (const [at, name] of NAMES.entries()) {
    if (at === NAMES.length / 2) await service.app.close();
    expect([await view(name, 'first'), await view(name, 'second')]).toEqual([
      [9_000, 1],
      [9_000, 2],
    ]);
    const { entries } = await client.actor(Page, name).readLog();
    expect(entries.map(({ value }) => value)).toEqual(['first', 'second']);
  }
});

test('[long] it needs no purges and few consumers, and works under a quota', async () => {
  const user = '{ user: u, password: p, permissions: { publish: { deny: "$JS.API.STREAM.PURGE.>" } } }';
  const limits = '{ max_consumers: 4, max_file: 64MB, max_mem: 64MB }';
  await using nats = await userNats(
    `${JETSTREAM}\naccounts { A { jetstream: ${limits}, users: [${user}] } }`,
  );
  await using service = await agedService({ servers: nats.url, user: 'u', pass: 'p' });
  await service.expectCleaned();
});

test('[long] it leaves most of a nearly full max_file_store to another stream', async () => {
  await using nats = await userNats('jetstream { store_dir: store, max_file_store: 16MB }', {}, newerServer);
  const servers = nats.url;
  injectLimits(CLEANER_LIMITS, { removed: Infinity, originalMs: 150_000 });
  await using _app = await serve({
    nats: { servers },
    kinds: [Cart],
    historyRetention: { maxBytes: 2 ** 20 },
  });
  const connection = await connectNats({ servers });
  await using _closing = { [Symbol.asyncDispose]: () => connection.close() };
  const manager = await jetstreamManager(connection);
  const jetstream = manager.jetstream();
  await manager.streams.add({ name: 'OTHER', subjects: ['other'] });
  const value = JSON.stringify({ object: { metadata: { name: 'x'.repeat(100_000) } }, actor: {} });
  for (let at = 0; at < 100; at += 1) await jetstream.publish(`$KV.troupe_dev.fillers._.k${at}`, value);
  await writeFillers(jetstream, 700, 20_000);
  injectLimits(CLEANER_LIMITS, { removed: 500 });
  const isCopied = (at: number) => async () => {
    const stored = await manager.streams.getMessage(STORE, {
      last_by_subj: `$KV.troupe_dev.fillers._.k${at}`,
    });
    return stored!.header.has('Troupe-Origin') || undefined;
  };
  await until('a copy', isCopied(0), WITHIN_MS);
  await expect(until('too many copies', isCopied(11), 3_000)).rejects.toThrow('too many copies');
  for (let at = 0; at < 30; at += 1) await jetstream.publish('other', value);
  expect((await manager.streams.info('OTHER')).state.messages).toBe(30);
});

test('[long] it moves an actor that has grown to max_payload', async () => {
  await using nats = await userNats(`${JETSTREAM}\nmax_payload: 128KB`);
  const Note = defineHandlers({
    kind: 'Note',
    state: { text: '' },
    mutations: {
      append({ state }, length: number) {
        state.text += 'x'.repeat(length);
      },
    },
  });
  const servers = nats.url;
  await using app = await serve({
    nats: { servers },
    kinds: [Note],
    historyRetention: { maxBytes: 2 ** 20 },
  });
  const fits = (length: number) =>
    Note.of(app, 'full')
      .append(length)
      .then(
        () => true,
        (error) => void expect(error.code).toBe('TOO_LARGE'),
      );
  for (let length = 2 ** 15; length >= 1; ) if (!(await fits(length))) length /= 2;
  await app.close();
  await using service = await agedService({ servers });
  await service.expectCleaned();
});

test('[long] on three servers, it finishes after the leader is killed in the middle', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-cleaner-'));
  const cluster = await startNatsCluster({ directory, environment: newerServer, syncAlways: false });
  try {
    await using service = await agedService({ servers: [...cluster.urls], ...cluster.credentials });
    await until('a copy', service.isCopied, WITHIN_MS);
    const leader = cluster.servers[Number((await service.info()).cluster!.leader!.at(-1)) - 1]!;
    await leader.kill();
    await leader.restart();
    await service.expectCleaned();
  } finally {
    await cluster.stop();
    rmSync(directory, { recursive: true });
  }
});
