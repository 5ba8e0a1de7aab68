// Which cluster and namespace a command uses when there are kubeconfigs, and the flags that kubectl's users mistake.
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Command } from 'commander';
import { parse, stringify } from 'yaml';
import { COMMANDS } from '../../../cli/table.ts';
import { kubeconfigText, tokenKubeconfig } from '../../../daemon/gateway/kubeconfig.ts';
import { natsSeedOf } from '../../../daemon/user-context.ts';
import { newSeeds, userJwt, userKeysFromSeed } from '../../../messaging/nats/trust.ts';
import { Rig } from './rig.ts';

const TOKEN = 'troupe_0123456789ab_secret';
const [REMOTE, LOCAL] = ['tls://10.0.0.1:4222', 'nats://127.0.0.1:4222'];
const K3S = stringify({
  'current-context': 'k3s',
  contexts: [{ name: 'k3s', context: { cluster: 'k3s', user: 'k3s', namespace: 'other' } }],
  users: [{ name: 'k3s', user: { token: 'x' } }],
});

let rig: Rig;
let home: string;
let jwt: string;
beforeAll(async () => {
  rig = await Rig.start();
  await rig.run('create namespace shop');
  const { publicKey } = userKeysFromSeed(natsSeedOf(TOKEN), '');
  const permissions = { publish: [], subscribe: ['_INBOX_troupe-user_0123456789ab.>'] };
  jwt = await userJwt(newSeeds(), { name: 'alice', publicKey, permissions });
});
afterAll(() => rig.stop());
beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'troupe-user-'));
});
afterEach(() => rmSync(home, { recursive: true }));

function save(name: string, text: string | Buffer, mode = 0o644): string {
  const path = join(home, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text, { mode });
  return path;
}

const issued = (server = REMOTE, token = TOKEN) =>
  tokenKubeconfig(
    { name: 'troupe-dev', cluster: { server: 'https://10.0.0.1:6443' } },
    { username: 'alice', token, namespace: 'shop', nats: { cluster: 'dev', server, jwt } },
  );
const localCluster = () =>
  save('state/troupe/dev/context.json', JSON.stringify({ cluster: 'dev', server: LOCAL }), 0o600);
const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
/** As a host writes it, with a certificate authority of each name. */
const administrator = (...authorities: string[]) =>
  kubeconfigText('dev', 'https://127.0.0.1:6443', {
    authority: authorities
      .map((name) => `-----BEGIN CERTIFICATE-----\n${name}\n-----END CERTIFICATE-----\n`)
      .join(''),
    administrator: { certificate: '', key: privateKey.export({ type: 'pkcs8', format: 'pem' }) },
  } as unknown as Parameters<typeof kubeconfigText>[2]);

/** The server, login and namespace of a command, or its error. */
async function targetOf(flags = '', variables: Record<string, string> = {}): Promise<string> {
  const env = { TROUPE_SERVER: '', HOME: home, XDG_STATE_HOME: join(home, 'state'), ...variables };
  const before = rig.contexts.length;
  const { err } = await rig.run(`get secrets ${flags}`, { env });
  const context = rig.contexts[before];
  if (!context) return err;
  return `${context.server} ${context.signedUser ? 'alice' : 'other'} ${/in (\w+) namespace/.exec(err)?.[1]}`;
}

const AS_ALICE = `${REMOTE} alice shop`;
const AS_ADMINISTRATOR = `${LOCAL} other default`;

test('a flag, KUBECONFIG and ~/.kube/config each give the cluster, the login and the namespace', async () => {
  const path = save('alice.yaml', issued());
  expect(await targetOf(`--kubeconfig ${path}`)).toBe(AS_ALICE);
  expect(await targetOf(`--context-file ${path} -n default`)).toBe(`${REMOTE} alice default`);
  expect(await targetOf('', { KUBECONFIG: path, NATS_URL: LOCAL })).toBe(AS_ALICE);
  save('.kube/config', issued());
  expect(await targetOf()).toBe(AS_ALICE);
  expect(rig.contexts.at(-1)!.inboxPrefix).toBe('_INBOX_troupe-user_0123456789ab');
});

test('flags change the address and the login of a named kubeconfig, and variables do not', async () => {
  const flag = `--kubeconfig ${save('alice.yaml', issued())}`;
  expect(await targetOf(flag, { TROUPE_SERVER: LOCAL, TROUPE_CLUSTER: 'other' })).toBe(AS_ALICE);
  expect(await targetOf(`${flag} --server ${LOCAL}`)).toBe(`${LOCAL} alice shop`);
  expect(await targetOf(`${flag} --creds bob.creds`)).toBe(`${REMOTE} other shop`);
});

test.each(['context.json', 'up.json'])(
  'beside another cluster with %s, a command must choose',
  async (file) => {
    if (file === 'up.json') save('state/troupe/dev/up.json', '{}');
    else localCluster();
    const KUBECONFIG = save('.kube/config', issued());
    for (const env of [{ KUBECONFIG }, undefined])
      expect(await targetOf('', env)).toMatch(/two clusters.*10\.0\.0\.1.*--kubeconfig.*--cluster dev/s);
    expect(await targetOf(`--kubeconfig ${KUBECONFIG}`)).toBe(AS_ALICE);
  },
);

test('a flag or a variable of Troupe turns the kubeconfig off, with its namespace', async () => {
  const KUBECONFIG = save('alice.yaml', issued());
  expect(await targetOf('--cluster dev', { KUBECONFIG })).toContain('(troupe up)');
  const context = localCluster();
  for (const flags of ['--cluster dev', `--context-file ${context}`, `--server ${LOCAL}`])
    expect(await targetOf(flags, { KUBECONFIG })).toBe(AS_ADMINISTRATOR);
  for (const env of [{ TROUPE_CLUSTER: 'dev' }, { TROUPE_SERVER: LOCAL }] as Record<string, string>[])
    expect(await targetOf('', { KUBECONFIG, ...env })).toBe(AS_ADMINISTRATOR);
});

test("a kubeconfig of this machine's cluster replaces the administrator", async () => {
  localCluster();
  expect(await targetOf('', { KUBECONFIG: save('alice.yaml', issued(LOCAL)) })).toBe(`${LOCAL} alice shop`);
});

test('only the current context counts, and the first file that sets one decides', async () => {
  const [alice, k3s] = [save('a', issued()), save('k', K3S)];
  expect(await targetOf('', { KUBECONFIG: `${alice}:${k3s}:${home}/missing` })).toBe(AS_ALICE);
  expect(await targetOf('', { KUBECONFIG: `${k3s}:${alice}` })).toContain('has no NATS credential');
  expect(await targetOf(`--kubeconfig ${k3s}`)).toContain('has no NATS credential');
  localCluster();
  for (const KUBECONFIG of [k3s, `${k3s}:${alice}`, `${home}/missing:${save('empty', '')}:${k3s}`])
    expect(await targetOf('', { KUBECONFIG })).toBe(AS_ADMINISTRATOR);
  save('.kube/config', '{[');
  expect(await targetOf()).toBe(AS_ADMINISTRATOR);
});

test.each<[string, () => string, string]>([
  ['a missing file', () => join(home, 'alcie.yaml'), 'alcie.yaml does not exist'],
  ['only missing files', () => `${home}/a:${home}/b`, 'b does not exist'],
  ['an empty file', () => save('ci.yaml', ''), 'ci.yaml is empty'],
  ['the line feed of an unset secret', () => save('ci.yaml', '\n'), 'ci.yaml is empty'],
  ['a directory', () => home, 'cannot be read'],
  ['a secret that is still in base64', () => save('ci.yaml', btoa(issued())), 'no current context'],
  ['the secret in place of its path', () => issued(), 'does not exist'],
  ['the same in base64', () => btoa(issued()), 'does not exist'],
  ['a file without its user', () => save('ci.yaml', issued().split('users:')[0]!), 'no current context'],
  ['a file that is not YAML', () => save('ci.yaml', '{['), 'is not valid YAML'],
])('with %s in KUBECONFIG, a command does not act as the administrator', async (_name, value, reason) => {
  localCluster();
  const KUBECONFIG = value();
  const error = await targetOf('', { KUBECONFIG });
  expect(error).toContain(reason);
  for (const secret of [TOKEN, btoa(issued()).slice(200, 240)]) expect(error).not.toContain(secret);
  expect(await targetOf('--cluster dev', { KUBECONFIG })).toBe(AS_ADMINISTRATOR);
});

test('an empty --kubeconfig does not act as the administrator', async () => {
  localCluster();
  expect(await targetOf('--kubeconfig=')).toContain('--context-file is empty');
});

test("a user's kubeconfig of 0.11 does not act as the administrator", async () => {
  localCluster();
  const cluster = { name: 'troupe-dev', cluster: { server: 'https://127.0.0.1:6443' } };
  const KUBECONFIG = save('.kube/config', tokenKubeconfig(cluster, { username: 'alice', token: TOKEN }));
  for (const env of [{ KUBECONFIG }, undefined])
    expect(await targetOf('', env)).toMatch(/has no NATS credential.*--cluster dev/s);
});

test("KUBECONFIG can name the administrator's file before it exists, and then a copy of it", async () => {
  const KUBECONFIG = join(home, 'state/troupe/dev/kubeconfig');
  expect(await targetOf('', { KUBECONFIG })).toContain('(troupe up)');
  localCluster();
  expect(await targetOf('', { KUBECONFIG })).toBe(AS_ADMINISTRATOR);
  save('state/troupe/dev/kubeconfig', administrator('new', 'old'));
  for (const path of [KUBECONFIG, save('copy', administrator('old'))])
    expect(await targetOf('', { KUBECONFIG: path })).toBe(AS_ADMINISTRATOR);
});

test("another cluster's administrator in KUBECONFIG does not act on this machine's cluster", async () => {
  localCluster();
  save('state/troupe/dev/kubeconfig', administrator('dev'));
  const KUBECONFIG = save('prod.yaml', administrator('prod'));
  expect(await targetOf('', { KUBECONFIG })).toMatch(/two clusters.*prod\.yaml.*--cluster dev/s);
});

test("--kubeconfig takes the administrator's file in a state directory, with its namespace", async () => {
  localCluster();
  save('test/context.json', JSON.stringify({ cluster: 'dev', server: REMOTE }), 0o600);
  const text = administrator('test').replace('    context:\n', '$&      namespace: shop\n');
  expect(await targetOf(`--kubeconfig ${save('test/kubeconfig', text)}`)).toBe(`${REMOTE} other shop`);
  expect(await targetOf(`--kubeconfig ${save('test/prod.yaml', text)}`)).toContain('has no NATS credential');
  expect(await targetOf(`--kubeconfig ${save('test/kubeconfig', K3S)}`)).toContain('has no NATS credential');
});

test.each<[string, (text: string) => string | Buffer]>([
  ['CRLF and a byte order mark', (text) => `\ufeff${text.replaceAll('\n', '\r\n')}`],
  ['UTF-16', (text) => Buffer.from(`\ufeff${text}`, 'utf16le')],
  ['JSON', (text) => JSON.stringify(parse(text))],
])('a file with %s is the same', async (_name, convert) => {
  const path = save('alice.yaml', convert(issued()));
  expect([await targetOf(`--kubeconfig ${path}`), await targetOf('', { KUBECONFIG: path })]).toEqual([
    AS_ALICE,
    AS_ALICE,
  ]);
});

test('a damaged file is an error that has no secret, and no other cluster takes its place', async () => {
  localCluster();
  for (const [text, reason] of [
    [issued(LOCAL, `${TOKEN}2`), 'is damaged'],
    [issued(LOCAL).slice(0, -400), 'is damaged'],
    [issued(LOCAL).replace(TOKEN, `"${TOKEN}`), 'is not valid YAML'],
  ]) {
    const error = await targetOf('', { KUBECONFIG: save('alice.yaml', text!) });
    expect([error.includes(reason!), error.includes(TOKEN)]).toEqual([true, false]);
  }
});

test('the empty file of a failed "kubeconfig create" is named as such', async () => {
  expect(await targetOf(`--kubeconfig ${save('alice.yaml', '')}`)).toContain('alice.yaml is empty');
});

test('a command for administrators refuses a kubeconfig, and advice for kubectl names it', async () => {
  const path = save('alice.yaml', issued());
  for (const line of ['kubeconfig list', 'nats context', 'token list'])
    expect((await rig.run(`${line} --kubeconfig ${path}`)).err).toContain('is a kubeconfig');
  const { err } = await rig.run(`--kubeconfig ${path} auth whoami`, { env: { TROUPE_SERVER: '' } });
  expect(err).toContain(`kubectl --kubeconfig ${path} auth whoami`);
});

test.each([
  ['exec web --user root -- id', 'securityContext.runAsUser'],
  ['cp web:/a b --user root', 'it is the NATS username'],
  ['get pods --server https://10.0.0.1:6443', '--server takes a NATS URL'],
])('%s says what the flag means, and does not connect', async (line, message) => {
  const before = rig.contexts.length;
  expect((await rig.run(line)).err).toContain(message);
  expect(rig.contexts.length).toBe(before);
});

test('no command declares a flag that a global option would take from it', async () => {
  const help = (await rig.run('--help')).out;
  const globals = [...help.matchAll(/^ {2}(-[\w-]+)(?:, (--[\w-]+))?/gm)].flatMap((match) => match.slice(1));
  expect(globals).toEqual(expect.arrayContaining(['-n', '--user', '--context-file']));
  globals.push('--kubeconfig');
  const flagsOf = (command: Command): string[] => [
    ...command.options.flatMap(({ short, long }) => [short, long].filter((flag) => flag !== undefined)),
    ...command.commands.flatMap(flagsOf),
  ];
  for (const { name, load } of COMMANDS) {
    const command = new Command(name);
    (await load()).command.declare(command);
    expect([name, flagsOf(command).filter((flag) => globals.includes(flag))]).toEqual([name, []]);
  }
}, 60_000);

test('create namespace ignores the current namespace', async () => {
  expect((await rig.run('create ns team -n shop')).out).toBe('namespace/team created\n');
  expect((await rig.run('create namespace team')).err).toContain('already exists');
  const { out } = await rig.run('create namespace other -n shop --dry-run=client -o json');
  expect(JSON.parse(out)).toEqual({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'other' } });
});
