// Runs docs/guides/https.md on real containers, with pebble as the certificate authority. Traefik's image trusts only
// that server, and the sites' address is the node's own.
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { connect } from 'node:tls';
import { promisify } from 'node:util';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { pushImage } from '../../lab/registry/image.ts';
import { buildNginx } from '../../lab/registry/images.ts';
import { packageCache } from '../../lab/registry/mirror.ts';
import type { Kinds } from '../../schemas/kind-types.ts';
import { type Pebble, startPebble } from '../support/pebble.ts';
import { MAIN, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';
import { step } from '../support/steps.ts';
import { pushTraefikTo } from '../support/traefik.ts';

jest.setTimeout(240_000);

const HOST = 'shop.example.com';
/** Traefik finds such a certificate due for renewal at each of its checks. */
const VALID_SECONDS = 900;
const GUIDE = readFileSync('docs/guides/https.md', 'utf8');
const blocks = [...GUIDE.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, text]) => text!);

let cluster: RealCluster;
let pebble: Pebble;
let home: string;
let address: string;
let first: { serial: string; account: unknown };

beforeAll(async () => {
  home = mkdtempSync('/tmp/troupe-acme-');
  cluster = await startRealCluster({ runtime: 'containerd' });
  const { status } = (await cluster.client.get('nodes', 'n1')) as Kinds['nodes'];
  address = status!.addresses!.find(({ type }) => type === 'InternalIP')!.address;
  pebble = await startPebble(home, address, VALID_SECONDS);
  await pushTraefikTo(cluster.mirror!, pebble.certificate);
  const nginx = await buildNginx(home, { cache: packageCache() });
  await pushImage(cluster.mirror!, 'library/nginx', 'latest', nginx);
  mkdirSync(join(home, 'bin'));
  const context = statePaths(cluster.directory).context;
  const command = `#!/bin/sh\nexec ${process.execPath} ${MAIN} --context-file ${context} "$@"\n`;
  writeFileSync(join(home, 'bin/troupe'), command, { mode: 0o755 });
  writeFileSync(join(home, '.curlrc'), `resolve = ${HOST}:443:${address}\ncacert = ${pebble.root}\n`);
});

afterAll(async () => {
  await pebble?.stop();
  rmSync(home, { recursive: true, force: true });
  expect(await cluster?.remove()).toEqual([]);
});

async function shell(script: string): Promise<string> {
  const env = { PATH: `${home}/bin:/usr/bin:/bin`, CURL_HOME: home, EXAMPLES: resolve('examples') };
  return (await promisify(execFile)('sh', ['-ec', script], { cwd: home, env })).stdout;
}

/** Runs the block of the guide that has this text. */
function run(text: string, site = 'shop'): Promise<string> {
  const script = blocks
    .find((block) => block.includes(text))!
    .replaceAll('shop', site)
    .replace(/server=\S+/, `server=${pebble.url}`)
    .replace(/"203\.0\.113\..*"\]/, `"${address}"]`);
  expect(script).not.toMatch(/letsencrypt|203\.0\.113/);
  return shell(script);
}

const traefikLog = () => shell('troupe logs deployment/traefik -n traefik');
const countInPebble = (text: string) => pebble.log().split(text).length - 1;

async function withLogs<T>(work: Promise<T>): Promise<T> {
  return work.catch(async (error) => {
    throw new Error(`${error.message}\n${await traefikLog().catch(String)}\n${pebble.log()}`);
  });
}

/** The serial number of the site's certificate, if that is valid under pebble's root. */
function servedSerial(): Promise<string | undefined> {
  return new Promise((done) => {
    const socket = connect({ host: address, port: 443, servername: HOST, ca: readFileSync(pebble.root) });
    socket.setTimeout(2_000, () => socket.destroy());
    socket.on('error', () => {}).on('close', () => done(undefined));
    socket.on('secureConnect', () => {
      done(socket.getPeerCertificate().serialNumber);
      socket.end();
    });
  });
}

function untilSerial(other?: string): Promise<string> {
  const poll = async () => {
    const serial = await servedSerial();
    return serial === other ? undefined : serial;
  };
  return withLogs(until('the site has a new, valid certificate', poll, 100_000));
}

async function storedAccount(): Promise<unknown> {
  const { spec } = (await cluster.client.get(
    'persistentvolumeclaims',
    'traefik/acme',
  )) as Kinds['persistentvolumeclaims'];
  const volume = (await cluster.client.get(
    'persistentvolumes',
    spec!.volumeName!,
  )) as Kinds['persistentvolumes'];
  const { Account } = JSON.parse(readFileSync(join(volume.spec!.local!.path, 'acme.json'), 'utf8')).acme;
  return { key: Account.PrivateKey, uri: Account.Registration.uri };
}

const ROLLOUT = 'troupe rollout status deployment/traefik -n traefik';
const replacePod = () => shell(`troupe rollout restart deployment/traefik -n traefik; ${ROLLOUT}`);
const traefikPods = async () => (await cluster.client.resource('pods').list({ namespace: 'traefik' })).items;

step('a site gets a certificate through an HTTP challenge', async () => {
  for (const text of ['traefik.yaml', 'externalIPs', 'openssl', 'kind: Ingress']) await run(text);
  for (const text of ['openssl', 'kind: Ingress']) await run(text, 'blog');
  await run('traefik-acme.yaml');
  expect(await withLogs(run('"tls":null'))).toContain('Welcome to nginx');
  expect(pebble.log()).toContain(`validate w/ HTTP: http://${HOST}:80/.well-known/acme-challenge/`);
  expect(countInPebble('Issued certificate')).toBe(1);
  first = { serial: await untilSerial(), account: await storedAccount() };
  expect(first.account).toEqual({ key: expect.any(String), uri: expect.stringContaining(address) });
});

step('a new pod serves the same certificate, also when it cannot be renewed', async () => {
  await pebble.setResolves(HOST, false);
  await replacePod();
  const hasFailed = async () => /Error renewing/.test(await traefikLog()) || undefined;
  await withLogs(until('the renewal has failed', hasFailed, 60_000));
  expect(await servedSerial()).toBe(first.serial);
  expect(countInPebble('Issued certificate')).toBe(1);
});

step('a new pod renews a certificate that is due, with the same account', async () => {
  await pebble.setResolves(HOST, true);
  await replacePod();
  await untilSerial(first.serial);
  expect(countInPebble('Issued certificate')).toBe(2);
  expect(await storedAccount()).toEqual(first.account);
  expect(countInPebble('accounts in memory')).toBe(1);
});

step('a running pod renews it', async () => {
  const before = await untilSerial();
  // With this, Traefik checks every minute instead of every day.
  const value = '--certificatesresolvers.acme.acme.certificatesduration=1';
  const patch = JSON.stringify([{ op: 'add', path: '/spec/template/spec/containers/0/args/-', value }]);
  await shell(`troupe patch deployment traefik -n traefik --type json -p '${patch}'; ${ROLLOUT}`);
  const atStart = await untilSerial(before);
  const [pod] = await traefikPods();
  await untilSerial(atStart);
  expect(await traefikPods()).toMatchObject([
    { metadata: { uid: pod!.metadata.uid }, status: { containerStatuses: [{ restartCount: 0 }] } },
  ]);
  expect(await shell(`curl -fsS https://${HOST}/`)).toContain('Welcome to nginx');
});

step('a site that has a Secret keeps its certificate', async () => {
  const site = 'blog.example.com';
  expect(
    await shell(`curl -fsS --cacert blog.crt --resolve ${site}:443:${address} https://${site}/`),
  ).toContain('Welcome to nginx');
  expect(pebble.log()).not.toContain(site);
});

test('the keys are deleted with the namespace', async () => {
  await shell('troupe delete namespace traefik');
  const volumes = async () => (await cluster.client.resource('persistentvolumes').list()).items;
  await until('the volume is deleted', async () => (await volumes()).length === 0 || undefined, 60_000);
});
