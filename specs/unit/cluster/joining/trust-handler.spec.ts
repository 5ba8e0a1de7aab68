// Token signing and credential revocation on a signing host. Both are idempotent.

import { createUser } from '@nats-io/jwt';
import { type MemberSpec, memberKey, memberRecord } from '../../../../actors/cluster/joining/member.ts';
import { revocationsOf, revokedKey } from '../../../../actors/cluster/joining/revocation.ts';
import { tokenKey, tokenOf } from '../../../../actors/cluster/joining/token.ts';
import { TrustHandler } from '../../../../actors/cluster/joining/trust-handler.ts';
import { encodeRecord, readPlainRecord } from '../../../../actors/runtime/index.ts';
import { decode, encode } from '../../../../messaging/envelope.ts';
import { type ActorId, keyOf } from '../../../../messaging/identity.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../../messaging/memory/index.ts';
import { newSealKey, sealText } from '../../../../messaging/nats/trust.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { silentTrace } from '../../../../messaging/system/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';

const subjects = subjectsOf('dev');
const HOUR_MS = 3_600_000;
const newKey = () => createUser().getPublicKey();

async function setup() {
  const clock = new ManualClock(1_000_000_000);
  const network = memoryNetwork({ clock, random: seededRandom('trust') });
  const bucket = await clock.until(network.store('host').bucket('objects'));
  const revocationLists: Record<string, number>[] = [];
  const failures: TroupeError[] = [];
  const handler = new TrustHandler({
    host: 'h1',
    subjects,
    bus: network.bus('host'),
    bucket,
    clock,
    trace: silentTrace,
    sign: async ({ role, name }, publicKey) => `jwt of ${role} ${name} for ${publicKey}`,
    publishRevocations: async (revoked) => {
      const failure = failures.shift();
      if (failure) throw failure;
      revocationLists.push(Object.fromEntries(revoked.map(({ publicKey, upTo }) => [publicKey, upTo])));
      return ['s1', 's2', 's3'];
    },
    servers: ['tls://a:1'],
  });
  const bus = network.bus('admin');
  const send = async (verb: string, body: object) => {
    const { data } = await clock.until(
      bus.request(subjects.trust(verb), encode(body), { timeoutMs: 10_000 }),
    );
    return decode(data) as any;
  };
  const join = async (more: Partial<MemberSpec> = {}) => {
    const member: MemberSpec = {
      role: 'node',
      name: 'n1',
      publicKey: newKey(),
      credentialMs: HOUR_MS,
      expiresAt: clock.now() + HOUR_MS,
      ...more,
    };
    const record = encodeRecord(memberRecord(member, clock.now()));
    await clock.until(bucket.put(keyOf(memberKey(member.role, member.name)), record));
    return member.publicKey;
  };
  const stored = <Plural extends string>(id: ActorId<Plural>) => clock.until(readPlainRecord(bucket, id));
  return { clock, handler, send, join, stored, revocationLists, failures };
}

const TOKEN = { role: 'node', uses: 2, credentialMs: HOUR_MS, expiresAt: 2_000_000_000 } as const;

test("signs a token for the client's key without storing the key, and a retry returns the same token", async () => {
  const { send, stored } = await setup();
  const publicKey = newKey();
  const request = { id: '0123456789abcdef', publicKey, spec: TOKEN };
  for (let turn = 0; turn < 2; turn += 1) {
    expect(await send('token', request)).toEqual({
      jwt: `jwt of token 0123456789abcdef for ${publicKey}`,
      servers: ['tls://a:1'],
    });
  }
  const record = (await stored(tokenKey(request.id)))!.record;
  expect(tokenOf(record)).toMatchObject({ id: request.id, role: 'node', uses: 2, used: 0 });
  expect(JSON.stringify(record)).not.toContain(publicKey);
});

test('a new token removes those that expired over a week ago', async () => {
  const { clock, send, stored } = await setup();
  const ids = [...'abc'].map((digit) => digit.repeat(16));
  for (const id of ids) {
    await send('token', { id, publicKey: newKey(), spec: { ...TOKEN, expiresAt: clock.now() + HOUR_MS } });
    await clock.advance(4 * 24 * HOUR_MS);
  }
  for (const id of ids) expect((await stored(tokenKey(id))) === undefined).toBe(id === ids[0]);
});

test.each([
  [{ id: 'x' }, 'id: must be 16 hexadecimal digits'],
  [{ publicKey: 'SUA' }, 'publicKey: must be the public key of a NATS user'],
  [{ spec: { ...TOKEN, role: 'admin' } }, 'spec.role: must be "node", "host" or "member"'],
  [{ spec: { ...TOKEN, uses: 0 } }, 'spec.uses: must be a number greater than zero'],
  [{ spec: { ...TOKEN, signs: true } }, 'spec.signs: only hosts can sign'],
])('rejects a token request with %j', async (wrong, message) => {
  const { send, stored } = await setup();
  const request = { id: '0123456789abcdef', publicKey: newKey(), spec: TOKEN, ...wrong };
  expect(await send('token', request)).toMatchObject({ code: 400, message });
  expect(await stored(tokenKey('0123456789abcdef'))).toBeUndefined();
});

test('sends the servers the cumulative revocation list, and a revoked credential cannot be renewed', async () => {
  const { send, clock, join, stored, revocationLists } = await setup();
  const first = await join();
  const second = await join({ role: 'host', name: 'h1' });
  expect(await send('revoke', { role: 'node', name: 'n1' })).toEqual({ servers: ['s1', 's2', 's3'] });
  const upTo = Math.ceil(clock.now() / 1_000);
  expect(revocationLists).toEqual([{ [first]: upTo }]);
  expect(await stored(memberKey('node', 'n1'))).toBeUndefined();
  await send('revoke', { role: 'host', name: 'h1' });
  expect(Object.keys(revocationLists[1]!)).toEqual([first, second]);
  expect(await send('revoke', { role: 'node', name: 'n1' })).toMatchObject({
    code: 404,
    message: 'no node "n1" has joined',
  });
});

test('a revocation covers credentials signed by a host whose clock is ahead', async () => {
  const { send, clock, join, revocationLists } = await setup();
  const aheadMs = 600_000;
  const key = await join({ expiresAt: clock.now() + aheadMs + HOUR_MS });
  await send('revoke', { role: 'node', name: 'n1' });
  expect(revocationLists[0]![key]).toBeGreaterThanOrEqual((clock.now() + aheadMs) / 1_000 - 1);
});

test('a revocation can be retried if the servers are unreachable, and expired entries are pruned', async () => {
  const { send, clock, failures, join, stored, revocationLists } = await setup();
  const first = await join();
  failures.push(new TroupeError('UNAVAILABLE', 'no server answers'));
  expect(await send('revoke', { role: 'node', name: 'n1' })).toMatchObject({ code: 503 });
  expect(await stored(memberKey('node', 'n1'))).toBeDefined();
  expect(await send('revoke', { role: 'node', name: 'n1' })).toMatchObject({ servers: ['s1', 's2', 's3'] });
  expect(revocationLists.map(Object.keys)).toEqual([[first]]);
  await clock.advance(2 * HOUR_MS);
  const second = await join();
  await send('revoke', { role: 'node', name: 'n1' });
  expect(revocationsOf((await stored(revokedKey))!.record).map(({ publicKey }) => publicKey)).toEqual([
    second,
  ]);
});

test('only the recipient can decrypt sealed data', () => {
  const mine = newSealKey();
  const { text, by } = sealText('the keys', mine.publicKey);
  expect(text).not.toContain('keys');
  expect(mine.open(text, by)).toBe('the keys');
  expect(() => newSealKey().open(text, by)).toThrow('the sealed data was not encrypted for this machine');
});
