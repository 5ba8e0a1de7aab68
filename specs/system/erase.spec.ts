// After `erase`, no message of any stream on a real nats-server has the actor's data.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as dial } from '@nats-io/transport-node';
import { createMachine } from 'xstate';
import { defineKind, hostKinds } from '../../index.ts';
import { serve } from '../../library/actors/index.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { ERASURE_KINDS, eraseBoth, leaveTraces, Person, sortsOf } from '../support/erasure.ts';
import { newerServer } from '../support/newer-server.ts';
import { bindingOf, roleOf, rule } from '../support/rbac.ts';
import { startRealCluster, until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(120_000);

const TEXT = 'the-secret-of-ann';
const KEPT = 'the-secret-of-bob';
const logger = { debug() {}, info() {}, warn() {}, error() {} };

type Request = (subject: string, data: Uint8Array) => Promise<{ data: Uint8Array }>;

/** The subject of each message that has the text in its data or its headers, without the prefix of a bucket. */
async function subjectsWith(request: Request, text: string): Promise<string[]> {
  const api = async (verb: string, body = {}): Promise<any> =>
    decode((await request(`$JS.API.STREAM.${verb}`, encode(body))).data);
  const found: string[] = [];
  for (const stream of (await api('NAMES')).streams) {
    for (let seq = 1; ; ) {
      const { message } = await api(`MSG.GET.${stream}`, { seq, next_by_subj: '>' });
      if (!message) break;
      const parts = [message.data, message.hdrs].map((part = '') => Buffer.from(part, 'base64'));
      if (parts.some((part) => part.includes(text))) found.push(message.subject.replace(/^\$KV\.\w+\./, ''));
      seq = message.seq + 1;
    }
  }
  return found;
}

const untilDeadLetters = (client: any) =>
  until('the dead letters', async () => (await client.resource('deadletters').list()).items.length === 4);

test.each([
  ['the installed nats-server', process.env],
  ['the newer nats-server', newerServer],
])('serve leaves nothing on %s', async (_name, environment) => {
  await using server = await userNats(JETSTREAM, {}, environment);
  const options = { nats: server.url, kinds: ERASURE_KINDS, factRetention: {}, logger, drain: 0 };
  await using first = await serve(options);
  await using second = await serve(options);
  const connection = await dial({ servers: server.url });
  await using _closing = { [Symbol.asyncDispose]: () => connection.close() };
  const search = (text: string) => subjectsWith((subject, data) => connection.request(subject, data), text);
  await Promise.all([leaveTraces(first, 'ann', TEXT, 70), leaveTraces(second, 'bob', KEPT)]);
  await untilDeadLetters(first);
  const sorts = [
    'chats',
    'deadletters',
    'events',
    'logpages',
    'logpages-inputs',
    'persons',
    'requestids',
    'troupe',
  ];
  expect(sortsOf(await search(TEXT))).toEqual(sorts);

  await first.actor(Person, 'ann').delete();
  await eraseBoth(second, 'ann');
  expect(await search(TEXT)).toEqual([]);
  expect(sortsOf(await search(KEPT))).toEqual(sorts);

  await first.actor(Person, 'bob').send({ type: 'set', text: 'the-end' });
  const ofAnn: unknown[] = [];
  await using facts = first.facts(Person, { since: '1' });
  for await (const { subject, type, data } of facts) {
    if (subject.endsWith('.ann')) ofAnn.push([type, data.state]);
    if (JSON.stringify(data).includes('the-end')) break;
  }
  expect(ofAnn).toEqual([['dev.troupe.person.deleted', null]]);
});

test('a service with a limited credential erases once RBAC allows it, and reports its upgrade', async () => {
  const cluster = await startRealCluster({ runtime: 'simulated' });
  const directory = mkdtempSync(join(tmpdir(), 'troupe-erase-'));
  await using _stopping = {
    [Symbol.asyncDispose]: () =>
      cluster
        .remove()
        .then(() => {})
        .finally(() => rmSync(directory, { recursive: true })),
  };
  const kinds = ['persons', 'chats', 'notes'].flatMap((plural) => ['--kind', `${plural}.actors.troupe.dev`]);
  const issued = await cluster.troupe(
    'credential',
    'create',
    'people',
    ...kinds,
    '--nats',
    join(directory, 'a'),
  );
  const contextFile = issued.stdout.trim();
  const noteKind = (text: string): any =>
    defineKind({ kind: 'Note', machine: createMachine({ id: text }), status: () => ({ text }) });
  const search = (text: string) =>
    subjectsWith((subject, data) => cluster.nats.bus.request(subject, data, { timeoutMs: 5_000 }), text);
  {
    await using service = await hostKinds({
      definitions: [...ERASURE_KINDS, noteKind('old')],
      contextFile,
      drain: 0,
    });
    await Promise.all([leaveTraces(service, 'ann', TEXT), leaveTraces(service, 'bob', KEPT)]);
    await untilDeadLetters(cluster.client);
    await expect(eraseBoth(service, 'ann')).rejects.toThrow('cannot create resource "persons/erase"');
    await cluster.client.apply([
      roleOf('eraser', [
        rule('create', 'persons/erase', 'actors.troupe.dev'),
        rule('create', 'chats/erase', 'actors.troupe.dev'),
      ]),
      { ...bindingOf('service/people', 'ClusterRole/eraser'), metadata: { name: 'eraser' } },
    ]);
    await eraseBoth(service, 'ann');
    expect(await search(TEXT)).toEqual([]);
    expect(await search(KEPT)).not.toEqual([]);
    for (let at = 0; at < 50; at += 1)
      await service.actor(noteKind('old'), `n${at}`).send({ type: 'create' });
  }
  await eraseBoth(cluster.client, 'bob');
  expect(await search(KEPT)).toEqual([]);

  const Note = noteKind('new');
  await using service = await hostKinds({ definitions: [Note], contextFile });
  const { items } = await service.resource(Note).list({ namespace: 'default' });
  expect(items.map(({ status }: any) => status.text)).toEqual(Array(50).fill('new'));
  const { stdout } = await cluster.troupe('rollout', 'status', 'notes', '--timeout', '30s');
  expect(stdout).toContain('"notes.actors.troupe.dev" is upgraded');
  await cluster.client.resource(Note).untilUpgraded();
  await expect(service.resource(Note).untilUpgraded()).rejects.toThrow('cannot watch resource');
});
