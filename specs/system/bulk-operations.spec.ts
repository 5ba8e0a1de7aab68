// A bulk operation on a real nats-server, from the built command, through kills of the command and of the replica.
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { connect } from '../../index.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const TICKETS = 300;
const lastRelease = String(
  execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() }),
).trim();
const children: ChildProcess[] = [];

afterEach(() => Promise.all(children.splice(0).map(kill)));

async function kill(child: ChildProcess) {
  if (child.kill('SIGKILL')) await once(child, 'exit');
}

async function startReplica(checkout: string, url: string) {
  const args = ['specs/support/bulk-replica.mjs', resolve(checkout, 'dist/lib/actors.js'), url];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  children.push(child);
  await once(child.stdout, 'data');
  return child;
}

test('each actor gets the event once, through kills and a rollback', async () => {
  await using nats = await userNats(JETSTREAM);
  const options = { env: { ...process.env, TROUPE_SERVER: nats.url } };
  const command = (line: string) => ['dist/bin/main.js', 'actor', ...line.split(' ')];
  const troupe = (line: string) =>
    spawnSync(process.execPath, command(line), { ...options, encoding: 'utf8' });
  const first = await startReplica('.', nats.url);
  await using client = await connect({ servers: nats.url });
  const { plural } = await client.kinds.named('tickets');
  const names = Array.from({ length: TICKETS }, (_, at) => `t${at}`);
  await inParallel(names, 16, (name) =>
    client.raw.ask('send', { plural, namespace: 'default', name }, { body: { type: 'touch' } }),
  );
  const counts = async () =>
    (await client.list('tickets')).items.map(({ status }: any) => status.context.count);
  const line = 'send tickets --field-selector state=open close';
  expect(troupe(`${line} --dry-run`)).toMatchObject({ status: 0, stdout: '300 actors\n' });

  const started = spawn(process.execPath, command(`${line} --rate 40`), options);
  children.push(started);
  const [name] = /send-tickets-\w+/.exec(String(await once(started.stderr, 'data')))!;
  await kill(started);
  await until('some are closed', async () => (await counts()).includes(1) || undefined);
  await kill(first);

  const former = await startReplica(lastRelease, nats.url);
  const closed = async () => (await counts()).filter(Boolean).length;
  const before = await closed();
  expect(before).toBeLessThan(TICKETS);
  await until('the last release has closed more', async () => (await closed()) > before || undefined);
  await startReplica('.', nats.url);
  await kill(former);

  const followed = troupe(`bulk ${name} --request-timeout 60s`);
  expect(followed).toMatchObject({ status: 0, stdout: '300 actors: 300 handled the event\n' });
  expect(await counts()).toEqual(Array(TICKETS).fill(1));
}, 240_000);
