// The real storage driver with restic: a directory, and rclone's SFTP and S3 servers on loopback. Also the copy that
// makes a snapshot one moment of its volume.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { LOCAL_PATH, type PausePods } from '../../actors/node/ports/storage.ts';
import { expiredOf } from '../../actors/volume/claim/snapshot-retention.ts';
import { createCopyFolder, removeWorkFolders, workOf } from '../../drivers/storage/real-locations.ts';
import { COPY_LIMITS, DirectoryCopy } from '../../drivers/storage/real-snapshots/copy.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { injectLimits } from '../support/limits.ts';
import { until } from '../support/real-cluster.ts';
import { PASSWORD, restic, shell, treeOf } from '../support/restic.ts';
import { provision, type Side, sides } from '../support/storage-sides.ts';

jest.setTimeout(180_000);
const RCLONE = condaProgram('rclone');
const root = mkdtempSync('/tmp/troupe-restic-');
const directory = join(root, 'served/bucket');
const servers: ChildProcess[] = [];
const { signal } = new AbortController();
const textOf = (name: string) => readFileSync(join(root, name), 'utf8');
let first: Side;
let second: Side;

beforeAll(async () => {
  first = await sides.real!();
  second = await sides.real!();
  await restic(directory, ['init']);
});

afterAll(async () => {
  for (const server of servers) if (server.kill('SIGKILL')) await once(server, 'exit');
  await first.close();
  await second.close();
  rmSync(root, { recursive: true });
});

async function serve(protocol: string, ...flags: string[]): Promise<number> {
  const port = await freePort('127.0.0.1');
  const server = spawn(RCLONE, ['serve', protocol, 'served', '--addr', `127.0.0.1:${port}`, ...flags], {
    cwd: root,
    env: { HOME: root },
  });
  servers.push(server);
  let log = '';
  server.stderr.on('data', (chunk) => (log += chunk));
  await until(`rclone serves ${protocol}`, () => log.includes(`:${port}`) || undefined);
  return port;
}

const BACKENDS = {
  directory: async () => ({
    repository: directory,
    secrets: PASSWORD,
    wrong: { RESTIC_PASSWORD: 'other' },
    cause: /wrong password/,
  }),
  async sftp() {
    shell(root, "for key in host user; do ssh-keygen -q -t ed25519 -N '' -f $key; done");
    const port = await serve('sftp', '--key', 'host', '--authorized-keys', 'user.pub');
    const hosts = (key: string) => ({ known_hosts: `[127.0.0.1]:${port} ${textOf(key)}` });
    const secrets = { ...PASSWORD, 'ssh-privatekey': textOf('user'), ...hosts('host.pub') };
    return {
      repository: `sftp://backup@127.0.0.1:${port}//bucket`,
      secrets,
      wrong: hosts('user.pub'),
      cause: /Host key verification failed/,
    };
  },
  async s3() {
    const subject = '-subj /CN=s3 -addext subjectAltName=IP:127.0.0.1';
    shell(
      root,
      `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes ${subject} -keyout tls.key -out tls.crt 2>&1`,
    );
    const port = await serve('s3', '--auth-key', 'access,s3-secret', '--cert', 'tls.crt', '--key', 'tls.key');
    const secrets = {
      ...PASSWORD,
      AWS_ACCESS_KEY_ID: 'access',
      AWS_SECRET_ACCESS_KEY: 's3-secret\n',
      'ca.crt': textOf('tls.crt'),
    };
    return {
      repository: `s3:https://127.0.0.1:${port}/bucket`,
      secrets,
      wrong: { AWS_SECRET_ACCESS_KEY: 'other' },
      cause: /signature/i,
    };
  },
};

function take(
  name: string,
  repository: string,
  secrets: Record<string, string>,
  pause?: PausePods,
): Promise<any> {
  const parameters = { repository, secret: 'default/restic' };
  return first.storage.snapshot(
    { name, driver: LOCAL_PATH, source: { volumeHandle: name }, parameters, secrets },
    pause,
  );
}

const storedFiles = () =>
  shell(directory, "find . -type f ! -name config ! -path './keys/*' ! -path './index/*'");
const workFolders = (volume: string) =>
  readdirSync(dirname(volume)).filter((name) => name.startsWith('.work'));

test.each(Object.entries(BACKENDS))(
  '%s: another node restores the moment of the pause, with owners, modes and links',
  async (name, start) => {
    const { repository, secrets, wrong, cause } = await start();
    const path = await provision(first, name);
    shell(
      path,
      `mkdir -m 2750 sub; echo old > sub/rows; ln sub/rows hard; ln -s /absent soft; mkfifo pipe; echo x > "$(printf 'a \\377')"`,
    );
    shell(path, 'chown -hR 70:71 .; chmod 4711 hard; chmod 700 .');
    const moments: string[][] = [];
    const pause: PausePods = async (_maxMs, work) => {
      shell(path, 'echo new > hard');
      moments.push(treeOf(path));
      await work(signal);
      shell(path, 'echo later > hard');
      return 7;
    };
    await expect(take(name, repository, { ...secrets, ...wrong }, pause)).rejects.toThrow(cause);
    const { handle } = await take(name, repository, secrets, pause);
    expect([treeOf(await provision(second, name, { from: { snapshotHandle: handle }, secrets }))]).toEqual(
      moments,
    );
    expect(await restic(directory, ['dump', 'latest', '/data/hard'])).toBe('new\n');
    await second.storage.unsnapshot({ name, driver: LOCAL_PATH, handle, secrets });
    expect([storedFiles(), workFolders(path)]).toEqual(['', []]);
  },
);

test('a missing repository is not created, and a failed pause or a full disk stores nothing', async () => {
  const path = await provision(first, 'failing');
  await expect(take('failing', join(root, 'absent'), PASSWORD)).rejects.toThrow(
    'a new repository needs "restic init"',
  );
  expect(existsSync(join(root, 'absent'))).toBe(false);
  await expect(
    take('failing', directory, PASSWORD, () => Promise.reject(new Error('too slow'))),
  ).rejects.toThrow('too slow');
  expect(workFolders(path)).toEqual([]);
  shell(root, `mount -t tmpfs -o size=8m tmpfs ${dirname(path)}`);
  try {
    writeFileSync(join(await provision(first, 'large'), 'file'), Buffer.alloc(5 * 2 ** 20, 1));
    await expect(take('large', directory, PASSWORD)).rejects.toThrow(
      'needs 5 MiB, but its disk can spare only 1 MiB',
    );
  } finally {
    shell(root, `umount ${dirname(path)}`);
  }
  expect(storedFiles()).toBe('');
});

test('a deletion removes the lock of a killed restic, no command line has the password, and damage restores nothing', async () => {
  const path = await provision(first, 'damaged');
  mkdirSync(join(root, 'bin'));
  const wrapper = `#!/bin/sh\necho "$@" >> ${root}/commands\nexec ${shell(root, 'command -v restic').trim()} "$@"\n`;
  writeFileSync(join(root, 'bin/restic'), wrapper, { mode: 0o755 });
  process.env.PATH = `${root}/bin:${process.env.PATH}`;
  mkdirSync(join(directory, 'locks'), { recursive: true });
  const { handle: empty } = await take('damaged', directory, PASSWORD);
  const holder = spawn('restic', ['--no-cache', '--repo', directory, 'backup', '--stdin'], {
    env: { PATH: process.env.PATH, ...PASSWORD },
  });
  servers.push(holder);
  await until('the lock', () => readdirSync(join(directory, 'locks')).find((name) => name.length === 64));
  holder.kill('SIGKILL');
  await first.storage.unsnapshot({ name: 'damaged', driver: LOCAL_PATH, handle: empty, secrets: PASSWORD });
  expect(textOf('commands')).toMatch(/forget.*unlock.*forget/s);

  shell(path, 'head -c 100000 /dev/urandom > file');
  const { handle } = await take('damaged', directory, PASSWORD);
  shell(
    directory,
    'dd if=/dev/zero of=$(find data -type f -size +50k) bs=1k seek=9 count=1 conv=notrunc status=none',
  );
  await expect(
    provision(second, 'damaged', { from: { snapshotHandle: handle }, secrets: PASSWORD }),
  ).rejects.toThrow('restic restore failed');
  const left = readdirSync(dirname(await provision(second, 'other')));
  expect(left.filter((name) => name.includes('damaged'))).toEqual([]);
  expect(textOf('commands')).not.toContain(PASSWORD.RESTIC_PASSWORD);
});

describe('a repository of its own', () => {
  async function open(volume: string, settings: object = {}) {
    const repository = join(root, volume);
    await restic(repository, ['init']);
    const path = await provision(first, volume);
    shell(path, 'head -c 3000000 /dev/urandom > rows; ln -s rows link');
    const base = { name: volume, driver: LOCAL_PATH, secrets: PASSWORD, source: { volumeHandle: volume } };
    const parameters = { repository, secret: 'default/restic', ...settings };
    return {
      repository,
      path,
      save: (name: string, verifies = false): Promise<any> =>
        first.storage.snapshot({ ...base, name, parameters, verifies }),
      remove: (handle: string) => first.storage.unsnapshot({ ...base, handle }),
      check: () => first.storage.checkRepository!({ ...base, repository, prunes: true }),
      restore: (snapshotHandle: string) =>
        provision(second, volume, { from: { snapshotHandle }, secrets: PASSWORD }),
    };
  }

  test('lost data fails every prune and the reading back, and the remedy repairs it', async () => {
    const { repository, path, save, remove, check, restore } = await open('lossy');
    const old = await save('old');
    const kept = await save('kept');
    shell(repository, 'find data -type f -size +100k -delete');
    for (let twice = 0; twice < 2; twice += 1)
      await expect(remove(old.handle)).rejects.toThrow(/^restic prune failed: .*missing/);
    expect(await check()).toMatch(/^pack \w+: does not exist; repository contains errors$/);
    await expect(save('new', true)).rejects.toThrow('cannot be read back');
    await restic(repository, ['rebuild-index']);
    expect((await save('new', true)).isVerified).toBe(true);
    expect(await check()).toBeUndefined();
    expect(treeOf(await restore(kept.handle))).toEqual(treeOf(path));
  }, 300_000);

  test('the copy goes to another disk and is removed there, and a read-only repository restores', async () => {
    const copyDirectory = join(root, 'scratch');
    const { repository, path, save, restore } = await open('elsewhere', { copyDirectory });
    await expect(save('one')).rejects.toThrow('cannot write to the copyDirectory');
    shell(
      root,
      `mkdir scratch; mount -t tmpfs -o size=4m tmpfs scratch; mount --bind ${repository} ${repository}`,
    );
    try {
      const { handle, copyPercent } = await save('one');
      expect(copyPercent).toBe(85);
      // As after a crash during a copy.
      mkdirSync(workOf(path));
      await createCopyFolder(workOf(path), copyDirectory);
      await removeWorkFolders(join(path, '../..'));
      expect(readdirSync(copyDirectory)).toEqual([]);
      shell(root, `mount -o remount,bind,ro ${repository}`);
      expect(treeOf(await restore(handle))).toEqual(treeOf(path));
    } finally {
      shell(root, `umount scratch ${repository}`);
    }
  });

  test("another machine's lock delays only the deletion", async () => {
    const { repository, save, remove } = await open('locked');
    const { handle } = await save('old');
    const holder = spawn('restic', ['--no-cache', '--repo', repository, 'backup', '--stdin'], {
      env: { PATH: process.env.PATH, ...PASSWORD },
    });
    servers.push(holder);
    await until('the lock', () => readdirSync(join(repository, 'locks')).find((name) => name.length === 64));
    const removal = remove(handle);
    const saved = await Promise.race([removal, save('new')]);
    holder.kill('SIGKILL');
    await removal;
    expect(readdirSync(join(repository, 'snapshots'))).toEqual([saved.handle.slice(-64)]);
  });

  test('a schedule expires what restic forget would', async () => {
    const { repository, path } = await open('retention');
    const times = [
      '2027-01-04 00',
      '2027-01-03 23',
      '2027-01-03 01',
      '2026-12-31 23',
      '2026-12-28 00',
      '2026-12-27 23',
      '2026-10-01 00',
    ].map((hour) => `${hour}:00:00`);
    for (const time of times)
      await restic(repository, ['backup', '--time', time, `${path}/link`], { TZ: 'UTC' });
    const flags = '--keep-last 1 --keep-daily 2 --keep-weekly 3 --keep-monthly 2'.split(' ');
    const [{ remove }] = JSON.parse(await restic(repository, ['forget', '--dry-run', '--json', ...flags]));
    const retention = { keep: 1, daily: 2, weekly: 3, monthly: 2 };
    expect(
      expiredOf(
        times.map((time) => Date.parse(`${time}Z`)),
        (ms) => ms,
        retention,
      ),
    ).toEqual(remove.map(({ time }: any) => Date.parse(time)));
  });
});

describe('the copy of a directory', () => {
  function openCopy() {
    injectLimits(COPY_LIMITS, { recentMs: 0 });
    const source = mkdtempSync(join(root, 'source-'));
    return { source, target: `${source}-copy`, copy: new DirectoryCopy(source, `${source}-copy`) };
  }

  test.each([1, 2, 3, 4, 5, 6, 7, 8])(
    'equals its source after random changes during and between the rounds: seed %i',
    async (seed) => {
      const { source, target, copy } = openCopy();
      const random = seededRandom(seed);
      const pick = (all: string[]) => all[Math.floor(random.next() * all.length)]!;
      const path = () => pick(['a', 'b', 'c', 'a/a', 'a/b', 'b/a', 'b/b', "'./-x y'"]);
      const change = (one = path()) => {
        // The size and mtime do not show this write.
        const write = `echo ${random.next().toFixed(4)} > ${one}; touch -d @1 ${one}`;
        const others = [
          `rm -r ${one}`,
          `mv -T ${one} ${path()}`,
          `ln ${one} ${path()}`,
          `ln -s c ${one}`,
          `chown -h ${seed} ${one}`,
        ];
        return pick([write, write, 'mkdir a b', ...others]);
      };
      const changes = () =>
        once(
          spawn('sh', ['-c', Array.from({ length: 15 }, () => change()).join('\n')], {
            cwd: source,
            stdio: 'ignore',
          }),
          'exit',
        );
      await changes();
      await Promise.all([copy.approach(signal), changes()]);
      await copy.approach(signal);
      await changes();
      await copy.finish(signal);
      expect(treeOf(target)).toEqual(treeOf(source));
    },
  );

  test('fails if a process writes during the last round', async () => {
    const { source, copy } = openCopy();
    const bin = mkdtempSync(join(root, 'bin-'));
    writeFileSync(join(bin, 'cp'), `#!/bin/sh\n/bin/cp "$@"\necho >> ${source}/file\n`, { mode: 0o755 });
    await copy.approach(signal);
    const path = process.env.PATH;
    process.env.PATH = `${bin}:${path}`;
    await expect(copy.finish(signal).finally(() => (process.env.PATH = path))).rejects.toThrow(
      'a process that was not paused',
    );
  });

  test('has a write through mmap to a page that was dirty, and copies no other file in the pause', async () => {
    const { source, target, copy } = openCopy();
    const program = `#include <fcntl.h>\n#include <sys/mman.h>\n#include <unistd.h>
      int main() { char c, *p = mmap(0, 1, PROT_WRITE, MAP_SHARED, open("mapped", O_RDWR), 0);
        while (read(0, &c, 1) > 0) { *p = c; write(1, &c, 1); } }`;
    writeFileSync(join(source, 'map.c'), program);
    shell(source, 'gcc -o map map.c; printf 0 > mapped');
    const writer = spawn('./map', { cwd: source });
    servers.push(writer);
    const store = (text: string) => writer.stdin.write(text) && once(writer.stdout, 'data');
    await store('1');
    await copy.approach(signal);
    const unchanged = shell(target, 'stat -c %z map.c');
    await store('2');
    await copy.finish(signal);
    expect(shell(target, 'cat mapped; stat -c %z map.c')).toBe(`2${unchanged}`);
  });
});
