import { mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { bridgeName, writeCni } from '../../../../drivers/network/cni.ts';
import { acquireForwarding, releaseForwarding } from '../../../../drivers/network/forwarding.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp('/tmp/troupe-cni-');
});
afterEach(() => rm(directory, { recursive: true }));

test('a bridge name is a valid interface name and is unique per node', () => {
  const names = ['/var/lib/troupe/a', '/var/lib/troupe/b', '/var/lib/troupe/a/'].map(bridgeName);
  expect(names[0]).toMatch(/^troupe[0-9a-f]{9}$/);
  expect(names[1]).not.toBe(names[0]);
  expect(names[2]).toBe(names[0]);
});

test.each(['', 'much-too-long-name', 'Upper', 'a b', '1st', '../x'])(
  'rejects %j as a bridge name',
  async (bridge) => {
    await expect(writeCni({ directory, bridge, podCIDR: '10.1.2.0/24' })).rejects.toMatchObject({
      code: 'SETUP',
    });
    expect(await readdir(directory)).toEqual([]);
  },
);

describe('IP forwarding', () => {
  const paths = () => ({
    sysctlFile: path.join(directory, 'switch'),
    memory: path.join(directory, 'run', 'memory'),
  });
  const value = () => readFile(paths().sysctlFile, 'utf8');

  test('stays enabled for a Docker that started after the node', async () => {
    await writeFile(paths().sysctlFile, '0\n');
    await acquireForwarding('a', paths());
    await mkdir(path.join(directory, 'conf/docker0'), { recursive: true });
    await releaseForwarding('a', paths());
    expect(await value()).toBe('1\n');
  });

  test.each(['0\n', '1\n'])(
    'restores the original value %j only after the last node is removed',
    async (before) => {
      await writeFile(paths().sysctlFile, before);
      for (const user of ['a', 'b', 'a']) await acquireForwarding(user, paths());
      expect(await value()).toBe('1\n');
      await releaseForwarding('a', paths());
      await releaseForwarding('a', paths());
      expect(await value()).toBe('1\n');
      await releaseForwarding('b', paths());
      expect(await value()).toBe(before);
      await expect(stat(path.dirname(paths().memory))).rejects.toMatchObject({ code: 'ENOENT' });
      await releaseForwarding('b', paths());
      expect(await value()).toBe(before);
    },
  );
});
