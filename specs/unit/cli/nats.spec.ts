// `troupe nats create` validates its arguments before it creates anything, `renew` issues new certificates with the
// generated keys, and `troupe up` uses those keys.
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requestSigner } from '../../../daemon/join/signer.ts';
import { importClusterKeys, readKeyDirectory, saveKeyContext } from '../../../daemon/signing/keys.ts';
import { buildClusterPlan } from '../../../daemon/start.ts';
import { statePaths } from '../../../daemon/state/state-directory.ts';
import { hostPort } from '../../../messaging/nats-server/configuration.ts';
import { Rig } from './rig.ts';

const ADDRESSES = '10.0.0.1 fd00::2 10.0.0.3';

let rig: Rig;
let root: string;
beforeAll(async () => {
  rig = await Rig.start();
  root = mkdtempSync(join(tmpdir(), 'troupe-create-'));
});
afterAll(async () => {
  await rig.stop();
  rmSync(root, { recursive: true });
});

/** Writes placeholder keys that cannot sign, and returns the file's path. */
function writeSeeds(directory: string, account: string): string {
  mkdirSync(directory, { recursive: true });
  const file = join(directory, 'trust.json');
  writeFileSync(file, JSON.stringify({ operator: 'o', system: 's', account, signer: 'n' }));
  return file;
}

const create = (args: string, directory = join(root, 'none')) =>
  rig.run(`nats create ${args} --directory ${directory}`);

test.each([
  ['', 'the addresses of three machines are needed, not 0'],
  ['10.0.0.1 10.0.0.2', 'the addresses of three machines are needed, not 2'],
  [`${ADDRESSES} 10.0.0.4`, 'the addresses of three machines are needed, not 4'],
  ['10.0.0.1 10.0.0.2 10.0.0.1', '10.0.0.1 is given twice: each server needs a machine of its own'],
  [
    '10.0.0.1 127.0.0.2 10.0.0.3',
    'invalid address "127.0.0.2": use one at which other machines reach the server',
  ],
  ['a b c', 'invalid address "a": use one at which other machines reach the server'],
  [`${ADDRESSES} --port 0`, 'invalid --port "0": use a number between 1 and 65535'],
  [`${ADDRESSES} --port 6222`, '--port and --route-port must differ'],
  [
    `${ADDRESSES} --install-directory here`,
    'invalid --install-directory "here": use an absolute path without spaces',
  ],
])('rejects nats create %s', async (args, message) => {
  const { code, out, err } = await create(args);
  expect([code, out, err]).toEqual([1, '', `error: ${message}\nSee 'troupe nats --help' for usage.\n`]);
  expect(readdirSync(root)).toEqual([]);
});

test('never overwrites existing keys', async () => {
  const existing = join(root, 'made');
  const kept = writeSeeds(join(existing, 'keys'), 'a');
  const message = 'choose another --directory, or remove this one if no server uses the keys';
  expect(await create(ADDRESSES, existing)).toEqual({
    code: 1,
    out: '',
    err: `error: ${existing}/keys already contains cluster keys: ${message}\n`,
  });
  expect(readdirSync(existing)).toEqual(['keys']);
  expect(readFileSync(kept, 'utf8')).toContain('"account":"a"');
});

describe('renew', () => {
  const directory = () => join(root, 'renewed');
  const renew = (args = '') => rig.run(`nats renew ${args} --directory ${directory()}`);
  const read = (path: string) => readFileSync(join(directory(), path), 'utf8');
  const certificateOf = (host: string) => new X509Certificate(read(`${host}/server.crt`));

  beforeAll(async () => {
    expect((await create(ADDRESSES, directory())).code).toBe(0);
  });

  test('issues new certificates for the same addresses with the existing keys, and changes nothing else', async () => {
    const hosts = ADDRESSES.split(' ');
    const kept = ['keys/trust.json', 'keys/ca.key', ...hosts.map((host) => `${host}/nats-server.conf`)];
    const before = [kept.map(read), hosts.map((host) => certificateOf(host).fingerprint256)] as const;
    const { code, out, err } = await renew();
    expect([code, err]).toEqual([0, '']);
    expect(out.split('\n').slice(0, 2)).toEqual([
      "# Copy each server's new certificate and reload it without a restart:",
      `tar -C ${directory()}/10.0.0.1 -c server.crt server.key | ssh root@10.0.0.1 'mkdir -p -m 700 ` +
        '/var/lib/troupe-nats && tar -C /var/lib/troupe-nats -xo && ' +
        "nats-server --signal reload=/var/lib/troupe-nats/nats-server.pid'",
    ]);
    expect(kept.map(read)).toEqual(before[0]);
    const authority = new X509Certificate(read('keys/ca.crt'));
    for (const [index, host] of hosts.entries()) {
      const certificate = certificateOf(host);
      expect(certificate.fingerprint256).not.toBe(before[1][index]);
      expect([certificate.checkIP(host), certificate.verify(authority.publicKey)]).toEqual([host, true]);
      expect(certificate.checkPrivateKey(createPrivateKey(read(`${host}/server.key`)))).toBe(true);
      const modes = ['server.crt', 'server.key'].map(
        (file) => statSync(join(directory(), host, file)).mode & 0o777,
      );
      expect(modes).toEqual([0o600, 0o600]);
    }
  });

  test('a moved server keeps its name, gets a certificate for both addresses, and all routes are updated', async () => {
    expect((await renew('10.0.0.3 fd00::2 10.0.0.1')).err).toContain(
      '10.0.0.3 is in the wrong position: the order is 10.0.0.1 fd00::2 10.0.0.3',
    );
    const { code, out } = await renew('10.0.0.1 fd00::9 10.0.0.3');
    expect([code, out.split('\n')[0]]).toEqual([0, "# Copy each server's directory to its machine:"]);
    expect(certificateOf('fd00::9').subjectAltName).toBe(
      'IP Address:FD00:0:0:0:0:0:0:9, IP Address:FD00:0:0:0:0:0:0:2, IP Address:127.0.0.1, DNS:localhost',
    );
    const configuration = read('fd00::9/nats-server.conf');
    expect(configuration).toContain('server_name: "fd00::2"\nlisten: "[fd00::9]:4222"');
    expect(configuration).toContain('listen: "[fd00::9]:6222"');
    for (const host of ['10.0.0.1', 'fd00::9', '10.0.0.3']) {
      const routes = [...read(`${host}/nats-server.conf`).matchAll(/@(\S+)"/g)].map(([, place]) => place);
      expect(routes).toEqual(['10.0.0.1:6222', '[fd00::9]:6222', '10.0.0.3:6222']);
    }
    const { servers } = await readKeyDirectory(join(directory(), 'keys'));
    expect(servers.url).toBe('tls://10.0.0.1:4222,tls://[fd00::9]:4222,tls://10.0.0.3:4222');
    expect((await renew()).code).toBe(0);
  });

  test('writes no certificate if the CA key is missing', async () => {
    const before = read('10.0.0.1/server.crt');
    rmSync(join(directory(), 'keys/ca.key'));
    expect((await renew()).err).toMatch(/the certificate signing key \S+keys\/ca\.key is missing/);
    expect(read('10.0.0.1/server.crt')).toBe(before);
  });
});

test('a token request fails with an explanation when the servers support only passwords', async () => {
  const context = { cluster: 'dev', server: 'nats://a', user: 'u', pass: 'p' };
  const request = requestSigner({ bus: rig.network.bus('c'), clock: rig.clock, context }, 'token', {});
  await expect(request).rejects.toThrow(
    'support only passwords: use troupe nats create to set up servers with signed cred',
  );
});

test("up starts with the given keys, remembers them, and does not overwrite another cluster's keys", async () => {
  const directory = join(root, 'given');
  await expect(readKeyDirectory(directory)).rejects.toThrow(
    'does not contain keys generated by troupe nats create',
  );
  writeSeeds(directory, 'a');
  const servers = {
    url: `tls://${hostPort('fd00::2', 4222)},tls://${hostPort('10.0.0.1', 4222)}`,
    ca: 'PEM',
  };
  expect(servers.url).toBe('tls://[fd00::2]:4222,tls://10.0.0.1:4222');
  await saveKeyContext({ directory, cluster: 'own', servers });
  const keys = await readKeyDirectory(directory);
  expect(keys).toEqual({ directory, cluster: 'own', servers });
  const options = { directory: join(root, 'up'), cluster: 'own' };
  const plan = buildClusterPlan({ ...options, keys }, undefined);
  expect([plan.privateServer, plan.servers]).toEqual([false, servers]);
  expect(buildClusterPlan(options, plan)).toEqual(plan);
  expect(buildClusterPlan(options, undefined).privateServer).toBe(true);
  const place = statePaths(options.directory);
  writeSeeds(place.nats, 'b');
  await expect(importClusterKeys(keys, place)).rejects.toThrow(
    `${place.directory} has the keys of another cluster`,
  );
});
