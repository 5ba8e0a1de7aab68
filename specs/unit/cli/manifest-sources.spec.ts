import { mkdir, mkdtemp, rm, symlink, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { files, sources } from '../../../cli/world.ts';
import { readPolicyFile } from '../../../daemon/audit/options.ts';
import { readStepFile } from '../../../daemon/manifest-files.ts';
import { readSettingFile } from '../../../messaging/nats/settings.ts';

let root: string;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'troupe-files-'));
  await mkdir(join(root, 'below'));
  await writeFile(join(root, 'b.yml'), 'b');
  await writeFile(join(root, 'a.yaml'), 'a');
  await writeFile(join(root, 'notes.txt'), 'no');
  await writeFile(join(root, 'below', 'c.json'), 'c');
});
afterEach(() => rm(root, { recursive: true }));

const namesOf = async (path: string, recursive = false) =>
  (await sources(path, recursive)).map(({ name, text }) => `${name.slice(root.length + 1)}=${text}`);

test('reads a named file regardless of its extension', async () => {
  expect(await namesOf(join(root, 'notes.txt'))).toEqual(['notes.txt=no']);
});

test("reads a directory's manifests in order, and its subdirectories only when recursive", async () => {
  expect(await namesOf(root)).toEqual(['a.yaml=a', 'b.yml=b']);
  expect(await namesOf(root, true)).toEqual(['a.yaml=a', 'b.yml=b', 'below/c.json=c']);
});

test('does not follow a symlink loop', async () => {
  await symlink(root, join(root, 'below', 'up'));
  expect(await namesOf(root, true)).toEqual(['a.yaml=a', 'b.yml=b', 'below/c.json=c']);
});

test('the error for a missing file or an empty directory names the path', async () => {
  const path = join(root, 'none.yaml');
  await expect(sources(path, false)).rejects.toThrow(`the path "${path}" does not exist`);
  await mkdir(join(root, 'empty'));
  await expect(sources(join(root, 'empty'), true)).rejects.toThrow(
    `error reading [${join(root, 'empty')}]: recognized file extensions are [.json .yaml .yml]`,
  );
});

test('rejects an oversized file', async () => {
  const path = join(root, 'huge.yaml');
  await writeFile(path, '');
  await truncate(path, 9 * 1024 * 1024);
  await expect(sources(path, false)).rejects.toMatchObject({
    code: 'TOO_LARGE',
    message: `error parsing ${path}: the file has more than 8 MiB`,
  });
});

test.each([
  ['a manifest', (path: string) => sources(path, false), 8],
  ['a value', files, 1],
  ['the file of a step', readStepFile, 8],
  ['an audit policy', readPolicyFile, 8],
  ['credentials', (path: string) => readSettingFile(path, 'credentials'), 4],
])('%s without an end is refused at its limit', async (_, read, mebibytes) => {
  await expect(async () => read('/dev/zero')).rejects.toThrow(`has more than ${mebibytes} MiB`);
});

test("the limit of a value holds for a directory's files together", async () => {
  await truncate(join(root, 'a.yaml'), 1024 * 1024 - 3);
  expect((await files(root)).map(({ name }) => name)).toEqual(['a.yaml', 'b.yml', 'notes.txt']);
  await writeFile(join(root, 'one-more'), 'x');
  await expect(files(root)).rejects.toThrow(`error reading ${root}: it has more than 1 MiB`);
});
