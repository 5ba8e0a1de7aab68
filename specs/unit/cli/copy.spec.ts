// How `troupe cp` parses its arguments, packs local trees, and handles malicious archives.
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Headers as _Headers, pack as newPack } from 'tar-stream';
import { parseFileSpec } from '../../../cli/copy/file-spec.ts';
import { packTree } from '../../../client/copy/pack.ts';
import { unpackTree } from '../../../client/copy/unpack.ts';

let tempDirectory: string;
let skipped: string[];

beforeEach(() => {
  tempDirectory = mkdtempSync(join(tmpdir(), 'troupe-copy-'));
  skipped = [];
});
afterEach(() => rmSync(tempDirectory, { recursive: true, force: true }));

const onSkipped = (name: string) => void skipped.push(name);
const onBytes = () => {};

const unpack = (archive: AsyncIterable<Uint8Array>, to = tempDirectory) =>
  unpackTree(archive, { from: 'top', to, onBytes, onSkipped });

interface Entry {
  readonly name: string;
  readonly type?: _Headers['type'];
  readonly linkname?: string;
  readonly mode?: number;
  readonly body?: string;
}

function archiveOf(entries: readonly Entry[]): AsyncIterable<Uint8Array> {
  const pack = newPack();
  for (const { body, ...header } of entries) pack.entry(header, body ?? '');
  pack.finalize();
  return pack as AsyncIterable<Uint8Array>;
}

test.each([
  ['file', { isRemote: false, path: 'file' }],
  ['/abs/a:b', { isRemote: false, path: '/abs/a:b' }],
  ['./a:b', { isRemote: false, path: './a:b' }],
  ['web:/tmp/x', { isRemote: true, namespace: undefined, pod: 'web', path: '/tmp/x' }],
  ['shop/web:x', { isRemote: true, namespace: 'shop', pod: 'web', path: 'x' }],
  ['web:a:b', { isRemote: true, namespace: undefined, pod: 'web', path: 'a:b' }],
])('parses %s as a file location', (text, expected) => {
  expect(parseFileSpec(text)).toEqual(expected);
});

test.each([':/x', 'a/b/c:/x', '/web:', 'shop/:x', 'web:', ''])(
  'does not parse %j as a location in a pod',
  (text) => {
    if (text === '/web:') expect(parseFileSpec(text)).toEqual({ isRemote: false, path: '/web:' });
    else expect(() => parseFileSpec(text)).toThrow(/filespec must match|filepath can not be empty/);
  },
);

test('a round trip preserves files, modes, empty files, directories and symlinks', async () => {
  const source = join(tempDirectory, 'source');
  mkdirSync(join(source, 'deep/er'), { recursive: true });
  writeFileSync(join(source, 'large'), Buffer.alloc(300_000, 'abc'));
  writeFileSync(join(source, 'empty'), '');
  writeFileSync(join(source, 'deep/er/run.sh'), '#!/bin/sh\n');
  chmodSync(join(source, 'deep/er/run.sh'), 0o750);
  symlinkSync('../large', join(source, 'deep/link'));
  await unpack(packTree(source, { name: 'top', onBytes, onSkipped }));
  const out = join(tempDirectory, 'top');
  expect(readdirSync(out).sort()).toEqual(['deep', 'empty', 'large']);
  expect(readFileSync(join(out, 'large')).equals(Buffer.alloc(300_000, 'abc'))).toBe(true);
  expect(readFileSync(join(out, 'empty'), 'utf8')).toBe('');
  expect(lstatSync(join(out, 'deep/er/run.sh')).mode & 0o777).toBe(0o750);
  expect(readlinkSync(join(out, 'deep/link'))).toBe('../large');
  expect(skipped).toEqual([]);
});

test('a file is written under the requested name and replaces an existing file', async () => {
  const out = join(tempDirectory, 'out');
  writeFileSync(out, 'old and longer');
  await unpack(archiveOf([{ name: './top', body: 'new', mode: 0o4755 }]), out);
  expect(readFileSync(out, 'utf8')).toBe('new');
  expect(lstatSync(out).mode & 0o7777).toBe(0o755);
});

test.each([
  [[{ name: '../evil', body: 'x' }]],
  [[{ name: 'top/../../evil', body: 'x' }]],
  [[{ name: '/evil', body: 'x' }]],
  [[{ name: 'other', body: 'x' }]],
  [
    [
      { name: 'top/link', type: 'symlink' as const, linkname: '../../..' },
      { name: 'top/link/../../../evil', body: 'x' },
    ],
  ],
])('rejects an entry that escapes the destination: %j', async (entries) => {
  await expect(unpack(archiveOf(entries))).rejects.toThrow(/rejected the archive from the container/);
  expect(existsSync(join(tempDirectory, 'evil'))).toBe(false);
});

test('does not write through a symlink from earlier in the archive', async () => {
  mkdirSync(join(tempDirectory, 'outside'));
  const entries = [
    { name: 'top/', type: 'directory' as const },
    { name: 'top/door', type: 'symlink' as const, linkname: '../outside' },
    { name: 'top/door/evil', body: 'x' },
  ];
  await unpack(archiveOf(entries));
  expect(readdirSync(join(tempDirectory, 'outside'))).toEqual([]);
  expect(skipped).toEqual(['top/door']);
});

test('does not write through an existing symlink', async () => {
  mkdirSync(join(tempDirectory, 'outside'));
  mkdirSync(join(tempDirectory, 'top'));
  symlinkSync(join(tempDirectory, 'outside'), join(tempDirectory, 'top/door'));
  await expect(unpack(archiveOf([{ name: 'top/door/evil', body: 'x' }]))).rejects.toThrow(/is a symlink/);
  expect(readdirSync(join(tempDirectory, 'outside'))).toEqual([]);
  writeFileSync(join(tempDirectory, 'outside/file'), 'theirs');
  symlinkSync(join(tempDirectory, 'outside/file'), join(tempDirectory, 'top/file'));
  await unpack(archiveOf([{ name: 'top/file', body: 'ours' }]));
  expect(readFileSync(join(tempDirectory, 'outside/file'), 'utf8')).toBe('theirs');
  expect(readFileSync(join(tempDirectory, 'top/file'), 'utf8')).toBe('ours');
});

test.each(['/etc/passwd', '../..', 'a/../../..', 'link-to-parent/..'])(
  'skips a symlink to %s',
  async (linkname) => {
    await unpack(
      archiveOf([
        { name: 'top/', type: 'directory' },
        { name: 'top/link', type: 'symlink', linkname },
      ]),
    );
    expect([readdirSync(join(tempDirectory, 'top')), skipped]).toEqual([[], ['top/link']]);
  },
);

test('unpacks a hard link as a file, and rejects a hard link to a path outside the archive', async () => {
  await unpack(
    archiveOf([
      { name: 'top/one', body: 'x' },
      { name: 'top/two', type: 'link', linkname: 'top/one' },
    ]),
  );
  expect(readFileSync(join(tempDirectory, 'top/two'), 'utf8')).toBe('x');
  const outside = archiveOf([{ name: 'top/three', type: 'link', linkname: '../../etc/passwd' }]);
  await expect(unpack(outside)).rejects.toThrow(/rejected/);
});

test('skips device files', async () => {
  await unpack(
    archiveOf([
      { name: 'top/', type: 'directory' },
      { name: 'top/null', type: 'character-device' },
    ]),
  );
  expect(skipped).toEqual(['top/null']);
});

test('a truncated archive is an error', async () => {
  const chunks: Uint8Array[] = [];
  for await (const piece of archiveOf([{ name: 'top', body: 'x'.repeat(5_000) }])) chunks.push(piece);
  const half = (async function* () {
    yield Buffer.concat(chunks).subarray(0, 2_000);
  })();
  await expect(unpack(half)).rejects.toThrow();
});
