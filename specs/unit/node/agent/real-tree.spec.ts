// Updates of a ConfigMap-style volume on a real directory, with the mount points that a container runtime creates.
import { mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { publishTree } from '../../../../drivers/volumes/real-tree.ts';

test('updates change the keys and keep the mount points', async () => {
  const root = await mkdtemp(join(tmpdir(), 'troupe-tree-'));
  const [directories, files] = [
    ['tls', 'deep/er', 'conf/tls'],
    ['file', 'conf/file'],
  ];
  const points = [...directories, ...files];
  const publish = (text: string, ...keys: string[]) =>
    publishTree(
      root,
      new Map(keys.map((key) => [key, { content: Buffer.from(text), mode: 0o644 }])),
      undefined,
      points,
    );
  const inodes = () => Promise.all(points.map(async (path) => (await stat(join(root, path))).ino));
  try {
    await publish('one', 'a', 'conf/a', 'conf/old');
    for (const path of directories) await mkdir(join(root, path), { recursive: true });
    for (const path of files) await writeFile(join(root, path), '');
    const before = await inodes();
    expect(await publish('one', 'a', 'conf/a', 'conf/old')).toBe(false);
    expect(await publish('two', 'a', 'conf/a')).toBe(true);
    for (const path of ['a', 'conf/a']) expect(await readFile(join(root, path), 'utf8')).toBe('two');
    expect((await readdir(join(root, 'conf'))).sort()).toEqual(['a', 'file', 'tls']);
    await publish('');
    expect(await readdir(root)).not.toContain('a');
    expect(await inodes()).toEqual(before);
  } finally {
    await rm(root, { recursive: true });
  }
});
