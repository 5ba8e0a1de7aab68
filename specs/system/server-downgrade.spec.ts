// A nats-server that is too old for a store is refused before it touches a file, however the store is opened.
import * as fs from 'node:fs';
import { join } from 'node:path';
import { openEmbeddedStore } from '../../daemon/embedded-store.ts';
import { openLocalStore } from '../../messaging/nats-server/local-store.ts';
import { silentTrace, systemClock } from '../../messaging/system/index.ts';
import { newerServer } from '../support/newer-server.ts';
import { troupe } from '../support/real-cluster.ts';

/** That of Debian 12. */
const oldServer = { NATS_SERVER: '/usr/sbin/nats-server' };
const REFUSAL = /nats-server 2\.\d\d has used .*\/usr\/sbin\/nats-server is 2\.9\.10.*set NATS_SERVER/;
const ports = { clock: systemClock(), trace: silentTrace };

jest.setTimeout(180_000);

let root: string;
beforeEach(() => {
  root = fs.mkdtempSync('/tmp/troupe-downgrade-');
});
afterEach(() => fs.rmSync(root, { recursive: true, force: true }));

const contentsOf = (folder: string) =>
  fs
    .readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => fs.statSync(join(folder, name)).isFile())
    .map((name) => [name, fs.readFileSync(join(folder, name), 'base64')]);

test('up, its supervisor, restore and doctor refuse, and the newer server still has the objects', async () => {
  const [directory, backup] = [join(root, 'state'), join(root, 'a.backup')];
  const run = async (env: Record<string, string>, line: string) => {
    const flag = /^(create|get)/.test(line)
      ? ['--context-file', join(directory, 'context.json')]
      : ['--directory', directory];
    const { stdout, stderr } = await troupe([...line.split(' '), ...flag], undefined, env);
    return stdout + stderr;
  };
  try {
    await run(newerServer, 'up --detach --runtime simulated');
    expect(await run(newerServer, 'doctor')).toMatch(/ok +backups +the objects, every 12 hours/);
    await run(newerServer, `backup ${backup}`);
    expect(await run(newerServer, 'create deployment kept --image=nginx')).toContain('created');
    await run(newerServer, 'stop');
    const nats = join(directory, 'nats');
    const before = contentsOf(nats);
    for (const line of [
      'up --detach --accept-data-loss',
      'up --supervise',
      `restore ${backup} --yes`,
      'doctor',
    ])
      expect([line, await run(oldServer, line)]).toEqual([line, expect.stringMatching(REFUSAL)]);
    expect(contentsOf(nats)).toEqual(before);

    // As 0.11 has left it.
    fs.rmSync(join(nats, 'jetstream/nats-server.version'));
    expect(await run(oldServer, 'up --detach')).toMatch(REFUSAL);
    expect(await run(newerServer, 'up --detach')).toContain('is up');
    expect(await run(newerServer, 'get deployments')).toContain('kept');
  } finally {
    await run(newerServer, 'down --yes');
  }
  expect(fs.existsSync(directory)).toBe(false);
});

test.each([
  ['an embedded store', () => openEmbeddedStore({ ...ports, directory: root, cluster: 'dev' })],
  ['a local store', () => openLocalStore({ ...ports, directory: root, environment: process.env })],
])('%s refuses', async (_name, open) => {
  const chosen = process.env.NATS_SERVER ?? '';
  try {
    process.env.NATS_SERVER = newerServer.NATS_SERVER;
    await (await open()).close();
    const before = contentsOf(root);
    process.env.NATS_SERVER = oldServer.NATS_SERVER;
    await expect(open().then((store) => store.close())).rejects.toThrow(REFUSAL);
    expect(contentsOf(root)).toEqual(before);
  } finally {
    process.env.NATS_SERVER = chosen;
  }
});
