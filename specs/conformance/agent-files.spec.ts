// Conformance spec for the real and in-memory Files adapters.
import { appendFile, mkdtemp, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Files } from '../../actors/node/ports/computer.ts';
import { MemoryFiles } from '../../drivers/files/memory.ts';
import { openFiles } from '../../drivers/files/real.ts';
import { describeReal, selectSides } from '../support/sides.ts';
import { createVolatileDisk } from '../support/volatile-disk.ts';

interface Side {
  readonly files: Files;
  append(absolute: string, text: string): Promise<void>;
  close(): Promise<void>;
}

const sides: Record<string, () => Promise<Side>> = {
  memory: async () => {
    const files = new MemoryFiles();
    return { files, append: async (path, text) => files.append(path, text), close: async () => {} };
  },
  real: async () => {
    const root = await mkdtemp(join(tmpdir(), 'troupe-files-'));
    const close = () => rm(root, { recursive: true, force: true });
    return { files: await openFiles(join(root, 'agent')), append: appendFile, close };
  },
};

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (content: Uint8Array | undefined) => content && new TextDecoder().decode(content);

describe.each(selectSides(Object.keys(sides)))('files: %s', (name) => {
  let side: Side;
  beforeEach(async () => {
    side = await sides[name]!();
  });
  afterEach(() => side.close());

  test('gives Buffers, and shares no memory with those that it is given or gives', async () => {
    const { files } = side;
    const written = Buffer.from('abc');
    await files.write('a', written);
    for (const one of [written, await files.read('a'), await files.readRange('a', 0, 3)]) one!.fill(0);
    expect(await files.read('a')).toStrictEqual(Buffer.from('abc'));
    expect(await files.readRange('a', 1, 9)).toStrictEqual(Buffer.from('bc'));
  });

  test('reads, replaces, lists and removes written files', async () => {
    const { files } = side;
    expect(await files.read('pods/a.json')).toBeUndefined();
    await files.write('pods/b.json', bytes('b'));
    await files.write('pods/a.json', bytes('a much longer first content'));
    await files.write('pods/a.json', bytes('short'));
    expect(text(await files.read('pods/a.json'))).toBe('short');
    expect(await files.sizeBytes('pods/a.json')).toBe(5);
    expect(await files.list('pods')).toEqual(['a.json', 'b.json']);
    await files.remove('pods/a.json');
    await files.remove('pods/a.json');
    expect(await files.list('pods')).toEqual(['b.json']);
    await files.write('pods/c.new', bytes('c'));
    expect(await files.list('pods')).toEqual(['b.json', 'c.new']);
    await files.remove('pods');
    expect(await files.list('pods')).toEqual([]);
    expect(await files.sizeBytes('pods/b.json')).toBeUndefined();
  });

  test('renames a file over an existing one', async () => {
    const { files } = side;
    await files.write('log/0.log', bytes('new'));
    await files.write('log/0.log.1', bytes('old'));
    await files.rename('log/0.log', 'log/0.log.1');
    expect(await files.list('log')).toEqual(['0.log.1']);
    expect(text((await files.read('log/0.log.1'))!)).toBe('new');
    await expect(files.rename('log/0.log', 'log/x')).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(files.rename('log/0.log.1', '../x')).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    await files.remove('log');
  });

  test('renames a directory with all that it contains', async () => {
    const { files } = side;
    await files.write('from/pod/main/0.log', bytes('line'));
    await files.write('from/pod2/main/0.log', bytes('other'));
    await files.write('to/pod.json', bytes('{}'));
    await files.rename('from/pod', 'to/pod');
    expect([await files.list('from'), await files.list('to')]).toEqual([['pod2'], ['pod', 'pod.json']]);
    expect(text((await files.read('to/pod/main/0.log'))!)).toBe('line');
    await expect(files.rename('from/pod', 'to/x')).rejects.toMatchObject({ code: 'NOT_FOUND' });
    for (const folder of ['from', 'to']) await files.remove(folder);
  });

  test('truncates a byte range at the end of the file', async () => {
    const { files } = side;
    await files.write('log', bytes('0123456789'));
    expect(text(await files.readRange('log', 3, 4))).toBe('3456');
    expect(text(await files.readRange('log', 8, 100))).toBe('89');
    expect(text(await files.readRange('log', 10, 100))).toBe('');
    expect(text(await files.readRange('nothing', 0, 100))).toBe('');
  });

  test('notifies of appends until the signal is aborted', async () => {
    const { files } = side;
    await files.makeDirectory('logs/web');
    await files.write('logs/web/0.log', bytes('one\n'));
    const controller = new AbortController();
    const changes = files.changes('logs/web/0.log', controller.signal)[Symbol.asyncIterator]();
    expect(await changes.next()).toEqual({ done: false, value: undefined });
    await side.append(files.absolute('logs/web/0.log'), 'two\n');
    expect(await changes.next()).toEqual({ done: false, value: undefined });
    expect(text(await files.read('logs/web/0.log'))).toBe('one\ntwo\n');
    controller.abort();
    for (let last = await changes.next(); !last.done; ) last = await changes.next();
  });

  test.each(['../x', 'a/../../x', '/etc/passwd', '', 'a//b', './a', 'a/.', '.hidden', 'a\0b', 'a\nb'])(
    'rejects the path %j in every operation',
    async (path) => {
      const { files } = side;
      expect(() => files.absolute(path)).toThrow('is not a path inside');
      for (const call of [
        () => files.read(path),
        () => files.write(path, bytes('x')),
        () => files.list(path),
        () => files.remove(path),
        () => files.sizeBytes(path),
        () => files.readRange(path, 0, 1),
        () => files.makeDirectory(path),
      ]) {
        await expect(call()).rejects.toMatchObject({ code: 'BAD_REQUEST' });
      }
    },
  );
});

describeReal('files: the real adapter only', () => {
  let side: Side;
  beforeEach(async () => {
    side = await sides.real!();
  });
  afterEach(() => side.close());

  test('creates private files and leaves no temporary file', async () => {
    const { files } = side;
    await files.write('pods/a.json', bytes('a'));
    const modes = await Promise.all(['pods', 'pods/a.json'].map((path) => stat(files.absolute(path))));
    expect(modes.map(({ mode }) => (mode & 0o777).toString(8))).toEqual(['700', '600']);
    expect(await files.list('pods')).toEqual(['a.json']);
  });

  test('a file survives a power cut as soon as it is written', async () => {
    const disk = await createVolatileDisk();
    try {
      const files = await openFiles(join(disk.path, 'agent'));
      await files.write('pods/a/state.json', bytes('a'));
      const read = (path: string) => readFile(join(path, 'agent/pods/a/state.json'), 'utf8');
      expect(await disk.readDurable(read)).toBe('a');
    } finally {
      await disk.remove();
    }
  }, 30_000);

  test('hides the temporary file of a killed process and removes it when the directory is opened', async () => {
    const { files } = side;
    await files.write('pods/a.json', bytes('a'));
    const staleFile = join(files.absolute('pods'), '~1-1');
    await writeFile(staleFile, 'half');
    expect(await files.list('pods')).toEqual(['a.json']);
    const again = await openFiles(join(files.absolute('pods'), '..'));
    await expect(stat(staleFile)).rejects.toMatchObject({ code: 'ENOENT' });
    expect(text(await again.read('pods/a.json'))).toBe('a');
  });

  test('rejects paths through symbolic links', async () => {
    const { files } = side;
    const outside = join(files.absolute('x'), '..', '..', 'outside');
    await writeFile(outside, 'secret');
    await files.makeDirectory('pods');
    await symlink(outside, files.absolute('pods/link'));
    await symlink(join(outside, '..'), files.absolute('way'));
    await expect(files.read('pods/link')).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    await expect(files.read('way/outside')).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    await expect(files.remove('way/outside')).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    await expect(files.write('way/more/x', bytes('x'))).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    expect((await stat(outside)).size).toBe(6);
  });
});
