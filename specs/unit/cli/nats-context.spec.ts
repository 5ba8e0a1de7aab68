// How flags, contexts of the `nats` command and its environment variables select a server and credentials.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { chooseContext, contextPath, saveContext } from '../../../daemon/context.ts';
import { saveNatsContext } from '../../../daemon/nats-context.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { parseServerUrl } from '../../../messaging/nats/settings.ts';

const server = 'nats://127.0.0.1:1';
let env: { HOME: string; XDG_STATE_HOME: string };
let path: string;

beforeEach(() => {
  const home = mkdtempSync(join(tmpdir(), 'troupe-nats-context-'));
  env = { HOME: home, XDG_STATE_HOME: home };
  mkdirSync(join(home, '.config/nats/context'), { recursive: true });
  path = join(home, '.config/nats/context/prod.json');
});

afterEach(() => rmSync(env.HOME, { recursive: true }));

test('empty fields are unset, ~ is expanded, and flags override the context', async () => {
  writeFileSync(
    path,
    `\ufeff${JSON.stringify({ url: server, user: '', nsc: '', creds: '~/a', jetstream_domain: 'hub' })}`,
  );
  const base = { cluster: 'dev', server };
  expect(await chooseContext({ context: 'prod' }, env)).toEqual({
    ...base,
    creds: join(env.HOME, 'a'),
    jsDomain: 'hub',
  });
  expect(await chooseContext({ context: 'prod', nkey: 'b', jsApiPrefix: 'js' }, env)).toEqual({
    ...base,
    nkey: resolve('b'),
    jsApiPrefix: 'js',
  });
});

test('NATS_URL applies only if no local cluster is running', async () => {
  const withNats = { ...env, NATS_URL: server, NATS_CREDS: '/a' };
  expect(await chooseContext({}, withNats)).toEqual({ cluster: 'dev', server, creds: '/a' });
  const local = { cluster: 'dev', server: 'nats://127.0.0.1:2', creds: '/b' };
  await saveContext(contextPath('dev', env), local);
  expect(await chooseContext({}, withNats)).toEqual(local);
});

test.each([
  ['password: x', 'is not a JSON object'],
  ['{"url":1}', 'url must be a string'],
  ['{"socks_proxy":"x"}', 'socks_proxy is not supported'],
  ['{"jetstream_domain":"a.b"}', 'invalid JetStream domain'],
  ['{"jetstream_domain":"a","jetstream_api_prefix":"b"}', 'cannot be used together'],
  ['{"inbox_prefix":"troupe.inbox"}', 'invalid inbox prefix'],
  ['{"cert":"a"}', 'must be given together'],
  ['{"ca":"-----BEGIN"}', 'expected the path of the CA certificate'],
])('the context %s is rejected', async (text, message) => {
  writeFileSync(path, text);
  await expect(chooseContext({ context: 'prod' }, env)).rejects.toThrow(message);
});

test("Troupe updates its own context, but never the user's", async () => {
  for (const token of ['old', 'new']) await saveNatsContext('prod', { cluster: 'lab', server, token }, env);
  expect(await chooseContext({ context: 'prod' }, env)).toEqual({ cluster: 'lab', server, token: 'new' });
  writeFileSync(path, '{}');
  await expect(saveNatsContext('prod', { server }, env)).rejects.toThrow('already exists');
  expect(readFileSync(path, 'utf8')).toBe('{}');
  await expect(saveNatsContext('../prod', { server }, env)).rejects.toThrow('invalid NATS context name');
});

test('any percent-encoded login is recovered from a URL', () => {
  const random = seededRandom(1);
  const word = () => Array.from({ length: 6 }, () => 'a1:@/%+, é'[random.below(10)]).join('');
  for (let round = 0; round < 200; round += 1) {
    const login = { user: word(), pass: word() };
    const url = `tls://${encodeURIComponent(login.user)}:${encodeURIComponent(login.pass)}@[::1]:4222`;
    expect(parseServerUrl(url)).toEqual({ address: 'tls://[::1]:4222', login });
  }
});
