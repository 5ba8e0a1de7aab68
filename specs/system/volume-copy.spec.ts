// The copy of a live volume, on real files. It needs root for its mount namespace.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { DirectoryCopy } from '../../drivers/storage/real-snapshots/copy.ts';
import { checkApparentSize } from '../../drivers/storage/real-snapshots/snapshots.ts';
import { shell } from '../support/restic.ts';

const { signal } = new AbortController();
const { PATH } = process.env;
let root: string;

beforeEach(() => {
  root = mkdtempSync('/tmp/troupe-copy-');
  shell(root, 'mkdir -p volume/folder node; echo pod > volume/folder/file; echo node > node/file');
});

afterEach(() => {
  process.env.PATH = PATH;
  rmSync(root, { recursive: true });
});

test('a directory that becomes a link during the copy is not followed, and is stored as a link', async () => {
  // This cp has seen the directory, and opens a file in it after the swap.
  const script = `cd ${root}; mv volume/folder volume/old; ln -s ${root}/node volume/folder
    /bin/cp volume/folder/file copy/file 2> error`;
  writeFileSync(`${root}/cp`, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  process.env.PATH = `${root}:${PATH}`;
  const copy = new DirectoryCopy(`${root}/volume`, `${root}/copy`);
  await copy.approach(signal);
  expect(shell(root, 'ls copy')).toBe('');
  expect(shell(root, 'cat error')).toContain('Too many levels of symbolic links');
  process.env.PATH = PATH;
  await copy.finish(signal);
  expect(shell(root, 'readlink copy/folder; cat copy/old/file')).toBe(`${root}/node\npod\n`);
  expect(readFileSync('/proc/self/mountinfo', 'utf8')).not.toContain(root);
});

test('sparse files are refused only if they are larger than the disk', async () => {
  shell(root, 'truncate -s 10M volume/small');
  await checkApparentSize(`${root}/volume`, signal);
  shell(root, 'cd volume; truncate -s 1T $(seq 100)');
  await expect(checkApparentSize(`${root}/volume`, signal)).rejects.toThrow('sparse files');
});

test('updates files whose names have spaces, line breaks or bytes that are not UTF-8', async () => {
  const write = (text: string) =>
    shell(
      `${root}/volume`,
      `for n in 'a  b' 'c\\nd' '\\377'; do echo ${text} > "$(printf "$n")"; done; touch -d @1 *`,
    );
  const copy = new DirectoryCopy(`${root}/volume`, `${root}/copy`);
  write('old');
  await copy.approach(signal);
  write('new');
  await copy.finish(signal);
  expect(shell(root, 'rm -r volume copy/folder; cat copy/*; rm -r copy')).toBe('new\n'.repeat(3));
});
