// A credential is renewed at half of its lifetime, repeatedly, and a failed renewal is retried.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { JoinReply } from '../../../../actors/cluster/joining/join-handler.ts';
import { loadContext, saveContext } from '../../../../daemon/context.ts';
import { keepCredentialRenewed } from '../../../../daemon/join/renewal.ts';
import { encodeJoinToken, parseJoinToken } from '../../../../daemon/join/token-text.ts';
import { encode, respondError } from '../../../../messaging/envelope.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../../messaging/memory/index.ts';
import { credsText, newSeeds, newUser, readCreds, userJwt } from '../../../../messaging/nats/trust.ts';
import type { Member } from '../../../../messaging/permissions.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { silentTrace } from '../../../../messaging/system/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { suspend } from '../../../support/suspend.ts';

const LIFE_MS = 1_000_000;
let directory: string;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-renewal-'));
});
afterAll(() => rmSync(directory, { recursive: true }));

async function setup(file: string, member: Member = { role: 'node', name: 'n1' }, delayMs = 0) {
  // JWTs carry an issue time from the system clock, so the manual clock starts at the same time.
  const clock = new ManualClock(Math.ceil(Date.now() / 1_000) * 1_000);
  const network = memoryNetwork({ clock, random: seededRandom('renewal') });
  const seeds = newSeeds();
  const { publicKey, seed } = newUser();
  const jwtFor = (key: string, expiresAt: number) =>
    userJwt(seeds, { name: 'node-n1', publicKey: key, permissions: undefined, expiresAt });
  const creds = join(directory, file);
  const first = clock.now() + LIFE_MS;
  writeFileSync(creds, credsText(await jwtFor(publicKey, first), seed), { mode: 0o600 });
  const controller = new AbortController();
  const replies: (string | Partial<JoinReply> | TroupeError)[] = [];
  let requestCount = 0;
  network.bus('host').subscribe(subjectsOf('dev').renewals, (message) => {
    requestCount += 1;
    const answer = replies.shift();
    if (answer instanceof TroupeError) respondError(message, answer);
    else {
      const joined = typeof answer === 'string' ? { jwt: answer } : answer;
      const respond = () => message.respond(encode({ ...joined, servers: ['tls://a:1', 'tls://b:1'] }));
      if (delayMs === 0) respond();
      else clock.after(delayMs, respond);
    }
  });
  const renewing = keepCredentialRenewed({
    context: { cluster: 'dev', server: 'tls://a:1', creds },
    contextFile: join(directory, `${file}.json`),
    member,
    bus: network.bus('node'),
    clock,
    trace: silentTrace,
    signal: controller.signal,
  });
  const now = () => readCreds(readFileSync(creds, 'utf8'), creds);
  const settle = async (holds: () => boolean) => {
    for (let turn = 0; turn < 1_000 && !holds(); turn += 1) {
      await clock.advance(10);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  return {
    clock,
    creds,
    publicKey,
    jwtFor,
    first,
    replies,
    controller,
    renewing,
    now,
    settle,
    requestCount: () => requestCount,
  };
}

test('a host that needs 15 s for each renewal is waited for', async () => {
  const { replies, clock, controller, first, jwtFor, renewing, now, publicKey, settle, requestCount } =
    await setup('slow.creds', undefined, 15_000);
  const jwt = await jwtFor(publicKey, first + LIFE_MS);
  replies.push(jwt, jwt, jwt);
  await clock.advance(LIFE_MS / 2 + 60_000);
  await settle(() => now().expiresAt! > first);
  expect([now().expiresAt! > first, requestCount()]).toEqual([true, 3]);
  controller.abort();
  await renewing;
});

test('renews at half of the lifetime with the same key, into a private file', async () => {
  const { replies, requestCount, clock, creds, controller, first, jwtFor, renewing, now, publicKey, settle } =
    await setup('a.creds');
  replies.push(await jwtFor(publicKey, first + LIFE_MS));
  await clock.advance(LIFE_MS / 2 - 10_000);
  expect(requestCount()).toBe(0);
  await clock.advance(20_000);
  await settle(() => now().expiresAt! > first);
  expect(now()).toMatchObject({ publicKey, expiresAt: Math.ceil((first + LIFE_MS) / 1_000) * 1_000 });
  expect(statSync(creds).mode & 0o777).toBe(0o600);
  expect(requestCount()).toBe(1);
  controller.abort();
  await renewing;
  // The renewal also updates the server list in the context file.
  expect((await loadContext(`${creds}.json`))!.server).toBe('tls://a:1,tls://b:1');
});

test("leaves a context file that has become the administrator's", async () => {
  const { replies, clock, creds, controller, first, jwtFor, renewing, now, publicKey, settle } =
    await setup('promoted.creds');
  const admin = { cluster: 'dev', server: 'tls://b:1', creds: join(directory, 'admin.creds') };
  await saveContext(`${creds}.json`, admin);
  replies.push(await jwtFor(publicKey, first + LIFE_MS));
  await clock.advance(LIFE_MS / 2 + 10_000);
  await settle(() => now().expiresAt! > first);
  controller.abort();
  await renewing;
  expect(now().expiresAt).toBeGreaterThan(first);
  expect(await loadContext(`${creds}.json`)).toMatchObject(admin);
});

test('renews within a minute of waking from a suspend', async () => {
  const { replies, requestCount, clock, controller, first, jwtFor, renewing, now, publicKey, settle } =
    await setup('woken.creds');
  replies.push(await jwtFor(publicKey, first + LIFE_MS));
  await clock.advance(1_000);
  suspend(clock, LIFE_MS * 0.75);
  await clock.advance(20_000);
  await settle(() => now().expiresAt! > first);
  expect(requestCount()).toBe(1);
  controller.abort();
  await renewing;
});

test('keeps the old credential and retries if a renewal is refused or is for another key', async () => {
  const { replies, requestCount, clock, controller, first, jwtFor, renewing, now, publicKey, settle } =
    await setup('b.creds');
  replies.push(
    new TroupeError('NOT_FOUND', 'no node "n1" has joined'),
    await jwtFor(newUser().publicKey, first + LIFE_MS),
    await jwtFor(publicKey, first + LIFE_MS),
  );
  await clock.advance(LIFE_MS / 2 + 10_000);
  await settle(() => now().expiresAt! > first);
  expect([requestCount(), now().publicKey]).toEqual([3, publicKey]);
  controller.abort();
  await renewing;
});

test('a host without a system account credential renews until it gets one', async () => {
  const hostDirectory = join(directory, 'host');
  mkdirSync(hostDirectory);
  const member = { role: 'host', name: 'h1' } as const;
  const { replies, requestCount, clock, controller, first, jwtFor, renewing, publicKey, settle } =
    await setup('host/host.creds', member);
  const [jwt, system] = [await jwtFor(publicKey, first), await jwtFor(publicKey, first)];
  replies.push({ jwt, system });
  const path = join(hostDirectory, 'system.creds');
  await settle(() => existsSync(path));
  expect(readCreds(readFileSync(path, 'utf8'), path)).toMatchObject({ jwt: system, publicKey });
  expect(statSync(path).mode & 0o777).toBe(0o600);
  const before = requestCount();
  await clock.advance(LIFE_MS / 4);
  expect(requestCount()).toBe(before);
  controller.abort();
  await renewing;
});

test('does not renew a credential without an expiry', async () => {
  const seeds = newSeeds();
  const { publicKey, seed } = newUser();
  const creds = join(directory, 'c.creds');
  writeFileSync(
    creds,
    credsText(await userJwt(seeds, { name: 'n', publicKey, permissions: undefined }), seed),
  );
  const network = memoryNetwork({ clock: new ManualClock(), random: seededRandom(1) });
  const { signal } = new AbortController();
  const contextFile = join(directory, 'c.json');
  const shared = { contextFile, bus: network.bus('n'), clock: new ManualClock(), trace: silentTrace, signal };
  const member = { role: 'node', name: 'n' } as const;
  await keepCredentialRenewed({ ...shared, member, context: { cluster: 'dev', server: '', creds } });
  await keepCredentialRenewed({ ...shared, member, context: { cluster: 'dev', server: '' } });
  expect(readCreds(readFileSync(creds, 'utf8'), creds)).toMatchObject({ publicKey, expiresAt: undefined });
});

test('a token round-trips as one line, and invalid text is rejected without being quoted', () => {
  const token = { cluster: 'dev', servers: ['tls://a:1', 'tls://b:1'], ca: 'PEM', id: 'x', creds: 'secret' };
  const text = encodeJoinToken(token);
  expect(text).toMatch(/^troupe1\.[\w-]+$/);
  expect(parseJoinToken(` ${text}\n`)).toEqual(token);
  const half = text.slice(0, text.length / 2);
  for (const invalid of [
    '',
    'x',
    half,
    `troupe1.${'x'.repeat(20_000)}`,
    encodeJoinToken({ ...token, servers: [] }),
  ]) {
    expect(() => parseJoinToken(invalid)).toThrow(/^this is not a token: expected the single line/);
  }
});
