// The join handler: used, expired, revoked and wrong-role tokens, name conflicts, and credential renewal.
import { createCurve, createUser } from '@nats-io/jwt';
import { JoinHandler } from '../../../../actors/cluster/joining/join-handler.ts';
import { memberKey } from '../../../../actors/cluster/joining/member.ts';
import { revokedKey, withRevoked } from '../../../../actors/cluster/joining/revocation.ts';
import { type TokenSpec, tokenKey, tokenOf, tokenRecord } from '../../../../actors/cluster/joining/token.ts';
import { decodeRecord, encodeRecord } from '../../../../actors/runtime/index.ts';
import { decode, encode } from '../../../../messaging/envelope.ts';
import { keyOf } from '../../../../messaging/identity.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../../messaging/memory/index.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { silentTrace } from '../../../../messaging/system/index.ts';

const subjects = subjectsOf('dev');
const HOUR_MS = 3_600_000;
const newKey = () => createUser().getPublicKey();

async function setup(spec: Partial<TokenSpec> = {}) {
  const clock = new ManualClock();
  const network = memoryNetwork({ clock, random: seededRandom('join') });
  const bucket = await clock.until(network.store('host').bucket('objects'));
  const host = network.bus('host');
  const signed: string[] = [];
  const signedAt: number[] = [];
  const revoked: string[] = [];
  const handler = new JoinHandler({
    host: 'h1',
    subjects,
    bus: host,
    bucket,
    clock,
    trace: silentTrace,
    sign: async ({ role, name }, publicKey, expiresAt) => {
      signed.push(`${role}/${name}`);
      signedAt.push(clock.now());
      return `jwt of ${publicKey} until ${expiresAt}`;
    },
    publishRevocations: async (all) => {
      revoked.push(...all.map(({ publicKey }) => publicKey));
      return ['s1'];
    },
    signSystem: async ({ name }, publicKey, expiresAt) =>
      `system jwt of ${name}, ${publicKey} until ${expiresAt}`,
    encryptKeysFor: (sealTo) => ({ text: `keys for ${sealTo}`, by: 'desk' }),
    encryptKeyFilesFor: (sealTo) => ({ text: `key files for ${sealTo}`, by: 'desk' }),
    servers: ['tls://a:1', 'tls://b:1'],
  });
  const token = {
    role: 'node' as const,
    expiresAt: clock.now() + HOUR_MS,
    uses: 1,
    credentialMs: HOUR_MS,
    ...spec,
  };
  await clock.until(
    bucket.update(keyOf(tokenKey('t1')), encodeRecord(tokenRecord('t1', token, clock.now())), 0),
  );
  const bus = network.bus('joiner');
  const send = async (subject: string, body: object = {}) => {
    const { data } = await clock.until(bus.request(subject, encode(body), { timeoutMs: 10_000 }));
    return decode(data) as any;
  };
  const join = (name: string, publicKey = newKey(), role = 'node', id = 't1', more: object = {}) =>
    send(subjects.join(id), { role, name, publicKey, ...more });
  const used = async () => {
    const entry = (await clock.until(bucket.get(keyOf(tokenKey('t1')))))!;
    return tokenOf(decodeRecord(entry.value, entry.key)).used;
  };
  const putNode = async (name: string, ready: 'True' | 'Unknown') => {
    const status = { conditions: [{ type: 'Ready', status: ready }] };
    const object = { apiVersion: 'v1', kind: 'Node', metadata: { name }, status };
    const key = keyOf({ plural: 'nodes', namespace: '', name });
    await clock.until(bucket.put(key, encode({ object, actor: {} })));
  };
  return { clock, bucket, host, handler, join, send, used, putNode, signed, signedAt, revoked };
}

test("issues a credential for the joiner's own key, with the lifetime from the token", async () => {
  const { clock, join, used, signed } = await setup();
  const key = newKey();
  const expiresAt = clock.now() + HOUR_MS;
  const joined = await join('n1', key);
  expect(joined.jwt).toMatch(new RegExp(`^jwt of ${key} until \\d+$`));
  expect(joined.expiresAt).toBeGreaterThanOrEqual(expiresAt);
  expect([joined.servers, joined.keys]).toEqual([['tls://a:1', 'tls://b:1'], undefined]);
  expect([signed, await used()]).toEqual([['node/n1'], 1]);
});

test('a retried join with the same key uses the token once', async () => {
  const { join, used } = await setup();
  const key = newKey();
  await join('n1', key);
  expect((await join('n1', key)).jwt).toContain(key);
  expect(await used()).toBe(1);
  expect((await join('n2', key)).message).toBe('the token was used: ask for a new one');
});

test('a key that joined with one token cannot rejoin with another, exhausted token', async () => {
  const { bucket, clock, join } = await setup();
  const key = newKey();
  await join('n1', key);
  const other = { role: 'node' as const, expiresAt: clock.now() + HOUR_MS, uses: 0, credentialMs: HOUR_MS };
  const record = encodeRecord(tokenRecord('t2', other, clock.now()));
  await clock.until(bucket.update(keyOf(tokenKey('t2')), record, 0));
  expect((await join('n1', key, 'node', 't2')).message).toBe('the token was used 0 times: ask for a new one');
});

test('admits only as many concurrent joins as the token has uses', async () => {
  const { join, used, signed } = await setup({ uses: 3 });
  const replies = await Promise.all(Array.from({ length: 8 }, (_, index) => join(`n${index}`)));
  const refused = replies.filter(({ jwt }) => jwt === undefined).map(({ message }) => message);
  expect(new Set(refused)).toEqual(new Set(['the token was used 3 times: ask for a new one']));
  expect([refused.length, await used(), signed.length]).toEqual([5, 3, 3]);
});

test.each([
  [{ expiresAt: 0 }, 'node', 't1', /^the token expired at 1970-01-01T00:00:00Z: ask for a new one$/],
  [{}, 'host', 't1', /^the token is for a node and not for a host: ask for a new one$/],
  [{}, 'node', 't2', /^the token was revoked: ask for a new one$/],
] as const)('rejects a token with %j for a %s using the ID %s', async (spec, role, id, message) => {
  const { join, signed } = await setup(spec);
  expect(await join('n1', newKey(), role, id)).toMatchObject({
    code: 401,
    message: expect.stringMatching(message),
  });
  expect(signed).toEqual([]);
});

test.each([
  [{}, /role/],
  [{ role: 'admin', name: 'a', publicKey: newKey() }, /role: must be "node" or "host"/],
  [{ role: 'node', name: 'N 1', publicKey: newKey() }, /metadata.name: Invalid value: "N 1"/],
  [{ role: 'node', name: 'a.>', publicKey: newKey() }, /metadata.name: Invalid value/],
  [{ role: 'node', name: 'n1', publicKey: 'SUAsecret' }, /publicKey: must be the public key of a NATS user/],
])('rejects the invalid join request %j', async (body, message) => {
  const { send, used } = await setup();
  expect((await send(subjects.join('t1'), body)).message).toMatch(message);
  expect(await used()).toBe(0);
});

test("reserves a node's name while it is alive, and lets a new key replace a lost node", async () => {
  const { clock, join, putNode, used, revoked } = await setup({ uses: 5 });
  const former = newKey();
  await join('n1', former);
  // The node is still starting.
  expect((await join('n1')).message).toMatch(
    /^node "n1" already exists: another key .*"troupe credential revoke node\/n1"$/,
  );
  await putNode('n1', 'True');
  await clock.advance(60_000);
  expect((await join('n1')).message).toContain('"troupe credential revoke node/n1"');
  await putNode('n1', 'Unknown');
  await join('n1', former);
  expect(revoked).toEqual([]);
  await clock.advance(60_000);
  expect((await join('n1')).jwt).toBeDefined();
  expect([await used(), revoked]).toEqual([2, [former]]);
});

test("reserves a host's name while its credential is valid", async () => {
  const { clock, join } = await setup({ role: 'host', uses: 5, expiresAt: 1e15 });
  await join('h1', newKey(), 'host');
  expect((await join('h1', newKey(), 'host')).message).toMatch(
    /^host "h1" already exists: another key .*"troupe credential revoke host\/h1"$/,
  );
  await clock.advance(HOUR_MS + 60_000);
  expect((await join('h1', newKey(), 'host')).jwt).toBeDefined();
});

test('reserves the name of the first host, which never joined, while it responds', async () => {
  const { join, host, used } = await setup({ role: 'host' });
  const pings = host.subscribe(subjects.hostPresence('h1'), (message) => message.respond(new Uint8Array(0)));
  expect((await join('h1', newKey(), 'host')).message).toBe(
    'host "h1" already exists, and is running: choose another name',
  );
  expect(await used()).toBe(0);
  pings.unsubscribe();
  expect((await join('h1', newKey(), 'host')).jwt).toBeDefined();
});

test("sends the cluster's keys, encrypted, only to a host with a signing token", async () => {
  const sealTo = createCurve().getPublicKey();
  const plain = await setup({ role: 'host' });
  expect((await plain.join('h1', newKey(), 'host', 't1', { sealTo })).keys).toBeUndefined();
  const { join, used } = await setup({ role: 'host', signs: true });
  expect((await join('h1', newKey(), 'host')).message).toContain('must provide a public key');
  expect((await join('h1', newKey(), 'host', 't1', { sealTo: 'x' })).message).toContain('sealTo: must be');
  expect(await used()).toBe(0);
  const joined = await join('h1', newKey(), 'host', 't1', { sealTo });
  expect(joined.keys).toEqual({ text: `keys for ${sealTo}`, by: 'desk' });
});

test('a host gets a system account credential with the same expiry, and a node does not', async () => {
  const { send, join } = await setup({ role: 'host' });
  const key = newKey();
  const joined = await join('h1', key, 'host');
  expect(joined.system).toBe(`system jwt of h1, ${key} until ${joined.expiresAt}`);
  const renewed = await send(subjects.renewal('host', 'h1'));
  expect(renewed.system).toBe(`system jwt of h1, ${key} until ${renewed.expiresAt}`);
  expect((await (await setup()).join('n1')).system).toBeUndefined();
});

test('renews only for the key that joined, and refuses unknown or deleted members', async () => {
  const { clock, send, bucket, join } = await setup();
  const key = newKey();
  const { expiresAt } = await join('n1', key);
  await clock.advance(1_000);
  const renewed = await send(subjects.renewal('node', 'n1'));
  expect(renewed.jwt).toContain(key);
  expect(renewed.expiresAt).toBeGreaterThan(expiresAt);
  expect((await send(subjects.renewal('node', 'n2'))).message).toBe('no node "n2" has joined');
  const entry = (await clock.until(bucket.get(keyOf(memberKey('node', 'n1')))))!;
  await clock.until(bucket.delete(entry.key, entry.revision));
  expect((await send(subjects.renewal('node', 'n1'))).message).toBe('no node "n1" has joined');
});

test("gives a Ready node's name only to the member with that node's key", async () => {
  const { bucket, clock, join, putNode } = await setup();
  const spec = { role: 'member', expiresAt: clock.now() + HOUR_MS, uses: 1, credentialMs: HOUR_MS } as const;
  await clock.until(
    bucket.update(keyOf(tokenKey('t2')), encodeRecord(tokenRecord('t2', spec, clock.now())), 0),
  );
  const [key, sealTo] = [newKey(), createCurve().getPublicKey()];
  await join('n2', key);
  await putNode('n2', 'True');
  const asMember = (publicKey: string) => join('n2', publicKey, 'node', 't2', { member: true, sealTo });
  expect(await asMember(newKey())).toMatchObject({
    message: expect.stringContaining('node "n2" already exists: it is Ready'),
  });
  expect(await asMember(key)).toMatchObject({ text: `key files for ${sealTo}` });
  expect(await asMember(key)).toMatchObject({ text: `key files for ${sealTo}` });
});

test('frees the name of a node whose credential was revoked, even if the node is still Ready', async () => {
  const { bucket, clock, join, putNode } = await setup({ uses: 2 });
  await putNode('n2', 'True');
  expect(await join('n2')).toMatchObject({
    message: expect.stringMatching(/it is Ready.*"troupe delete node n2"/),
  });
  const expiresAt = clock.now() + HOUR_MS;
  const member = {
    role: 'node',
    name: 'n2',
    publicKey: newKey(),
    token: 't0',
    credentialMs: HOUR_MS,
    expiresAt,
  } as const;
  await clock.until(
    bucket.update(keyOf(revokedKey), encodeRecord(withRevoked(undefined, member, clock.now())), 0),
  );
  expect(await join('n2')).toMatchObject({ jwt: expect.any(String) });
});

test.each([
  [0, true],
  [1, true],
  [999, true],
  [60_000, false],
])('signs nothing that is already revoked, if the key was revoked at %i ms from now', async (ms, joins) => {
  const { bucket, clock, join, used, signedAt } = await setup();
  const member = { role: 'node', name: 'n2', publicKey: newKey(), token: 't0', credentialMs: HOUR_MS };
  const record = withRevoked(undefined, { ...member, expiresAt: clock.now() + HOUR_MS }, clock.now() + ms);
  await clock.until(bucket.update(keyOf(revokedKey), encodeRecord(record), 0));
  const { message } = await join('n2', member.publicKey);
  const isValid = (at: number) => Math.floor(at / 1_000) > record.object.spec!.users![0]!.upTo;
  expect([signedAt.map(isValid), await used()]).toEqual(joins ? [[true], 1] : [[], 0]);
  expect(message).toEqual(joins ? undefined : expect.stringContaining("check the hosts' clocks"));
});
