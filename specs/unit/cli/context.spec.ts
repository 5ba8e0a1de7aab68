import { chmod, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import {
  chooseContext,
  contextPath,
  defaultStateDirectory,
  loadContext,
  removeContext,
  saveContext,
} from '../../../daemon/context.ts';

let root: string;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'troupe-context-'));
});
afterEach(() => rm(root, { recursive: true }));

const dev = { cluster: 'dev', server: 'nats://127.0.0.1:4333', user: 'cli', pass: 'secret' };
const system = { user: 'sys', pass: 'other secret' };
const modeOf = async (path: string) => ((await stat(path)).mode & 0o777).toString(8);

test("the context file's path follows XDG_STATE_HOME", () => {
  expect(contextPath('dev', {})).toBe('/var/lib/troupe/dev/context.json');
  expect(contextPath('lab', { XDG_STATE_HOME: '/home/a/.local/state' })).toBe(
    '/home/a/.local/state/troupe/lab/context.json',
  );
});

test('the context file is written atomically with mode 600, and read back', async () => {
  const path = contextPath('dev', { XDG_STATE_HOME: root });
  await saveContext(path, { ...dev, pass: 'former' });
  await saveContext(path, { ...dev, system });
  expect((await loadContext(path))?.system).toEqual(system);
  await saveContext(path, dev);
  expect(await modeOf(path)).toBe('600');
  expect(await modeOf(dirname(path))).toBe('700');
  expect(await readdir(dirname(path))).toEqual(['context.json']);
  expect(JSON.parse(await readFile(path, 'utf8'))).toEqual(dev);
  expect(await loadContext(path)).toEqual(dev);
  await removeContext(path);
  expect(await loadContext(path)).toBeUndefined();
  await removeContext(path);
});

test('rejects a context file that others can read', async () => {
  const path = join(root, 'context.json');
  await saveContext(path, dev);
  await chmod(path, 0o644);
  await expect(loadContext(path)).rejects.toMatchObject({
    code: 'SETUP',
    message: `the context file ${path} can be read by others: chmod 600 ${path}`,
  });
});

test.each([0o700, 0o755])('rejects a directory with the mode %d as a context file', async (mode) => {
  await chmod(root, mode);
  await expect(loadContext(root)).rejects.toMatchObject({
    code: 'SETUP',
    message: expect.stringContaining('is a directory: name the context.json'),
  });
});

test.each([['not json: secret'], ['[]'], ['{"server": 1, "cluster": "dev"}'], ['{"server": "nats://x"}']])(
  'rejects a context file that contains %s without printing its content',
  async (text) => {
    const path = join(root, 'context.json');
    await writeFile(path, text, { mode: 0o600 });
    await expect(loadContext(path)).rejects.toMatchObject({
      code: 'SETUP',
      message: `the context file ${path} does not contain {server, cluster} and {creds, ca} or {user, pass}`,
    });
  },
);

describe('choosing the cluster for a command', () => {
  const save = (cluster: string) =>
    saveContext(contextPath(cluster, { XDG_STATE_HOME: root }), { ...dev, cluster });
  const env = (more: Record<string, string> = {}) => ({ XDG_STATE_HOME: root, ...more });

  test('defaults to the local cluster', async () => {
    await save('dev');
    expect(await chooseContext({}, env())).toEqual(dev);
  });
  test("takes the cluster's name from an option or the environment", async () => {
    await save('lab');
    expect(await chooseContext({ cluster: 'lab' }, env())).toEqual({ ...dev, cluster: 'lab' });
    expect(await chooseContext({}, env({ TROUPE_CLUSTER: 'lab' }))).toEqual({ ...dev, cluster: 'lab' });
  });
  test('works without a context file when a server is given', async () => {
    const remote = { cluster: 'dev', server: 'nats://far:4222' };
    expect(await chooseContext({ server: remote.server }, env())).toEqual(remote);
    expect(
      await chooseContext({ user: 'a' }, env({ TROUPE_SERVER: remote.server, TROUPE_PASSWORD: 'p' })),
    ).toEqual({
      ...remote,
      user: 'a',
      pass: 'p',
    });
  });
  test('does not send the password of one server to another', async () => {
    await save('dev');
    const chosen = await chooseContext({ server: 'nats://far:4222' }, env());
    expect(chosen.pass).toBeUndefined();
  });
  test('reports that the cluster is down when there is no context file', async () => {
    await expect(chooseContext({}, env())).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message:
        `The connection to the cluster "dev" failed: there is no ${root}/troupe/dev/context.json and ` +
        `no --server - ` +
        'is it up? (troupe up)',
    });
    await expect(chooseContext({ contextFile: '/no/where' }, env())).rejects.toMatchObject({
      message: 'stat /no/where: no such file or directory',
    });
  });
});

test('without root the state directory is in the home directory', () => {
  expect(defaultStateDirectory('a', { HOME: '/home/a' }, 1234)).toBe('/home/a/.local/state/troupe/a');
  expect(defaultStateDirectory('a', { HOME: '/root' }, 0)).toBe('/var/lib/troupe/a');
});
