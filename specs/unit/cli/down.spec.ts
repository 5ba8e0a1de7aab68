// Which files `stop` and `down` remove from a state directory, and which directories `up` and `join` reject.
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { run } from '../../../cli/run.ts';
import type { CliWorld } from '../../../cli/session.ts';
import { saveNatsContext } from '../../../daemon/nats-context.ts';
import { createStateDirectory } from '../../../daemon/state/state-directory.ts';
import { checkNamesAreFree } from '../../../daemon/state/state-files.ts';
import { recordClaim } from '../../../drivers/storage/real-locations.ts';
import { systemClock } from '../../../messaging/system/index.ts';

let directory: string;
beforeEach(() => {
  directory = fs.mkdtempSync('/tmp/troupe-down-');
});
afterEach(() => fs.rmSync(directory, { recursive: true, force: true }));

const VOLUME = 'node/persistent/local-path/pvc-1/file';
const TROUPE_FILES = [
  'host.log',
  'made-backups.json',
  'made-uploads.json.12.new',
  'last-backup.json',
  'last-upload.json',
  'up.log.1',
  'nats/nats-server.log.2026.01.02.03.04.05.6',
  'api.port.12.new',
  'nats/jetstream/a',
  'nats/host-a.creds',
  'node/agent/a',
];

function write(...names: string[]): void {
  for (const name of names) {
    fs.mkdirSync(dirname(join(directory, name)), { recursive: true });
    fs.writeFileSync(join(directory, name), name);
  }
}

function writePlan(more: object = { privateServer: true }): void {
  const plan = { cluster: 'dev', bridge: 'none', runtime: 'simulated', ...more };
  fs.writeFileSync(join(directory, 'up.json'), JSON.stringify(plan));
}

const files = () =>
  fs
    .readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => fs.statSync(join(directory, name)).isFile())
    .sort();

/** With `typed`, the command runs on a terminal and reads that input. Otherwise, a plain `down` gets `--yes`. */
async function troupe(line: string, typed?: string): Promise<string> {
  const printed: string[] = [];
  const isTty = typed !== undefined;
  const output = { isTty, write: (text: string) => printed.push(text) };
  const stdin = { isTty, read: () => (typed ? [Buffer.from(typed)] : []) };
  const io = {
    stdin,
    stdout: output,
    stderr: output,
    env: { HOME: directory },
    signal: new AbortController().signal,
  };
  const yes = !isTty && /^down( --volumes)?$/.test(line) ? ['--yes'] : [];
  const code = await run([...line.split(' '), ...yes, '--directory', directory], {
    io,
    clock: systemClock(),
  } as unknown as CliWorld);
  return `${printed.join('')}exit ${code}`;
}

test('down removes the whole directory of a cluster without persistent volumes', async () => {
  writePlan();
  write(...TROUPE_FILES);
  expect(await troupe('down')).toBe(
    `erased from ${directory}: the store with all objects, credentials, settings, logs\ncluster "dev" is down\nexit 0`,
  );
  expect(fs.existsSync(directory)).toBe(false);
  expect(await troupe('down')).toBe('cluster "dev" is not up\nexit 0');
});

test('down keeps persistent volumes unless --volumes is given', async () => {
  writePlan();
  write(...TROUPE_FILES, VOLUME);
  expect(await troupe('down')).toContain('kept 1 persistent volume in');
  expect(await troupe('down')).toContain('is not up');
  expect(files()).toEqual([VOLUME]);
  expect(await troupe('down --volumes')).toContain(`erased from ${directory}: 1 persistent volume\n`);
  expect(fs.existsSync(directory)).toBe(false);
});

test('down --volumes erases what lay beside kept volumes that are gone, and no other folder of that name', async () => {
  write('node/persistent/notes');
  await troupe('down --volumes');
  expect(files()).toEqual(['node/persistent/notes']);
  writePlan();
  write(VOLUME, 'node/persistent/snapshot-writer.json');
  await troupe('down');
  fs.rmSync(dirname(join(directory, VOLUME)), { recursive: true });
  await troupe('down --volumes');
  expect(fs.existsSync(directory)).toBe(false);
});

test("down keeps the user's files, even inside Troupe's directories", async () => {
  const userFiles = [
    '.git/HEAD',
    'app.log',
    'nats/my.creds',
    'node.creds',
    'node/agent/seccomp/a',
    'node/index.js',
  ];
  writePlan();
  write(...TROUPE_FILES, ...userFiles, VOLUME);
  expect(await troupe('down')).toContain('kept files that Troupe did not create: .git, app.log');
  write('up.log');
  await troupe('down --volumes');
  expect(files()).toEqual([...userFiles, 'up.log']);
});

test.each(['up --supervise', 'up --runtime simulated', 'node join --runtime simulated'])(
  '%s refuses a directory that down has not finished erasing, and another down finishes',
  async (line) => {
    writePlan();
    write(...TROUPE_FILES, 'nats/members.json', 'nats/trust.json', VOLUME);
    const { rm } = fs.promises;
    const failing = jest
      .spyOn(fs.promises, 'rm')
      .mockImplementation((path, options) =>
        String(path).endsWith('trust.json') ? Promise.reject(new Error('I/O error')) : rm(path, options),
      );
    expect(await troupe('down').finally(() => failing.mockRestore())).toContain('I/O error');
    const left = files();
    expect(left).not.toContain('nats/members.json');

    expect(await troupe(line)).toContain(`is partly erased: run "troupe down --directory ${directory}"`);
    expect(files()).toEqual(left);
    expect(await troupe('down')).toMatch(/^erased from .*is down\nexit 0$/s);
    expect(files()).toEqual([VOLUME]);
  },
);

test('down names the NATS contexts whose credentials it erased', async () => {
  writePlan();
  write('nats/admin.creds', 'nats/my.creds', '.config/nats/context/broken.json');
  const save = (name: string, creds: string) =>
    saveNatsContext(name, { cluster: 'dev', server: 'nats://a', creds }, { HOME: directory });
  const path = await save('own', join(directory, 'nats/admin.creds'));
  await save('kept', join(directory, 'nats/my.creds'));
  await save('other', `${directory}-2/nats/admin.creds`);
  expect(await troupe('down --keep-data')).not.toContain('NATS context');
  expect((await troupe('down')).match(/kept the NATS context [^,]+/g)).toEqual([
    `kept the NATS context ${path}`,
  ]);
  expect(fs.existsSync(path)).toBe(true);
});

test('down keeps a kubeconfig that was copied to a joined node', async () => {
  writePlan({ joined: { role: 'node', name: 'n2' } });
  write('kubeconfig', 'node.creds', 'context.json');
  await troupe('down');
  expect(files()).toEqual(['kubeconfig']);
});

test('down names the streams and volumes first, and without a terminal needs --yes', async () => {
  const streams = ['ORDERS', 'KV_carts', 'KV_troupe_dev'].map(
    (name) => `nats/jetstream/jetstream/A/streams/${name}/msgs/1.blk`,
  );
  writePlan();
  write(...streams, VOLUME, 'default-backups/a.backup', 'backups/b.backup');
  const before = files();
  const names = 'with their messages: "KV_carts", "ORDERS"\nPersistent volumes to erase: "pvc-1"\n';
  expect(await troupe('down --volumes --grace-period 0')).toMatch(
    new RegExp(`its default backups.*${names}error: this erases cluster "dev": pass --yes\n.*exit 1$`, 's'),
  );
  expect(await troupe('down --volumes', 'n\n')).toContain(
    `${names}Warning: this erases cluster "dev". Continue?`,
  );
  expect(files()).toEqual(before);
  expect(await troupe('down --volumes --yes')).toContain(`${names}erased from`);
  expect(files()).toEqual(['backups/b.backup']);
});

test('down --volumes names the claim of each volume', async () => {
  writePlan();
  write(VOLUME, 'node/persistent/loop/pvc-2');
  recordClaim(join(directory, 'node/persistent'), 'pvc-1', 'shop/data');
  await troupe('down');
  expect(await troupe('down --volumes')).toContain('volumes to erase: "pvc-2", "shop/data (pvc-1)"\n');
  expect(fs.existsSync(directory)).toBe(false);
});

test.each(['down', 'down --volumes'])(
  '%s names and erases a restored store that has never been started',
  async (line) => {
    write(
      'nats/trust.json',
      'nats/jetstream/jetstream/A/streams/ORDERS/msgs/1.blk',
      'replaced-stores/a.backup',
    );
    write(VOLUME);
    const before = files();
    expect(await troupe(`${line} --grace-period 0`)).toMatch(
      /the store with all objects, the stores that restores have replaced.*"ORDERS".*pass --yes.*exit 1$/s,
    );
    expect(files()).toEqual(before);
    expect(await troupe(`${line} --yes`)).toContain('is down');
    expect(fs.existsSync(directory) ? files() : []).toEqual(line === 'down' ? [VOLUME] : []);
  },
);

test.each([
  ['down', 'n\n', true, 1],
  ['down', '\n', true, 1],
  ['down', '', true, 1],
  ['down', 'Y\n', false, 0],
  ['down --yes', '', false, 0],
  ['down --keep-data', '', true, 0],
  ['stop', '', true, 0],
])('on a terminal, %s with the answer %j keeps the data: %s', async (line, typed, isKept, code) => {
  writePlan();
  write(...TROUPE_FILES);
  expect(await troupe(line, typed)).toContain(`exit ${code}`);
  expect(TROUPE_FILES.filter((name) => fs.existsSync(join(directory, name)))).toEqual(
    isKept ? TROUPE_FILES : [],
  );
});

test.each([
  ['up', 'kubeconfig'],
  ['up', 'nats'],
  ['up', 'nats/nats-server.conf'],
  ['up', 'node/volumes/a'],
  ['node join', 'context.json'],
])('%s rejects a directory with a %s that Troupe did not create', async (line, name) => {
  write(name);
  expect(await troupe(`${line} --runtime simulated`)).toContain('has files that Troupe would overwrite');
  await troupe('down --volumes');
  expect(files()).toEqual([name]);
});

test('the draft of a first plan, which a power cut can leave, is not taken for a file of the user', () => {
  write('up.json.12.new');
  expect(() => checkNamesAreFree(directory, {})).not.toThrow();
});

test('a directory with other files keeps its mode, and is rejected if it is world-writable', () => {
  write('index.html');
  fs.chmodSync(directory, 0o755);
  createStateDirectory(directory);
  expect(fs.statSync(directory).mode & 0o777).toBe(0o755);
  fs.chmodSync(directory, 0o777);
  expect(() => createStateDirectory(directory)).toThrow('every user can write to it');
});
