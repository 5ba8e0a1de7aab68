// The requests of the application account that a host forwards, and those that a node's proxy lets a pod make.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { decode as decodeJwt } from '@nats-io/jwt';
import { loadOrCreateSeeds, prepareTrust } from '../../../daemon/nats-server/trust-files.ts';
import { keepServingPurges, refuseAdministrators, servePurges } from '../../../daemon/signing/purges.ts';
import { refusalOf } from '../../../drivers/network/nats-isolation/rules.ts';
import { Users } from '../../../drivers/network/nats-isolation/users.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import {
  applicationJwt,
  applicationSigner,
  buildTrustConfig,
  claimsIn,
  credsText,
  newSeeds,
  newUser,
  readCreds,
  revocationsIn,
} from '../../../messaging/nats/trust.ts';
import { privateKeyOf, signNonce } from '../../../messaging/nats/user-key.ts';
import { serverPaths } from '../../../messaging/nats-server/configuration.ts';
import { coversSubject } from '../../../schemas/access/nats-grant.ts';
import { apiWorld } from '../../support/api-world.ts';

/** `refused`, or what JetStream receives. */
function outcomeOf(verb: string, body: unknown, more = {}): unknown {
  let outcome: unknown;
  const subject = `$JS.API.STREAM.${verb}`;
  const message = { subject, data: encode(body), headers: {}, reply: '_INBOX.a', ...more };
  const bus = {
    publish: (to: string, data: Uint8Array, _: unknown, reply: string) =>
      (outcome = [to, decode(data), reply]),
    subscribe: (pattern: string, serve: (message: object) => void) =>
      coversSubject(pattern, subject) && serve({ ...message, respond: () => (outcome = 'refused') }),
  };
  servePurges(bus as never, 'private');
  return outcome;
}

test.each([
  ['PURGE.KV_a', { filter: '$KV.a.key' }],
  ['PURGE.KV_a', { filter: '$KV.a.b.c', keep: 1 }],
  ['PURGE.OBJ_a', { filter: '$O.a.C.x' }],
  ['RESTORE.ORDERS', { config: {} }],
])('a host forwards %s with %j, unless an administrator has sent it', (verb, body) => {
  expect(outcomeOf(verb, body)).toEqual([`private.STREAM.${verb}`, body, '_INBOX.a']);
  expect(outcomeOf(verb, body, { headers: { 'Nats-Request-Info': '{}' } })).toBeUndefined();
});

test.each([
  ['KV_a', {}],
  ['KV_a', { filter: '$KV.a.>' }],
  ['KV_a', { filter: '$KV.a.*.c' }],
  ['KV_a', { filter: '$KV.a.key', seq: 5 }],
  ['KV_b', { filter: '$KV.a.key' }],
  ['KV_undefined', { filter: 'orders' }],
  ['OBJ_undefined', { filter: 'orders' }],
  ['OBJ_a', { filter: '$KV.a.key' }],
  ['OBJ_b', { filter: '$O.a.C.x' }],
  ['OBJ_a', { filter: '$O.a.C.x', keep: 1 }],
])('a host refuses to purge %s with %j', (stream, body) => {
  expect(outcomeOf(`PURGE.${stream}`, body)).toBe('refused');
});

test.each([undefined, '$JS.ACK.a.b.1.1.1.1.0'])(
  'a host ignores a restore or purge with the reply subject %s, which no client has requested',
  (reply) => {
    expect(outcomeOf('RESTORE.ORDERS', {}, { reply })).toBeUndefined();
    expect(outcomeOf('PURGE.KV_a', { filter: '$KV.a.key' }, { reply })).toBeUndefined();
  },
);

test.each(['CREATE.KV_a', 'DELETE.KV_a', 'SNAPSHOT.KV_a', 'MSG.DELETE.KV_a'])('a host refuses %s', (verb) => {
  expect(outcomeOf(verb, { filter: '$KV.a.key' })).toBe('refused');
});

test("a host refuses an administrator's puts and restores, and names the context for them", () => {
  const errors: unknown[] = [];
  const subscribe = (subject: string, serve: (message: object) => void) =>
    serve({ respond: (data: Uint8Array) => errors.push([subject, (decode(data) as any).error.description]) });
  refuseAdministrators({ subscribe } as never);
  expect(errors).toEqual([
    ['$JS.troupe-apps.API.$KV.>', expect.stringMatching(/write to a bucket.*--account application/)],
    [
      '$JS.troupe-apps.API.STREAM.RESTORE.*',
      expect.stringMatching(/restore a stream.*--account application/),
    ],
  ]);
});

test('a host is connected to the application account while anyone writes a bucket, with its current key', async () => {
  const { host, client, until } = await apiWorld();
  const { world, view } = host.kernel;
  const state = { signer: 'first', open: [] as string[], dials: 0 };
  const connect = async () => {
    const { signer } = state;
    state.dials += 1;
    state.open.push(signer);
    return { bus: {}, close: async () => state.open.splice(state.open.indexOf(signer), 1) };
  };
  const options = { world, view, seeds: () => state, connection: () => ({ servers: [] }) };
  const purges = keepServingPurges(options as never, connect as never);
  const openAfter = (ms: number) => until(world.clock.sleep(ms)).then(() => [...state.open]);
  const put = () => until(world.bus.request('$JS.troupe-apps.API.$KV.a.b', encode({}), { timeoutMs: 100 }));
  expect(await openAfter(100)).toEqual([]);
  const metadata = { name: 'app', annotations: { 'nats.troupe.dev/buckets': 'a' } };
  await until(client.apply({ apiVersion: 'v1', kind: 'ServiceAccount', metadata }));
  expect(await openAfter(100)).toEqual(['first']);
  state.signer = 'second';
  expect([await openAfter(6_000), state.dials]).toEqual([['second'], 2]);
  expect(decode((await put()).data)).toMatchObject({ error: { code: 403 } });
  purges.stop();
  expect(await openAfter(100)).toEqual([]);
  await expect(put()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

test("the cluster's account imports only the administrator's inbox, and neither acknowledgements nor restores", async () => {
  const { accounts, account } = await buildTrustConfig(newSeeds(), 'spec');
  const subjects = claimsIn<any>(accounts[account]!).nats.imports.map(
    (one: any) => one.local_subject ?? one.subject,
  );
  expect(subjects.join().match(/STREAM\.(RESTORE|SNAPSHOT)/g)).toEqual(['STREAM.SNAPSHOT']);
  expect(subjects.filter((subject: string) => !/^\$JS\.(troupe-apps|ACK\.api)\./.test(subject))).toEqual([
    '$TROUPE.PROBE.>',
    '$TROUPE.PROBE2.>',
    '$JS.FC.>',
    '$JS.SNAPSHOT.ACK.>',
    '_INBOX.troupe-admin.>',
  ]);
});

test("a server whose accounts are built again keeps the latest revocation of each pod's key", async () => {
  const paths = serverPaths(mkdtempSync(join(tmpdir(), 'troupe-revocations-')));
  try {
    const { accounts } = await buildTrustConfig(
      loadOrCreateSeeds(paths),
      'earlier',
      { A: 9, B: 1 },
      { A: 1, B: 9 },
    );
    mkdirSync(paths.accounts);
    for (const [key, jwt] of Object.entries(accounts)) writeFileSync(join(paths.accounts, `${key}.jwt`), jwt);
    const { trustConfig } = await prepareTrust(paths, 'spec', []);
    expect(revocationsIn(trustConfig.accounts[trustConfig.applicationAccount!]!)).toEqual({ A: 9, B: 9 });
  } finally {
    rmSync(paths.directory, { recursive: true });
  }
});

describe('a pod', () => {
  const signer = applicationSigner(newSeeds());
  const permissions = {
    publish: ['$JS.API.>', '_INBOX.>'],
    subscribe: ['_INBOX.pod.>', '_INBOX.*.own.>', 'a'],
  };
  const jwtOf = (publicKey: string) =>
    applicationJwt(signer, { name: 'pod', publicKey, permissions, issuedAt: 5 });
  const admit = async (users: Users, substituteSeed?: string) => {
    const { publicKey, seed } = newUser();
    const real = { creds: credsText(await jwtOf(publicKey), seed), inboxPrefix: '_INBOX.pod.own' };
    const actors = { ...real, cluster: 'spec', subject: 'actors' };
    const given = await users.admit('pod', { ...real, actors, servers: [], lifetimeMs: 1, substituteSeed });
    return [given.creds, given.actors!.creds].map((creds) => readCreds(creds, 'spec'));
  };

  test('gets the same valid JWT for the same time of issue', async () => {
    const { publicKey } = newUser();
    const jwt = await jwtOf(publicKey);
    expect([decodeJwt(jwt).iat, await jwtOf(publicKey)]).toEqual([5, jwt]);
  });

  test('keeps its substitutes when the real key changes, unless it has no seed of its own', async () => {
    const keysOf = async (seed?: string) =>
      (await admit(new Users(), seed)).map(({ publicKey }) => publicKey);
    expect(await keysOf('secret')).toEqual(await keysOf('secret'));
    expect(await keysOf()).not.toEqual(await keysOf());
  });

  test.each([
    ['_INBOX.pod.own.x', true],
    ['_INBOX.pod.x', true],
    ['_INBOX.sibling.own.x', true],
    ['_INBOX.*.own.x', false],
    ['_INBOX.stranger.other.x', false],
    ['a', false],
  ])('may have a consumer deliver to %s: %s', async (deliver_subject, isAllowed) => {
    const users = new Users();
    const [{ jwt, seed }] = (await admit(users, 'secret')) as [ReturnType<typeof readCreds>];
    const { grant } = users.logIn({ jwt, sig: signNonce(privateKeyOf(seed), 'nonce') }, 'nonce');
    const message = { headerBytes: 0, body: () => JSON.stringify({ config: { deliver_subject } }) };
    const callers = { hasLent: () => false, isWaiting: () => false };
    const subject = '$JS.API.CONSUMER.CREATE.A';
    const refusal = refusalOf(
      message as never,
      subject,
      undefined,
      { ...grant, isInboxOnly: false },
      callers,
    );
    expect(refusal === undefined).toBe(isAllowed);
  });
});
