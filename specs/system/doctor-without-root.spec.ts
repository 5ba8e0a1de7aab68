// A user without root and without nats-server. The real apt reads a local repository, and has no package lists yet.
// The makers' releases cannot be reached.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findServer } from '../../messaging/nats-server/binary.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { kubectl } from '../support/kubectl.ts';

const PREPARE = String.raw`
  mkdir -p package/DEBIAN package/usr/sbin repository empty checkout nodejs bin home/node_modules
  cp "$1" package/usr/sbin/nats-server
  cp "$(command -v "$2")" bin
  ln -s ../nodejs/bin/node bin
  printf 'Package: nats-server\nVersion: 1\nArchitecture: all\nMaintainer: spec\nDescription: spec\n' > control
  cp control package/DEBIAN
  dpkg-deb -Znone --build package repository/a.deb
  printf 'Filename: a.deb\nSize: %s\nSHA256: %.64s\n' $(wc -c < repository/a.deb) "$(sha256sum repository/a.deb)" |
    cat control - > repository/Packages
  echo "deb [trusted=yes] copy:$PWD/repository ./" > sources.list
  printf 'Dir::Etc "%s"; Dir::State "%s/empty"; Dir::State::Status "/dev/null";\n' "$PWD" "$PWD" > apt.conf
  printf '#!/bin/sh\nexec node %s/checkout/dist/bin/main.js "$@"\n' "$PWD" > bin/troupe
  ln -s ../../checkout home/node_modules/troupe
  chmod 755 . bin/troupe
  chown 65534 home`;
/** The mounts exist only in the command's own namespace. Some builds of Node.js need the libraries beside them. */
const AS_USER = `
  mount --bind . "$1/checkout"
  mount --bind "$(dirname "$3")/.." "$1/nodejs"
  for file in /usr/bin/nats-server /usr/sbin/nats-server /usr/local/*bin/nats-server; do
    if [ -f $file ]; then mount --bind /dev/null $file; fi
  done
  cd "$1/home"
  exec setpriv --reuid 65534 --regid 65534 --clear-groups \
    env -i HOME="$1/home" PATH="$1/bin:/usr/bin:/bin" APT_CONFIG="$1/apt.conf" \\
    TROUPE_NATS_RELEASES="\${TROUPE_NATS_RELEASES:?}" sh -ec "$2"`;

let root: string;
const attempt = (script: string) =>
  runProgram('unshare', ['--mount', 'sh', '-ec', AS_USER, 'sh', root, script, process.execPath], '', 240_000);
async function shell(script: string): Promise<string> {
  const { exitCode, stdout, stderr } = await attempt(script);
  if (exitCode !== 0) throw new Error(`"${script}" exited with ${exitCode}: ${stdout}${stderr}`);
  return stdout;
}
const cached = () => readdirSync(join(root, 'home/.cache/troupe'));

beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), 'troupe-user-'));
  execFileSync('sh', ['-ec', PREPARE, 'sh', findServer(process.env), kubectl], {
    cwd: root,
  });
});
afterAll(async () => {
  await attempt('troupe down --yes');
  rmSync(root, { recursive: true, force: true });
}, 120_000);

test('doctor misses only root and nats-server', async () => {
  const { exitCode, stdout } = await attempt('troupe doctor');
  expect([exitCode, stdout.match(/^MISSING.*/gm)]).toEqual([
    1,
    [
      expect.stringMatching(/root .*--runtime simulated/),
      expect.stringMatching(/nats-server .*"troupe doctor --fix"/),
    ],
  ]);
}, 60_000);

test.each([
  [
    'a package with a wrong checksum',
    'repository/Packages',
    's/SHA256: ......../SHA256: 00000000/',
    /Hash Sum mismatch/,
  ],
  ['sources without the package', 'repository/Packages', 's/nats-server/other/', /Unable to locate package/],
  ['a source that cannot be read', 'sources.list', 's/repository/none/', /Failed to fetch/],
])(
  '--fix reports %s, and keeps no file',
  async (_, file, edit, reason) => {
    execFileSync('sed', ['-i.good', edit, file], { cwd: root });
    const { exitCode, stderr } = await attempt('troupe doctor --fix --yes');
    execFileSync('mv', [`${file}.good`, file], { cwd: root });
    expect([exitCode, stderr, cached()]).toEqual([1, expect.stringMatching(reason), []]);
  },
  60_000,
);

test('--fix replaces a broken program in the cache, once, and root does not use it', async () => {
  const fixed = await shell('install -D /dev/null .cache/troupe/nats-server; troupe doctor --fix --yes');
  expect(fixed).toContain(`at ${root}/home/.cache/troupe/nats-server`);
  expect(cached()).toEqual(['nats-server']);
  expect(await shell('troupe doctor --fix --yes 2>&1')).not.toContain('apt-get');
  expect(() => findServer({ HOME: join(root, 'home') }, [])).toThrow('is not on this machine');
}, 60_000);

test('a plain doctor still fails, as a plain up does', async () => {
  const { exitCode, stdout } = await attempt('troupe doctor -o json');
  expect([exitCode, JSON.parse(stdout).ok, (await attempt('troupe up --detach')).exitCode]).toEqual([
    1,
    false,
    1,
  ]);
}, 60_000);

test('the library finds it', async () => {
  const program = `import { defineHandlers, serve } from "troupe/actors";
    const Page = defineHandlers({ kind: "Page", state: { n: 0 }, mutations: { visit: ({ state }) => ++state.n } });
    const app = await serve({ directory: "store", kinds: [Page] });
    await app.close();`;
  await shell(`node --input-type=module -e '${program}'`);
  expect(await shell('cat store/troupe-store/nats-server.log')).toContain('Server is ready');
}, 60_000);

test('the cluster of the guide runs, and kubectl accepts the commands that troupe prints', async () => {
  const guide = readFileSync('docs/guides/getting-started.md', 'utf8');
  await shell(/```sh\n(troupe up .*?)```/s.exec(guide)![1]!);
  for (const [line, output] of [
    ['create serviceaccount shop', 'serviceaccount/shop created\n'],
    ['--cluster dev run web --image=nginx -- sh -c "echo \'a b\'"', 'pod/web created\n'],
    ['wait --for=condition=Ready pod/web --timeout=2m', 'pod/web condition met\n'],
    ["get pod web -o 'jsonpath={.spec.containers[0].args[2]}'", "echo 'a b'"],
  ]) {
    const { stderr } = await attempt(`troupe ${line}`);
    expect(await shell(/^\t(kubectl .*)/m.exec(stderr)![1]!)).toBe(output);
  }
}, 240_000);
