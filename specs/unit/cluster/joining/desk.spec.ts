// Who may join, once and only once: tokens that are used, expired, revoked or for something else; names that are taken;
// renewals.
import { createCurve, createUser } from '@nats-io/jwt';
import { JoinDesk } from '../../../../actors/cluster/joining/desk.ts';
import { memberKey } from '../../../../actors/cluster/joining/member.ts';
import { revokedKey, withRevoked } from '../../../../actors/cluster/joining/revocation.ts';
import { type TokenSpec, tokenKey, tokenOf, tokenRecord } from '../../../../actors/cluster/joining/token.ts';
import { decodeRecord, encodeRecord } from '../../../../actors/kernel/store/record.ts';
import { decode, encode } from '../../../../messaging/envelope.ts';
import { keyOf } from '../../../../messaging/identity.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../../messaging/memory/index.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { silentTrace } from '../../../../messaging/system/index.ts';

const subjects = subjectsOf('dev');
const HOUR_MS = 3_600_000;
const newKey = () => createUser().getPublicKey();

async function scene(spec: Partial<TokenSpec> = {}) {
  const clock = new ManualClock();
  const network = memoryNetwork({ clock, random: seededRandom('join') });
  const bucket = await clock.until(network.store('host').bucket('objects'));
  const host = network.bus('host');
  const signed: string[] = [];
  const revoked: string[] = [];
  const desk = new JoinDesk({
    host: 'h1',
    subjects,
    bus: host,
    bucket,
    clock,
    trace: silentTrace,
    sign: async ({ role, name }, publicKey, expiresAt) => {
      signed.push(`${role}/${name}`);
      return `jwt of ${publicKey} until ${expiresAt}`;
    },
    spread: async (all) => {
      revoked.push(...all.map(({ publicKey }) => publicKey));
      return ['s1'];
    },
    signSystem: async ({ name }, publicKey, expiresAt) =>
      `system jwt of ${name}, ${publicKey} until ${expiresAt}`,
    share: (sealTo) => ({ text: `keys for ${sealTo}`, by: 'desk' }),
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
  const ask = async (subject: string, body: object = {}) => {
    const { data } = await clock.until(bus.request(subject, encode(body), { timeoutMs: 10_000 }));
    return decode(data) as any;
  };
  const join = (name: string, publicKey = newKey(), role = 'node', id = 't1', more: object = {}) =>
    ask(subjects.join(id), { role, name, publicKey, ...more });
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
  return { clock, bucket, host, desk, join, ask, used, putNode, signed, revoked };
}

test('who joins gets a credential for its own key, as long as the token says', async () => {
  const { clock, join, used, signed } = await scene();
  const key = newKey();
  const expiresAt = clock.now() + HOUR_MS;
  const joined = await join('n1', key);
  expect(joined.jwt).toMatch(new RegExp(`^jwt of ${key} until \\d+$`));
  expect(joined.expiresAt).toBeGreaterThanOrEqual(expiresAt);
  expect([joined.servers, joined.keys]).toEqual([['tls://a:1', 'tls://b:1'], undefined]);
  expect([signed, await used()]).toEqual([['node/n1'], 1]);
});

test('who asks again with its key, since the answer was lost, uses the token once', async () => {
  const { join, used } = await scene();
  const key = newKey();
  await join('n1', key);
  expect((await join('n1', key)).jwt).toContain(key);
  expect(await used()).toBe(1);
  expect((await join('n2', key)).message).toBe('the token was used: ask for a new one');
});

test('a key that has joined by one token does not join again by another that was used', async () => {
  const { bucket, clock, join } = await scene();
  const key = newKey();
  await join('n1', key);
  const other = { role: 'node' as const, expiresAt: clock.now() + HOUR_MS, uses: 0, credentialMs: HOUR_MS };
  const record = encodeRecord(tokenRecord('t2', other, clock.now()));
  await clock.until(bucket.update(keyOf(tokenKey('t2')), record, 0));
  expect((await join('n1', key, 'node', 't2')).message).toBe('the token was used 0 times: ask for a new one');
});

test('of many who join at once by one token, as many get in as it is for', async () => {
  const { join, used, signed } = await scene({ uses: 3 });
  const answers = await Promise.all(Array.from({ length: 8 }, (_, index) => join(`n${index}`)));
  const refused = answers.filter(({ jwt }) => jwt === undefined).map(({ message }) => message);
  expect(new Set(refused)).toEqual(new Set(['the token was used 3 times: ask for a new one']));
  expect([refused.length, await used(), signed.length]).toEqual([5, 3, 3]);
});

test.each([
  [{ expiresAt: 0 }, 'node', 't1', /^the token expired at 1970-01-01T00:00:00Z: ask for a new one$/],
  [{}, 'host', 't1', /^the token is for a node and not for a host: ask for a new one$/],
  [{}, 'node', 't2', /^the token was revoked: ask for a new one$/],
] as const)('a token of %j for a %s named %s is refused', async (spec, role, id, message) => {
  const { join, signed } = await scene(spec);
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
])('%j is no request to join', async (body, message) => {
  const { ask, used } = await scene();
  expect((await ask(subjects.join('t1'), body)).message).toMatch(message);
  expect(await used()).toBe(0);
});

test('a name is its own while its node lives; one that is gone may be followed', async () => {
  const { clock, join, putNode, used, revoked } = await scene({ uses: 5 });
  const former = newKey();
  await join('n1', former);
  // It is just starting.
  expect((await join('n1')).message).toBe('node "n1" already exists');
  await putNode('n1', 'True');
  await clock.advance(60_000);
  expect((await join('n1')).message).toBe('node "n1" already exists');
  await putNode('n1', 'Unknown');
  await join('n1', former);
  expect(revoked).toEqual([]);
  await clock.advance(60_000);
  expect((await join('n1')).jwt).toBeDefined();
  expect([await used(), revoked]).toEqual([2, [former]]);
});

test('a host’s name is its own while its credential is good', async () => {
  const { clock, join } = await scene({ role: 'host', uses: 5, expiresAt: 1e15 });
  await join('h1', newKey(), 'host');
  expect((await join('h1', newKey(), 'host')).message).toBe('host "h1" already exists');
  await clock.advance(HOUR_MS + 60_000);
  expect((await join('h1', newKey(), 'host')).jwt).toBeDefined();
});

test('the name of the first host, which has never joined, is its own while it answers', async () => {
  const { join, host, used } = await scene({ role: 'host' });
  const here = host.subscribe(subjects.hostHere('h1'), (message) => message.respond(new Uint8Array(0)));
  expect((await join('h1', newKey(), 'host')).message).toBe('host "h1" already exists');
  expect(await used()).toBe(0);
  here.unsubscribe();
  expect((await join('h1', newKey(), 'host')).jwt).toBeDefined();
});

test('the keys go to a host whose token says so, sealed for it, and to nobody else', async () => {
  const sealTo = createCurve().getPublicKey();
  const plain = await scene({ role: 'host' });
  expect((await plain.join('h1', newKey(), 'host', 't1', { sealTo })).keys).toBeUndefined();
  const { join, used } = await scene({ role: 'host', signs: true });
  expect((await join('h1', newKey(), 'host')).message).toContain('must provide a public key');
  expect((await join('h1', newKey(), 'host', 't1', { sealTo: 'x' })).message).toContain('sealTo: must be');
  expect(await used()).toBe(0);
  const joined = await join('h1', newKey(), 'host', 't1', { sealTo });
  expect(joined.keys).toEqual({ text: `keys for ${sealTo}`, by: 'desk' });
});

test('a host is a user of the servers’ own account, too, with or without the keys, and as long; a node is not', async () => {
  const { ask, join } = await scene({ role: 'host' });
  const key = newKey();
  const joined = await join('h1', key, 'host');
  expect(joined.system).toBe(`system jwt of h1, ${key} until ${joined.expiresAt}`);
  const renewed = await ask(subjects.renewal('host', 'h1'));
  expect(renewed.system).toBe(`system jwt of h1, ${key} until ${renewed.expiresAt}`);
  expect((await (await scene()).join('n1')).system).toBeUndefined();
});

test('a renewal is for the key that joined, whoever asks; a stranger gets none', async () => {
  const { clock, ask, bucket, join } = await scene();
  const key = newKey();
  const { expiresAt } = await join('n1', key);
  await clock.advance(1_000);
  const renewed = await ask(subjects.renewal('node', 'n1'));
  expect(renewed.jwt).toContain(key);
  expect(renewed.expiresAt).toBeGreaterThan(expiresAt);
  expect((await ask(subjects.renewal('node', 'n2'))).message).toBe('no node "n2" has joined');
  const entry = (await clock.until(bucket.get(keyOf(memberKey('node', 'n1')))))!;
  await clock.until(bucket.delete(entry.key, entry.revision));
  expect((await ask(subjects.renewal('node', 'n1'))).message).toBe('no node "n1" has joined');
});

test('the name of a node whose credential was revoked is free, even if it was heard a moment ago', async () => {
  const { bucket, clock, join, putNode } = await scene({ uses: 2 });
  await putNode('n2', 'True');
  expect(await join('n2')).toMatchObject({ message: 'node "n2" already exists' });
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
