// Replicas of `serve` on a nats-server that limits the subscriptions of each connection.

import { type ChildProcess, execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@nats-io/transport-node';
import { connectApp, defineKind, progressOf, serve } from 'troupe/actors';
import { remoteActor } from 'troupe/browser';
import { createMachine, fromPromise } from 'xstate';
import { shardOf } from '../../messaging/identity.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';
import { follow, SILENT, siteOf, unfollowAll } from '../unit/http/site.ts';

jest.setTimeout(180_000);

const range = (length: number) => Array.from({ length }, (_, index) => index);
const NAMES = range(12).map((index) => `a${index}`);
const COUNTERS: any[] = range(10).map((index) =>
  defineKind({ kind: `Counter${index}`, machine: createMachine({}) }),
);
const children: ChildProcess[] = [];
const eventually = (what: string, check: () => unknown) =>
  until(what, async () => (await check()) || undefined, 40_000);

afterEach(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
});

async function account(limit: number) {
  const settings = `jetstream: enabled, users: [{ user: app, password: app }], limits { max_subscriptions: ${limit} }`;
  const server = await userNats(
    `${JETSTREAM}\nhttp: "127.0.0.1:-1"\naccounts { APP { ${settings} } }\nno_auth_user: app\nports_file_dir: "."`,
  );
  const portsFile = await until(
    'the ports file',
    async () => readdirSync(server.directory).find((name) => name.endsWith('.ports')),
    10_000,
  );
  /** For each connection. */
  const subscriptions = async (): Promise<string[][]> => {
    const [monitor] = JSON.parse(readFileSync(join(server.directory, portsFile), 'utf8')).monitoring;
    const { connections } = (await (await fetch(`${monitor}/connz?subs=1`)).json()) as any;
    return connections.map((one: any) => one.subscriptions_list ?? []);
  };
  const count = async (part: string) =>
    (await subscriptions()).flat().filter((one) => one.includes(part)).length;
  return { ...server, subscriptions, count };
}

async function start(url: string, kinds: number, checkout = '.') {
  const child = fork('specs/support/counters-replica.mjs', [checkout, url, `${kinds}`], { execArgv: [] });
  children.push(child);
  const exited = once(child, 'exit');
  const next = async () => (await Promise.race([once(child, 'message'), exited]))[0];
  expect(await next()).toBe('started');
  return {
    stop: (signal: NodeJS.Signals) => child.kill(signal) && exited,
    addThree: () => child.send(NAMES) && next(),
  };
}

test('ten kinds run within 100 subscriptions on one to three replicas, through a handover and a kill', async () => {
  await using nats = await account(100);
  await using web = await connectApp({ nats: nats.url, kinds: COUNTERS, logger: SILENT });
  const actors = COUNTERS.flatMap((kind) => NAMES.slice(0, 4).map((name) => web.actor(kind, name) as any));
  let total = 0;
  const addToEach = async () => {
    total += 1;
    const replies = await Promise.all(actors.map((actor) => actor.ask({ type: 'add' })));
    expect(replies).toEqual(actors.map(() => total));
    for (const { length } of await nats.subscriptions()) expect(length).toBeLessThanOrEqual(65);
  };
  const underTraffic = async <T>(change: T): Promise<T> => {
    let isDone = false;
    const done = Promise.allSettled([change]).then(() => (isDone = true));
    while (!isDone) await Promise.all([addToEach(), Promise.race([done, sleep(500)])]);
    await addToEach();
    return change;
  };
  const first = await start(nats.url, 10);
  const second = await underTraffic(start(nats.url, 10));
  await underTraffic(start(nats.url, 10));
  await underTraffic(first.stop('SIGTERM'));
  await underTraffic(second.stop('SIGKILL'));
  expect(await nats.logged(/^(.*)$/s)).not.toMatch(/maximum subscriptions/i);
});

test('a start with too few subscriptions names the number that it needs', async () => {
  await using nats = await account(30);
  await expect(serve({ nats: nats.url, kinds: COUNTERS, logger: SILENT })).rejects.toThrow(
    /"max_subscriptions".*this app needs at least 100\. With a cluster, it needs/,
  );
});

test('a client of the last release, and a replica of it with fewer kinds, reach the actors in order', async () => {
  const lastRelease = String(
    execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() }),
  ).trim();
  await using nats = await account(1_000);
  await using plain = await connect({ servers: nats.url });
  const [current, , client] = await Promise.all([
    start(nats.url, 2),
    start(nats.url, 1),
    start(nats.url, 0, lastRelease),
  ]);
  let total = 0;
  const addFrom = async (...senders: (typeof client)[]) => {
    for (const sender of senders) {
      expect(await sender.addThree()).toEqual(NAMES.map(() => [total + 1, total + 2, total + 3]));
      total += 3;
    }
  };
  const mailbox = (plural: string, name: string) => {
    const id = { plural, namespace: 'default', name };
    return subjectsOf('dev').hosted(plural).mailbox(shardOf(id, 64), id);
  };
  let plainTotal = 0;
  const expectOneReplyEach = async () => {
    plainTotal += 1;
    const ask = async (name: string) => {
      const replies = [];
      const subject = mailbox(COUNTERS[1].kind.plural, name);
      for await (const reply of await plain.requestMany(subject, '{"type":"add"}', {
        strategy: 'stall',
        stall: 500,
        maxWait: 20_000,
      }))
        replies.push(reply.headers?.get('Nats-Service-Error') || 'ok');
      const stored = await plain.request(
        `troupe.dev.api.get.${COUNTERS[1].kind.plural}.default.${name}`,
        '',
        { timeout: 20_000 },
      );
      expect([replies, stored.json<any>().status.context.n]).toEqual([['ok'], plainTotal]);
    };
    await Promise.all(NAMES.map(ask));
  };
  await addFrom(client, client, current);
  await expectOneReplyEach();
  const old = await start(nats.url, 1, lastRelease);
  await addFrom(client, old, current);
  await expectOneReplyEach();
  await old.stop('SIGTERM');
  await addFrom(client, current);
  await eventually(
    'each replica has two mailbox subscriptions',
    async () => (await nats.count('.mail.')) === 4,
  );
  for (const subject of [mailbox('others_example_dev', 'a'), 'troupe.dev.api.unknown.a.b.c'])
    await eventually(`${subject} has no responders`, () =>
      plain.request(subject).then(
        () => false,
        (error) => error.isNoResponders?.(),
      ),
    );
});

test.each([
  [100, 'share wildcards'],
  [10_000, 'each have a subscription'],
])('with a limit of %d, the followers, waits and lists of 120 actors %s', async (limit) => {
  const src = fromPromise(({ self }) => new Promise(() => progressOf(self, 'note').set('held')));
  const states = {
    free: { on: { hold: 'held' } },
    held: { invoke: { src }, on: { take: 'taken' } },
    taken: {},
  };
  const kinds = range(10).map((index) =>
    defineKind({
      kind: `Seat${index}`,
      machine: createMachine({ initial: 'free', states }),
      publicProgress: true,
    }),
  );
  const errors: unknown[] = [];
  await using nats = await account(limit);
  const options = {
    nats: nats.url,
    kinds,
    drain: 0,
    logger: { ...SILENT, error: (...line: unknown[]) => void errors.push(line) },
  };
  await using app = await serve(options);
  await using web = await connectApp(options);
  const sites = [app, web].map((one) => siteOf(one.handler({ authorize: () => true })));
  const seats = range(120).map((index) => app.actor(kinds[index % 10]!, `s${index}`));
  for (const [index, seat] of seats.entries()) {
    await seat.send({ type: 'hold' });
    await web.resource(kinds[index % 10]!).list({ limit: 1 });
  }
  const waits = Promise.allSettled(
    seats.map((seat) => seat.until(({ status }) => status.phase === 'taken', { withinMs: 60_000 })),
  );
  const pages = sites.flatMap(({ url, fetch }) =>
    range(120).map((index) => follow(remoteActor(`${url}/seat${index % 10}s/s${index}`, { fetch }))),
  );
  try {
    await eventually('each page has its progress', () =>
      pages.every((seen) => seen.at(-1)?.progress?.note === 'held'),
    );
    const wildcards = limit === 100 ? 2 : 0;
    await eventually(`${wildcards} wildcards`, async () => (await nats.count('.progress.*')) === wildcards);
    const { metadata } = await web.resource(kinds[0]!).list({ limit: 1 });
    expect(
      (await web.resource(kinds[0]!).list({ limit: 20, continue: metadata.continue })).items,
    ).toHaveLength(11);
    await Promise.all(seats.map((seat) => seat.send({ type: 'take' })));
    expect((await waits).filter(({ status }) => status === 'rejected')).toEqual([]);
    await eventually('the watches have ended', async () => (await nats.count('.cancel')) === 0);
    expect(errors).toEqual([]);
  } finally {
    unfollowAll();
  }
});
