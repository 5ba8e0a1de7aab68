// Malformed input on any subject gets a reply. The host keeps running, no promise rejection goes unhandled (the runner
// fails a test for that), and no actor is quarantined because of the input.
import fc from 'fast-check';
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, shardOf } from '../../../messaging/identity.ts';
import type { Bus, Headers } from '../../../messaging/ports.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';

const subjects = subjectsOf('spec');
const web: ActorId = { plural: 'pods', namespace: 'default', name: 'web' };
const n1: ActorId = { plural: 'nodes', namespace: '', name: 'n1' };

const mailboxSubject = (id: ActorId) => subjects.mail(shardOf(id, 64), id);

/** A document nested so deeply that recursion over it fails. */
const deep = (levels: number) =>
  new TextEncoder().encode(`${'{"spec":'.repeat(levels)}1${'}'.repeat(levels)}`);

async function startFixture() {
  const world = new KernelWorld();
  await world.host('h1');
  await world.agent('n1');
  const client = world.client();
  await world.clock.until(client.create(podNamed('web')));
  await world.clock.advance(100);
  const bus = world.network.bus('stranger');
  const send = async (subject: string, data: Uint8Array, headers: Headers = {}) => {
    const answer = await world.clock.until(bus.request(subject, data, { timeoutMs: 60_000, headers }));
    return { headers: answer.headers, value: decode(answer.data) as any };
  };
  return { world, client, bus, send };
}

type Fixture = Awaited<ReturnType<typeof startFixture>>;

/** Checks that the host still reads, writes and schedules pods. */
async function expectHealthy({ world, client }: Fixture, name: string): Promise<void> {
  const pod = await world.clock.until(client.get('pods', 'default/web'));
  expect(pod.status).toMatchObject({ phase: 'Running' });
  const conditions = (pod.status as { conditions?: { type: string }[] }).conditions ?? [];
  expect(conditions.map(({ type }) => type)).not.toContain('Quarantined');
  await world.clock.until(client.create(podNamed(name)));
  await world.clock.advance(2_000);
  const other = await world.clock.until(client.get('pods', `default/${name}`));
  expect(other.status).toMatchObject({ phase: 'Running' });
  await world.clock.until(client.delete('pods', `default/${name}`));
  await world.clock.advance(2_000);
}

const codeOf = ({ value }: { value: any }) => value?.details?.troupeCode ?? 'answered';

test('rejects oversized invalid input with an error reply and keeps serving', async () => {
  const fixture = await startFixture();
  const name = 'X'.repeat(700_000);
  const body = encode({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec: {} });
  const refused = await fixture.send(subjects.api('create', { ...web, name: '' }), body);
  expect(codeOf(refused)).toBe('INVALID');
  const event = encode({ type: 'add', text: '"'.repeat(400_000) });
  const unknown = await fixture.send(
    mailboxSubject({ plural: 'namespaces', namespace: '', name: 'default' }),
    event,
  );
  expect(codeOf(unknown)).toBe('BAD_REQUEST');
  await expectHealthy(fixture, 'after');
});

test.each([
  ['no body', new Uint8Array()],
  ['null', encode(null)],
  ['a number', encode(5)],
  ['a list', encode([1, 2])],
  ['metadata that is null', encode({ metadata: null })],
  ['metadata that is text', encode({ metadata: 'text' })],
  ['a hundred thousand levels', deep(100_000)],
  ['a key named __proto__', new TextEncoder().encode('{"metadata":{"__proto__":{"a":1}}}')],
])('rejects a patch of %s without quarantining the pod', async (_what, body) => {
  const fixture = await startFixture();
  expect(['BAD_REQUEST', 'INVALID']).toContain(codeOf(await fixture.send(subjects.api('patch', web), body)));
  await expectHealthy(fixture, 'after');
});

test.each([
  ['create', { ...web, name: 'other' }],
  ['apply', web],
  ['replace', web],
] as const)('rejects %s of a document that is nested 100,000 levels deep', async (verb, id) => {
  const fixture = await startFixture();
  expect(codeOf(await fixture.send(subjects.api(verb, id), deep(100_000)))).toBe('BAD_REQUEST');
  await expectHealthy(fixture, 'after');
});

test('rejects an invalid or out-of-range grace period', async () => {
  const fixture = await startFixture();
  for (const gracePeriodSeconds of [1e15, -1, 1.5, '5', {}]) {
    const refused = await fixture.send(subjects.api('delete', web), encode({ gracePeriodSeconds }));
    expect(codeOf(refused)).toBe('INVALID');
  }
  await expectHealthy(fixture, 'after');
});

test.each(['not json', 'null', '5', '[]', '"text"'])('rejects an options header of %s', async (options) => {
  const fixture = await startFixture();
  const headers = { [HEADER.options]: options };
  for (const verb of ['get', 'list', 'create', 'patch', 'delete']) {
    const refused = await fixture.send(subjects.api(verb, web), encode({}), headers);
    expect(codeOf(refused)).toBe('BAD_REQUEST');
  }
  expect(codeOf(await fixture.send(mailboxSubject(web), encode({ type: 'pod.gone' }), headers))).toBe(
    'BAD_REQUEST',
  );
  await expectHealthy(fixture, 'after');
});

test('rejects a name that is not a string', async () => {
  const fixture = await startFixture();
  for (const name of [5, {}, [], true]) {
    const body = encode({ ...podNamed('x'), metadata: { name } });
    expect(['BAD_REQUEST', 'INVALID']).toContain(
      codeOf(await fixture.send(subjects.api('create', { ...web, name: '' }), body)),
    );
  }
  await expectHealthy(fixture, 'after');
});

test('rejects creating a pod without a namespace', async () => {
  const fixture = await startFixture();
  const nowhere = { ...web, namespace: '' };
  const answer = await fixture.send(
    mailboxSubject(nowhere),
    encode({ type: 'object.create', body: podNamed('web') }),
  );
  expect(codeOf(answer)).toBe('BAD_REQUEST');
});

test('rejects a deadline event from the bus, whatever its name', async () => {
  const fixture = await startFixture();
  for (const deadline of ['toString', '__proto__', 'constructor', 5, null]) {
    const answer = await fixture.send(mailboxSubject(web), encode({ type: 'kernel.deadline', deadline }));
    expect(codeOf(answer)).toBe('BAD_REQUEST');
  }
});

test.each([
  { conditions: 5 },
  { conditions: [null] },
  { conditions: {} },
  { containerStatuses: 'x' },
  { containerStatuses: [null] },
  { phase: { a: 1 } },
])("rejects a node's report with the status %j without quarantining the pod", async (status) => {
  const fixture = await startFixture();
  const pod = await fixture.world.clock.until(fixture.client.get('pods', 'default/web'));
  const report = { type: 'node.reported', node: 'n1', uid: pod.metadata.uid, counter: 99, gone: false };
  const answer = await fixture.send(mailboxSubject(web), encode({ ...report, status }));
  expect(codeOf(answer)).toBe('BAD_REQUEST');
  await expectHealthy(fixture, 'after');
});

test.each([
  { conditions: 5 },
  { conditions: [null] },
  { allocatable: { cpu: 'rubbish', memory: {} } },
  { allocatable: 'x' },
])('keeps scheduling pods after a node reports the status %j', async (status) => {
  const fixture = await startFixture();
  const n2 = { ...n1, name: 'n2' };
  const body = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'n2' } };
  await fixture.send(subjects.api('apply', n2), encode(body));
  await fixture.send(mailboxSubject(n2), encode({ type: 'node.described', status }));
  await expectHealthy(fixture, 'after');
});

test('ignores malformed heartbeats', async () => {
  const fixture = await startFixture();
  for (const text of ['', 'x', 'null', '5', '{"node":5}', '{"node":{}}']) {
    fixture.bus.publish(subjects.beat('n1'), new TextEncoder().encode(text));
  }
  await fixture.world.clock.advance(1_000);
  await expectHealthy(fixture, 'after');
});

test('ignores invalid entries in the objects bucket, also when a host starts', async () => {
  const fixture = await startFixture();
  const { world, client } = fixture;
  const bucket = await world.network.store('stranger').bucket('troupe_spec');
  const put = (key: string, value: unknown) =>
    world.clock.until(bucket.put(key, typeof value === 'string' ? Buffer.from(value) : encode(value)));
  await put('note', 'a text');
  await put('pods.default.x', 'a text');
  await put('pods.default.y', { object: { metadata: {} }, actor: {} });
  await put('nodes.n9', 'a text');
  await put('nodes._.n9', null);
  await put('a.b.c.d', {});
  await put('pods.=FF.=FF', {});
  await world.clock.advance(3_000);
  await expectHealthy(fixture, 'after');
  await world.host('h2');
  await world.clock.advance(3_000);
  await expectHealthy(fixture, 'again');
  const { items } = await world.clock.until(client.list('pods'));
  expect(items.map(({ metadata }) => metadata.name)).toEqual(['web']);
});

test('a host acquires its shards despite invalid entries in the leases bucket', async () => {
  const fixture = await startFixture();
  const { world } = fixture;
  const bucket = await world.network.store('stranger').bucket('troupe_spec_leases');
  for (const [key, value] of [
    ['note', 'a text'],
    ['shards.x', 'null'],
    ['hosts.=FF', '{"incarnation":"a"}'],
    ['shards.3', '5'],
  ] as const) {
    await world.clock.until(bucket.put(key, Buffer.from(value)));
  }
  await world.host('h2');
  await world.clock.advance(10_000);
  await expectHealthy(fixture, 'after');
});

const json = fc.jsonValue({ maxDepth: 4 });
const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 200 }),
  json.map((value) => encode(value)),
  fc
    .record(
      {
        apiVersion: fc.oneof(fc.constant('v1'), json),
        kind: fc.oneof(fc.constant('Pod'), json),
        metadata: fc.oneof(fc.record({ name: fc.oneof(fc.constant('web'), json), labels: json }), json),
        spec: fc.oneof(fc.record({ containers: fc.oneof(fc.array(json), json), volumes: json }), json),
        status: json,
      },
      { requiredKeys: [] },
    )
    .map((value) => encode(value)),
  fc
    .record({
      type: fc.constantFrom(
        ...[
          'object.patch',
          'object.apply',
          'object.create',
          'object.replace',
          'kernel.deadline',
          'record.loaded',
        ],
        ...[
          'node.reported',
          'node.described',
          'pod.granted',
          'pod.unplaced',
          'effect.failed',
          'nonsense',
          '',
        ],
      ),
      body: json,
      deadline: json,
      node: json,
      uid: json,
      counter: json,
      status: json,
      gone: json,
      message: json,
    })
    .map((value) => encode(value)),
);
const headerText = fc.oneof(
  fc.string({ maxLength: 40 }),
  json.map((value) => JSON.stringify(value)),
  fc.constantFrom('NaN', '-1', '1e999', '__proto__', '{"dryRun":true}', '{"limit":"x"}'),
);
const headers = fc.dictionary(
  fc.constantFrom(HEADER.id, HEADER.from, HEADER.fence, HEADER.options, HEADER.traceparent),
  headerText.map((text) => text.replace(/[^\x20-\x7e]/g, '?')),
  { noNullPrototype: true },
);
const token = fc.oneof(
  fc.constantFrom(
    'pods',
    'nodes',
    'namespaces',
    'events',
    'default',
    '_',
    'web',
    'n1',
    '__proto__',
    '=FF',
    '%',
  ),
  fc.string({ minLength: 1, maxLength: 12 }).map((text) => text.replace(/[\s.*>]/g, '-')),
);
const rest = fc.tuple(token, token, token).map((tokens) => tokens.join('.'));
const subject = fc.oneof(
  fc
    .constantFrom('get', 'list', 'create', 'apply', 'replace', 'patch', 'logs')
    .chain((verb) =>
      fc.oneof(fc.constant('pods.default.web'), rest).map((path) => `${subjects.root}.api.${verb}.${path}`),
    ),
  fc.constantFrom(mailboxSubject(web), mailboxSubject(n1)),
  fc.tuple(fc.nat(70), rest).map(([shard, path]) => `${subjects.root}.mail.${shard}.${path}`),
  token.map((nodeName) => `${subjects.root}.beat.${nodeName}`),
);

async function fuzz(bus: Bus, world: KernelWorld, to: string, data: Uint8Array, given: Headers) {
  if (to.includes('.beat.')) return bus.publish(to, data, given);
  const answer = bus.request(to, data, { timeoutMs: 60_000, headers: given }).catch((error) => error);
  const outcome = (await world.clock.until(answer)) as { code?: string };
  // A subject may have no responders, but a request must never time out.
  expect(outcome.code === 'TIMEOUT').toBe(false);
}

test('survives random messages with random headers on all subjects', async () => {
  const fixture = await startFixture();
  const { world, bus } = fixture;
  const uid = (await world.clock.until(fixture.client.get('pods', 'default/web'))).metadata.uid;
  await fc.assert(
    fc.asyncProperty(subject, bytes, headers, (to, data, given) => fuzz(bus, world, to, data, given)),
    { numRuns: 400, seed: 7 },
  );
  expect(world.lines.filter(({ message }) => message === 'step failed')).toEqual([]);
  const pod = await world.clock.until(fixture.client.get('pods', 'default/web'));
  expect(pod.metadata.uid).toBe(uid);
  await world.clock.until(fixture.client.get('nodes', 'n1'));
});
