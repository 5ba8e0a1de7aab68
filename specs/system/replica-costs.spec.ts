// What replicas of `serve` receive and compute, by the counters of a real nats-server and of V8. `COUNTS=1` prints it.
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createMachine } from 'xstate';
import { type App, connectApp, defineKind } from '../../library/actors/index.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { newerServer } from '../support/newer-server.ts';
import { JETSTREAM, type UserNats, userNats } from '../support/user-nats.ts';

jest.setTimeout(240_000);

const Page: any = defineKind({
  kind: 'Page',
  machine: createMachine({ on: { write: {} } }),
  publicContext: ({ context }: any) => ({ n: context.n }),
});
const replicas: ChildProcess[] = [];
let server: UserNats;
let monitor: string;
let app: App;
let started = 0;

async function ask(replica: ChildProcess, message?: string): Promise<number> {
  if (message) replica.send(message);
  return (await once(replica, 'message'))[0];
}

function addReplica() {
  replicas.push(fork(join(__dirname, '../support/counted-replica.mjs'), [server.url, `r${started++}`]));
  return ask(replicas.at(-1)!);
}

async function counters() {
  const { connections }: any = await (await fetch(`http://${monitor}/connz?state=all`)).json();
  const sum = (of: (one: any) => number) =>
    connections.reduce((total: number, one: any) => total + of(one), 0);
  return { received: sum((one) => one.out_bytes), messages: sum((one) => one.in_msgs + one.out_msgs) };
}

/** `settleMs` lets the indexer and the compactor do their part. */
async function cost(work: () => Promise<unknown>, count = 1, settleMs = 4_000) {
  const before = await counters();
  await work();
  await sleep(settleMs);
  const { received, messages } = await counters();
  return { received: (received - before.received) / count, messages: (messages - before.messages) / count };
}

function expectAtMost(name: string, count: number, limit: number) {
  if (process.env.COUNTS) process.stderr.write(`${name}: ${count}\n`);
  expect(count).toBeLessThanOrEqual(limit);
}

const times = (length: number, work: (at: number) => unknown) =>
  inParallel([...Array(length).keys()], 16, work);
const write = (id: string, text?: string) => app.actor(Page, id).send({ type: 'write', text });

/** The busiest first, without the calls that a replica makes in the same time when it is idle. */
async function callsOfEach(): Promise<number[]> {
  const take = () => Promise.all(replicas.map((one) => ask(one, 'count')));
  await times(640, (at) => write(`c${at}`));
  await take();
  const startedAt = performance.now();
  await times(1_920, (at) => write(`c${at % 640}`));
  const [busy, busyMs] = [await take(), performance.now() - startedAt];
  const idle = await sleep(3_000).then(take);
  return busy.map((calls, at) => calls - (idle[at]! * busyMs) / 3_000).sort((a, b) => b - a);
}

let callsOfOne: number;

beforeAll(async () => {
  monitor = `127.0.0.1:${await freePort('127.0.0.1')}`;
  server = await userNats(`${JETSTREAM}\nhttp: "${monitor}"`, {}, { ...process.env, ...newerServer });
  await addReplica();
  app = await connectApp({ nats: server.url, kinds: [Page] });
  await times(400, (at) => write(`p${at}`, 'x'.repeat(20_000)));
  callsOfOne = (await callsOfEach())[0]!;
});

afterAll(async () => {
  for (const replica of replicas) replica.kill('SIGKILL');
  await app?.close();
  await server?.[Symbol.asyncDispose]();
});

test('a start and a takeover read none of 8 MB of idle actors', async () => {
  await sleep(5_000);
  expectAtMost('start', (await cost(addReplica)).received, 500_000);
  const takeover = await cost(() => ask(replicas[0]!, 'close'));
  replicas.shift()!.kill('SIGKILL');
  expectAtMost('takeover', takeover.received, 500_000);
});

test('no process receives the record of an event, with three replicas', async () => {
  await Promise.all([addReplica(), addReplica()]);
  await sleep(3_000);
  await times(20, (at) => write(`p${at}`));
  expectAtMost('event', (await cost(() => times(500, (at) => write(`p${at % 20}`)), 500)).received, 3_000);
});

test('a follower resumes in 10 messages', async () => {
  const handler = app.handler({ authorize: () => true });
  const get = (path: string, headers = {}) =>
    handler(new Request(`http://localhost/actors/pages/${path}`, { headers }));
  for (let sent = 0; sent < 70; sent += 1) await write('f');
  const { revision }: any = await (await get('f')).json();
  await write('f');
  const resume = async () => {
    for await (const chunk of (await get('f/watch', { 'Last-Event-ID': `${revision}` })).body!)
      if (Buffer.from(chunk).includes('"n":71')) return;
    throw new Error('the stream ended without a snapshot');
  };
  expectAtMost('resume', (await cost(() => times(800, resume), 800, 0)).messages, 10);
});

// A lone replica indexes its own commits without reading them back, which one of several cannot.
test.each([
  [3, 0.38],
  [6, 0.2],
])('each of %i replicas makes at most %d of the calls of one', async (count, share) => {
  await Promise.all(Array.from({ length: count - replicas.length }, addReplica));
  await sleep(3_000);
  const [busiest] = await callsOfEach();
  expectAtMost(`calls of ${count}`, busiest! / callsOfOne, share);
});
