// The download of nats-server from a mock of its makers' releases, and which program is then used.
import { execFile, execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { installMissingPackages } from '../../cli/doctor/fix.ts';
import type { Io } from '../../cli/io.ts';
import type { ComputerProbe } from '../../daemon/checks/check.ts';
import { findServer } from '../../messaging/nats-server/binary.ts';

const DEBIAN_SERVER = '/usr/sbin/nats-server';
const NAME = `nats-server-v2.99.1-linux-${process.arch.replace('x64', 'amd64')}`;
const DIGESTS = '/latest/download/SHA256SUMS';
const ARCHIVE = `/download/v2.99.1/${NAME}.tar.gz`;

let home: string;
let mock: Server;
/** By path. A request for `null` is never answered. */
let files: Record<string, Buffer | string | null>;
let requests: string[];
let env: Record<string, string>;

function writeProgram(path: string, version: string): void {
  fs.mkdirSync(join(path, '..'), { recursive: true });
  fs.writeFileSync(path, `#!/bin/sh\necho nats-server: v${version}\n`, { mode: 0o755 });
}

function publish(version: string): void {
  writeProgram(join(home, NAME, 'nats-server'), version);
  const archive = execFileSync('tar', ['-cz', NAME], { cwd: home });
  const digest = createHash('sha256').update(archive).digest('hex');
  files = {
    [DIGESTS]: `${'0'.repeat(64)}  ${NAME}.zip\n${digest}  ${NAME}.tar.gz\n`,
    [ARCHIVE]: archive,
  };
}

beforeEach(async () => {
  home = fs.mkdtempSync(join(tmpdir(), 'troupe-release-'));
  requests = [];
  publish('2.99.1');
  // The makers' server redirects each download.
  mock = createServer(({ url = '' }, response) => {
    if (!url.startsWith('/asset/')) return void response.writeHead(302, { location: `/asset${url}` }).end();
    requests.push(url.slice('/asset'.length));
    const body = files[requests.at(-1)!];
    if (body !== null) response.writeHead(body ? 200 : 404).end(body);
  });
  await once(mock.listen(0, '127.0.0.1'), 'listening');
  const TROUPE_NATS_RELEASES = `http://127.0.0.1:${(mock.address() as AddressInfo).port}`;
  env = { HOME: home, PATH: '/usr/sbin:/usr/bin', TROUPE_NATS_RELEASES };
});

afterEach(() => {
  mock.close().closeAllConnections();
  fs.rmSync(home, { recursive: true });
});

const cached = () => join(home, '.cache/troupe/nats-server');

/** Runs `doctor --fix` as for a user without root, and resolves to its output. */
async function fix(): Promise<string> {
  let output = '';
  const stderr = { write: (text: string) => (output += text) };
  const io = { env, stderr, signal: new AbortController().signal } as unknown as Io;
  expect(await installMissingPackages({ probe: {} as ComputerProbe, io, uid: 1000, yes: true })).toBe(true);
  return output;
}

test("the release is downloaded once, and is preferred to the distribution's", async () => {
  expect(findServer(env)).toBe(DEBIAN_SERVER);
  expect(await fix()).toContain(`saved nats-server 2.99.1 as ${cached()}`);
  expect([findServer(env), fs.readdirSync(join(cached(), '..'))]).toEqual([cached(), ['nats-server']]);
  await fix();
  expect(requests).toEqual([DIGESTS, ARCHIVE]);
});

test.each<[string, () => unknown, string]>([
  ['a wrong digest', () => Object.assign(files, { [ARCHIVE]: 'other' }), 'does not have the digest'],
  [
    'no archive for this platform',
    () => Object.assign(files, { [DIGESTS]: '<html>' }),
    'lists no nats-server',
  ],
  ['a missing archive', () => delete files[ARCHIVE], 'answered with 404'],
  ['endless digests', () => Object.assign(files, { [DIGESTS]: 'x'.repeat(2 ** 21) }), 'has more than'],
  ['an old release', () => publish('2.10.29'), 'the latest release is 2.10.29'],
  [
    'a server that does not answer',
    () => Object.assign(files, { [DIGESTS]: null }),
    'did not arrive within 5 s',
  ],
  ['a closed port', () => mock.close(), 'ECONNREFUSED'],
])(
  "with %s, the distribution's program stays in use",
  async (_, damage, reason) => {
    damage();
    expect(await fix()).toContain(reason);
    expect([findServer(env), fs.existsSync(cached())]).toEqual([DEBIAN_SERVER, false]);
  },
  30_000,
);

test("an older or broken download does not hide the distribution's program", () => {
  for (const version of ['2.9.1', 'none']) {
    writeProgram(cached(), version);
    expect(findServer(env)).toBe(DEBIAN_SERVER);
  }
});

test.each(['PATH', 'NATS_SERVER'])('a program that the user has chosen with %s is kept', async (name) => {
  const own = join(home, 'bin/nats-server');
  writeProgram(own, '2.10.0');
  writeProgram(cached(), '2.99.1');
  env[name] = name === 'PATH' ? `${home}/bin:${env.PATH}` : own;
  await fix();
  expect([findServer(env), requests]).toEqual([own, []]);
});

test('root gets it in /usr/local/bin, where every user finds it', async () => {
  const script = `exec 3<"$0"; mount -t tmpfs none /usr/local/bin; umask 077
    /proc/self/fd/3 dist/bin/main.js doctor --fix --yes --directory "$HOME/none" 2>&1 | grep nats-server
    stat -c '%a %n' /usr/local/bin/*; ls -A /usr/local/bin`;
  // This machine's apt-get must never run.
  writeProgram(join(home, 'bin/apt-get'), 'none');
  writeProgram(join(home, 'bin/systemctl'), 'none');
  const options = { env: { ...env, PATH: `${home}/bin:${env.PATH}` } };
  const { stdout } = await promisify(execFile)(
    'unshare',
    ['--mount', 'sh', '-ec', script, process.execPath],
    options,
  );
  expect(stdout).toMatch(/^ok +nats-server +2\.99\.1 at \/usr\/local\/bin\/nats-server$/m);
  expect(stdout).toMatch(/\n755 \/usr\/local\/bin\/nats-server\nnats-server\n$/);
}, 120_000);
