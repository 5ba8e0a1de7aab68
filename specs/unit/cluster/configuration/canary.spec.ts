// Checks that Secret values never leak. A canary value is sent through every write path, with valid and invalid input,
// and searched for in facts, dead letters, Events, logs, error replies and actor state.
import { assign, setup } from 'xstate';
import { type ActorDefinition, defineActor } from '../../../../actors/resources/index.ts';
import { LAST_APPLIED } from '../../../../actors/resources/verbs/merge.ts';
import { decode, encode, HEADER } from '../../../../messaging/envelope.ts';
import { keyOf, shardOf } from '../../../../messaging/identity.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import { secretKind } from '../../../../schemas/secret.ts';
import { KernelWorld } from '../../../support/kernel-world.ts';

const CANARY = 'c4n4ry-in-the-mine';
const CANARY64 = Buffer.from(CANARY).toString('base64');
const subjects = subjectsOf('spec');
const id = { plural: 'secrets', namespace: 'default', name: 's' };
const secret = (fields: object): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name: 's' },
  ...fields,
});

/** Starts a cluster and records all its messages except API requests and replies. */
async function started(definitions: ActorDefinition[] = []) {
  const world = new KernelWorld();
  await world.host('h1', { definitions });
  const published: string[] = [];
  const listener = world.network.bus('ear');
  for (const family of ['fact', 'dead', 'node', 'beat']) {
    listener.subscribe(`troupe.spec.${family}.>`, (message) => {
      published.push(JSON.stringify([message.subject, message.headers, decode(message.data)]));
    });
  }
  const bus = world.network.bus('client');
  const ask = async (verb: string, data: Uint8Array, to = id) => {
    const request = bus.request(subjects.api(verb, to), data, { timeoutMs: 30_000 });
    return decode((await world.clock.until(request)).data) as any;
  };
  const sendToActor = async (event: object, headers = {}, to = id) => {
    const subject = subjects.mail(shardOf(to, 64), to);
    const request = bus.request(subject, encode(event), { timeoutMs: 120_000, headers });
    return decode((await world.clock.until(request)).data) as any;
  };
  const stored = async (to = id) => {
    const bucket = await world.network.store('reader').bucket('troupe_spec');
    const entry = await world.clock.until(bucket.get(keyOf(to)));
    return decode(entry!.value) as any;
  };
  const events = async () => {
    const { items } = await world.clock.until(world.client('asker').list('events'));
    return JSON.stringify(items);
  };
  /** Returns everything that is observable without reading the Secret. */
  const observable = async () => [
    ...published,
    ...world.lines.map((line) => JSON.stringify(line)),
    await events(),
  ];
  return { world, ask, sendToActor, stored, observable, published, client: world.client() };
}

const leaksCanary = (text: string) => text.includes(CANARY) || text.includes(CANARY64);

test('valid writes to a Secret publish facts without its values', async () => {
  const { world, client, stored, observable, published } = await started();
  const { clock } = world;
  await clock.until(client.create(secret({ stringData: { first: CANARY } })));
  await clock.until(client.replace(secret({ data: { first: CANARY64, second: CANARY64 } })));
  await clock.until(client.patch('secrets', 's', { stringData: { third: CANARY } }));
  await clock.until(client.apply(secret({ stringData: { fourth: CANARY, fifth: CANARY } })));
  const all = Object.fromEntries(
    ['first', 'second', 'third', 'fourth', 'fifth'].map((key) => [key, CANARY64]),
  );
  expect((await stored()).object.data).toEqual(all);

  const applied = await clock.until(client.apply(secret({ stringData: { fourth: CANARY } })));
  expect(applied[0]).toMatchObject({ result: 'configured' });
  const { object, actor } = await stored();
  const { fifth: _taken, ...remaining } = all;
  expect(object.data).toEqual(remaining);
  expect(object).not.toHaveProperty('stringData');
  const lastApplied = object.metadata.annotations[LAST_APPLIED];
  expect(JSON.parse(lastApplied)).toMatchObject({ kind: 'Secret', data: { fourth: '' } });
  expect(leaksCanary(lastApplied + JSON.stringify(actor))).toBe(false);

  const again = await clock.until(client.apply(secret({ stringData: { fourth: CANARY } })));
  expect(again[0]).toMatchObject({ result: 'unchanged' });
  await clock.until(client.delete('secrets', 's'));
  await clock.advance(1_000);
  const facts = published
    .filter((line) => line.includes('.fact.secrets.'))
    .map((line) => JSON.parse(line)[0]);
  expect(facts.map((subject) => subject.split('.').at(-1))).toEqual([
    'created',
    'changed',
    'changed',
    'changed',
    'changed',
    'deleted',
  ]);
  expect((await observable()).filter(leaksCanary)).toEqual([]);
});

const large = `${CANARY64}${'A'.repeat(1_040_000)}`;
const text = (value: unknown) => encode(value);
test.each<[string, string, Uint8Array]>([
  ['invalid JSON', 'create', new TextEncoder().encode(`{"stringData": {"a": "${CANARY}"`)],
  ['a string body', 'create', text(CANARY)],
  ['a list', 'create', text([secret({ stringData: { a: CANARY } })])],
  ['no kind', 'create', text({ apiVersion: 'v1', stringData: { a: CANARY } })],
  ['no version', 'apply', text({ kind: 'Secret', data: { a: CANARY64 } })],
  ['invalid base64', 'create', text(secret({ data: { a: CANARY } }))],
  ['a wrong type', 'create', text(secret({ data: { a: { [CANARY64]: CANARY } } }))],
  ['a wrong map', 'apply', text(secret({ stringData: CANARY }))],
  ['a patch with a wrong type', 'patch', text({ data: { a: [CANARY] } })],
  ['an invalid patch', 'patch', text(CANARY)],
  ['a patch with a prototype', 'patch', new TextEncoder().encode(`{"data": {"__proto__": "${CANARY}"}}`)],
  ['a wrong kind', 'replace', text({ ...secret({ stringData: { a: CANARY } }), kind: 'ConfigMap' })],
  ['a wrong name', 'replace', text({ ...secret({ stringData: { a: CANARY } }), metadata: { name: 'x' } })],
  [
    'an invalid docker config',
    'create',
    text(secret({ type: 'kubernetes.io/dockercfg', stringData: { '.dockercfg': CANARY } })),
  ],
  ['a change of an immutable Secret', 'patch', text({ stringData: { fixed: `${CANARY}, another` } })],
  ['a change of the type', 'patch', text({ type: 'other', stringData: { a: CANARY } })],
  ['an oversized Secret', 'create', text(secret({ data: { a: large, b: large } }))],
])("rejects %s without echoing the Secret's value", async (_what, verb, body) => {
  const { world, client, ask, observable } = await started();
  if (verb === 'patch' || verb === 'replace') {
    const data = { fixed: CANARY64 };
    await world.clock.until(client.create(secret({ data, immutable: true })));
  }
  const reply = await ask(verb, body).catch((error) => ({ kind: 'Status', message: String(error) }));
  expect(reply.kind).toBe('Status');
  expect(leaksCanary(JSON.stringify(reply))).toBe(false);
  expect((await observable()).filter(leaksCanary)).toEqual([]);
});

test("does not echo an invalid message sent to a Secret's mailbox", async () => {
  const { sendToActor, world, client, observable } = await started();
  await world.clock.until(client.create(secret({})));
  const replies = [
    await sendToActor({ type: 'nonsense', value: CANARY }),
    await sendToActor({ type: CANARY64, value: CANARY }),
    await sendToActor({ type: 'object.create', body: CANARY }),
    await sendToActor(
      { type: 'object.patch', body: { stringData: CANARY } },
      { [HEADER.options]: '{"dryRun":"All"}' },
    ),
  ];
  expect(replies.map(({ kind }) => kind)).toEqual(Array(4).fill('Status'));
  expect(leaksCanary(JSON.stringify([...replies, ...(await observable())]))).toBe(false);
});

test('quarantines an actor of a sensitive kind without quoting its values in the error', async () => {
  const vault = { plural: 'vaults', namespace: 'default', name: 'v' };
  const machine = setup({
    types: { context: {} as { object: any } },
    actions: {
      fail: assign(({ context }) => {
        throw new TypeError(`cannot read ${JSON.stringify(context.object.data)}`);
      }),
    },
  }).createMachine({
    context: { object: {} },
    initial: 'present',
    states: { present: { tags: 'settled', on: { 'object.changed': { actions: 'fail' } } } },
  });
  const kind = { ...secretKind, kind: 'Vault', apiVersion: 'spec/v1', plural: 'vaults', singular: 'vault' };
  const limits = { intensity: 2 };
  const decodeEvent = (value: unknown) => value as { type: string };
  const { sendToActor, stored, observable, published } = await started([
    defineActor({ kind, machine, effects: {}, decodeEvent, limits }),
  ]);
  const body = { apiVersion: 'spec/v1', kind: 'Vault', metadata: { name: 'v' }, stringData: { a: CANARY } };
  await sendToActor({ type: 'object.create', body }, {}, vault);
  const reply = await sendToActor({ type: 'object.patch', body: { stringData: { b: CANARY } } }, {}, vault);
  const why = 'object.patch: TypeError (its text is withheld: it may quote a Vault)';
  expect(reply).toMatchObject({ message: why, details: { troupeCode: 'QUARANTINED' } });
  const { actor, object } = await stored(vault);
  expect(actor.quarantine.message).toMatch(/^TypeError \(its text is withheld/);
  expect(leaksCanary(JSON.stringify([actor, object.status, reply]))).toBe(false);
  expect(published.some((line) => line.includes('.dead.vaults.default.v'))).toBe(true);
  expect(published.some((line) => line.includes('.fact.vaults.default.v.quarantined'))).toBe(true);
  const all = await observable();
  expect(all.filter((line) => line.includes('step failed'))).toHaveLength(3);
  expect(all.some((line) => line.includes('"reason":"Quarantined"'))).toBe(true);
  expect(all.filter(leaksCanary)).toEqual([]);
});
