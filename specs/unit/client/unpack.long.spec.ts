// Generated archives, unpacked in turn at one destination, stay inside it and lose no file silently.
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import fc from 'fast-check';
import { pack as newPack } from 'tar-stream';
import { unpackTree } from '../../../client/copy/unpack.ts';

/** Few names, so that they meet. The destination is `a`, and `b` is beside it. */
const NAME = fc.constantFrom('a', 'b');
const PATH = fc.array(NAME, { minLength: 1, maxLength: 2 }).map((parts) => parts.join('/'));
const TARGET = fc.constantFrom('.', '..', 'a', 'b', '../a', '../b', '../b/a', '../../b', 'a/..', 'b/../b');
const ENTRY = fc.oneof(
  { weight: 3, arbitrary: fc.record({ type: fc.constant('symlink' as const), path: PATH, target: TARGET }) },
  { weight: 3, arbitrary: fc.record({ type: fc.constant('file' as const), path: PATH, target: PATH }) },
  fc.record({ type: fc.constantFrom(...(['directory', 'link', 'fifo'] as const)), path: PATH, target: PATH }),
);
const COPY = fc.record({
  from: fc.constantFrom('a', 'b', '.'),
  entries: fc.array(ENTRY, { minLength: 1, maxLength: 3 }),
});
type Copy = typeof COPY extends fc.Arbitrary<infer T> ? T : never;

const THROUGH_LINKS: Copy[] = [
  { from: '.', entries: [{ type: 'symlink', path: 'b', target: '.' }] },
  { from: 'b', entries: [{ type: 'symlink', path: 'a', target: '../b' }] },
  { from: 'a', entries: [{ type: 'file', path: 'a', target: '' }] },
];

async function unpack({ from, entries }: Copy, to: string): Promise<void> {
  const pack = newPack();
  pack.entry({ name: from, type: 'directory' });
  for (const [index, { type, path, target }] of entries.entries()) {
    const linkname = type === 'link' ? `${from}/${target}` : target;
    pack.entry({ name: `${from}/${path}`, type, linkname }, type === 'file' ? String(index) : '');
  }
  pack.finalize();
  const top = fs.existsSync(to) ? `${to}/${from}` : to;
  const skipped: string[] = [];
  try {
    await unpackTree(pack as AsyncIterable<Uint8Array>, {
      from,
      to,
      onBytes() {},
      onSkipped: (name) => skipped.push(name),
    });
  } catch (error) {
    return expect(error).toMatchObject({ code: 'BAD_REQUEST' });
  }
  for (const [index, { type, path, target }] of entries.entries()) {
    const at = `${top}/${path}`;
    const found = contentAt(at);
    const expected = {
      file: String(index),
      symlink: `-> ${target}`,
      directory: '/',
      link: found ?? '',
      fifo: '',
    }[type];
    if (found !== expected) expect(skipped).toContain(`${from}/${path}`);
  }
}

function contentAt(at: string): string | undefined {
  try {
    const found = fs.lstatSync(at);
    if (found.isSymbolicLink()) return `-> ${fs.readlinkSync(at)}`;
    return found.isFile() ? fs.readFileSync(at, 'utf8') : '/';
  } catch {
    return undefined;
  }
}

/** Where the kernel resolves each entry below `directory`. */
function realPathsIn(directory: string): string[] {
  return fs.readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const at = `${directory}/${entry.name}`;
    if (entry.isDirectory()) return realPathsIn(at);
    return fs.existsSync(at) ? [fs.realpathSync.native(at)] : [];
  });
}

test.each(['directly', 'through a link'])(
  'copies to a destination that is named %s',
  async (way) => {
    const property = fc.asyncProperty(fc.array(COPY, { minLength: 1, maxLength: 5 }), async (copies) => {
      const root = fs.realpathSync(fs.mkdtempSync(`${tmpdir()}/troupe-unpack-`));
      const home = `${root}/deep/home`;
      try {
        fs.mkdirSync(`${home}/b`, { recursive: true });
        fs.symlinkSync(`${home}/a`, `${root}/b`);
        if (way !== 'directly') fs.mkdirSync(`${home}/a`);
        for (const copy of copies) {
          await unpack(copy, way === 'directly' ? `${home}/a` : `${root}/b`);
          expect(realPathsIn(root).filter((at) => !at.startsWith(`${home}/a`))).toEqual([]);
          expect(fs.readdirSync(`${home}/b`)).toEqual([]);
        }
      } finally {
        fs.rmSync(root, { recursive: true });
      }
    });
    await fc.assert(property, {
      seed: Number(process.env.SEED ?? 1),
      numRuns: 150,
      examples: [[THROUGH_LINKS]],
    });
  },
  120_000,
);
