// Copies with the GNU and BusyBox programs of this computer in the place of a container's.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import fc from 'fast-check';
import { encodeHeader } from '../../../client/copy/tar-header.ts';
import { type Cluster, startCluster } from '../../../index.ts';
import { installPrograms, localProgram } from '../../support/local-programs.ts';

jest.setTimeout(120_000);

let root: string;
let warnings: string[] = [];
let cluster: Cluster;
let programOf: (command: readonly string[]) => ReturnType<typeof localProgram>;

beforeAll(async () => {
  const exec = (command: readonly string[]) => ({ exitCode: 0, program: programOf(command) });
  cluster = await startCluster({
    images: { app: { run: { exec } } },
    onWarning: (text) => warnings.push(text),
  });
  const spec = { containers: [{ name: 'main', image: 'app' }] };
  await cluster.resource('pods').create({ metadata: { name: 'box' }, spec });
  await cluster.pod('box').until(({ status }) => status?.phase === 'Running');
});
afterAll(() => cluster.close());

beforeEach(() => {
  root = fs.mkdtempSync(`${tmpdir()}/troupe-files-`);
  warnings = [];
});
afterEach(() => fs.rmSync(root, { recursive: true }));

const sh = (script: string) => execFileSync('sh', ['-ec', script], { cwd: root, encoding: 'utf8' }).trim();
const bytesOf = (raw: string) => Buffer.from(raw, 'latin1');

function pod(env = {}, maxInputBytes?: number) {
  programOf = (command) => localProgram(command, { PATH: `${root}/bin`, ...env }, maxInputBytes);
  return cluster.pod('box');
}

const NAME = fc.oneof(
  fc.constantFrom('a', 'A', 'z\xfc', 'z\xe4', 'z\xc3\xbc', '\xef\xbf\xbd', '-x', 'a\\n', 'a\nb', ' ', '...'),
  fc
    .tuple(fc.constantFrom('n', '\xff'), fc.integer({ min: 90, max: 102 }))
    .map(([letter, count]) => letter.repeat(count)),
);
const ENTRY = fc.record({
  type: fc.constantFrom('file', 'directory', 'symlink', 'link'),
  name: NAME,
  target: NAME,
  pick: fc.nat(100),
  size: fc.constantFrom(0, 1, 511, 512, 513, 131_072, 300_000),
  mode: fc.constantFrom(0o644, 0o755, 0o400),
});

function writeTree(top: string, entries: (typeof ENTRY extends fc.Arbitrary<infer T> ? T : never)[]): void {
  const directories = [top];
  const linkable: Buffer[] = [];
  fs.mkdirSync(top);
  for (const [index, { type, name, target, pick, size, mode }] of entries.entries()) {
    const raw = `${directories[pick % directories.length]}/${name}`;
    const at = bytesOf(raw);
    const first = linkable[pick % linkable.length];
    if (fs.lstatSync(at, { throwIfNoEntry: false })) continue;
    if (type === 'directory') fs.mkdirSync(at, 0o755);
    else if (type === 'symlink') fs.symlinkSync(bytesOf(target), at);
    else if (type === 'link' && first) fs.linkSync(first, at);
    else fs.writeFileSync(at, Buffer.alloc(size, `${index}, `), { mode });
    if (type === 'directory') directories.push(raw);
    else linkable.push(at);
  }
}

function readTree(raw: string): unknown {
  const at = bytesOf(raw);
  const found = fs.lstatSync(at);
  if (found.isSymbolicLink()) return fs.readlinkSync(at, 'latin1');
  if (found.isFile()) return [found.mode, fs.readFileSync(at, 'latin1')];
  return Object.fromEntries(fs.readdirSync(at, 'latin1').map((name) => [name, readTree(`${raw}/${name}`)]));
}

describe.each(['GNU', 'BusyBox'] as const)('with %s', (programs) => {
  beforeEach(() => installPrograms(`${root}/bin`, programs));

  test('a generated tree arrives whole in both directions, also over an earlier copy', async () => {
    const property = fc.asyncProperty(fc.array(ENTRY, { maxLength: 25, size: 'max' }), async (entries) => {
      const home = fs.mkdtempSync(`${root}/run-`);
      writeTree(`${home}/tree`, entries);
      for (const source of [`${home}/tree`, `${home}/tree/.`]) {
        await pod().copyIn(source, `${home}/in`);
        await pod().copyOut(source, `${home}/out`);
        for (const copy of ['in', 'out']) expect(readTree(`${home}/${copy}`)).toEqual(readTree(source));
      }
      expect(warnings).toEqual([]);
    });
    await fc.assert(property, { seed: Number(process.env.SEED ?? 1), numRuns: 15, endOnFailure: true });
  });

  test.each(['a\\nb', '--help', '*', 'two\nlines', '$(id) "', 'é'.repeat(100)])(
    'the name %j stays text',
    async (name) => {
      const path = `${root}/${name}/${name}`;
      await pod().writeFile(path, 'atomic', { atomic: true });
      await pod().copyOut(path, `${root}/back`);
      await pod().writeFile(path, 'plain');
      expect(fs.readFileSync(path, 'utf8')).toBe('plain');
      await pod().copyIn(`${root}/back`, path);
      expect(fs.readFileSync(path, 'utf8')).toBe('atomic');
    },
  );

  test.each(['copyIn', 'copyOut'] as const)('%s puts a directory where cp does', async (copy) => {
    sh('mkdir dir empty; touch dir/file dir/.hidden; ln -s dir current');
    for (const from of ['dir', 'dir/.', 'dir/./', 'current/.', 'empty/.']) {
      for (const to of ['old', 'old/', 'old/.', 'link', 'new', ...(from === 'dir' ? [] : ['new/'])]) {
        sh(
          `for d in own cp; do rm -rf $d; mkdir -p -m 711 $d/old; ln -s old $d/link; done; cp -r ${from} cp/${to}`,
        );
        await pod()[copy](`${root}/${from}`, `${root}/own/${to}`);
        expect([from, to, readTree(`${root}/own`)]).toEqual([from, to, readTree(`${root}/cp`)]);
        expect(fs.statSync(`${root}/own/old`).mode & 0o777).toBe(0o711);
      }
    }
  });

  test('copyOut warns of a socket and a pipe', async () => {
    sh('mkdir dir; mkfifo dir/pipe');
    const server = createServer().listen(`${root}/dir/listener`);
    await once(server, 'listening');
    await pod()
      .copyOut(`${root}/dir`, `${root}/out`)
      .finally(() => server.close());
    expect(warnings).toEqual([expect.stringContaining('dir/pipe'), expect.stringContaining('dir/listener')]);
  });

  test('copyOut fails without its source', async () => {
    for (const from of ['nosuch', 'nosuch/.'])
      await expect(pod().copyOut(`${root}/${from}`, root)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  test.each([
    [':', undefined, '644'],
    [':', 0o600, '600'],
    ['touch file; chmod 4750 file', undefined, '750'],
    ['touch file; chmod 444 file', undefined, '444'],
    ['touch file; chmod 755 file', 0o640, '640'],
    ['touch other; chmod 700 other; ln -s other file', undefined, '700'],
  ])('after "%s", an atomic write with the mode %s gives %s', async (before, mode, expected) => {
    sh(before);
    await pod().writeFile(`${root}/file`, 'new', { atomic: true, mode });
    expect(sh('stat -c %a file; cat file')).toBe(`${expected}\nnew`);
  });

  test('an atomic write that fails changes nothing', async () => {
    sh('mkdir -p work/dir; echo old >work/file');
    const before = readTree(`${root}/work`);
    const write = (name: string, maxInputBytes?: number) =>
      pod({}, maxInputBytes).writeFile(`${root}/work/${name}`, 'content', { atomic: true });
    for (const cut of [0, 6]) await expect(write('file', cut)).rejects.toThrow('incomplete');
    await expect(write('dir')).rejects.toThrow('Is a directory');
    expect(readTree(`${root}/work`)).toEqual(before);
  });
});

describe('with GNU only', () => {
  beforeEach(() => installPrograms(`${root}/bin`, 'GNU'));

  /** Runs `script` while tar reads the log. */
  function copyDuring(script: string, options = ''): Promise<void> {
    sh('mkdir work; head -c 300000 /dev/zero >work/log; touch work/next; echo 42 >work/result');
    const action = `--checkpoint=5 --checkpoint-action='exec=cd ${root}/work; ${script}'`;
    return pod({ TAR_OPTIONS: `--sort=name ${action} ${options}` }).copyOut(`${root}/work`, `${root}/out`);
  }

  test.each([
    ['echo more >>log', 'log: file changed'],
    ['rm -f next', 'next: File removed'],
  ])('copyOut warns if "%s" runs meanwhile', async (script, warning) => {
    await copyDuring(script);
    expect([sh('cat out/result'), warnings]).toEqual(['42', [expect.stringContaining(warning)]]);
  });

  test('copyOut fails if tar has padded a file that shrank', async () => {
    await expect(copyDuring(': >log')).rejects.toThrow('File shrank');
  });

  test('a changed file does not hide another message', async () => {
    await expect(copyDuring('echo more >>log', '--checkpoint-action=echo')).rejects.toThrow('exit code 1');
  });

  test('a PAX archive keeps UTF-8 names, and fails for others that collide', async () => {
    sh('mkdir dir');
    for (const name of ['\xc3\xbc', '\xfc', '\xe4']) fs.writeFileSync(bytesOf(`${root}/dir/${name}`), '');
    const copy = pod({ TAR_OPTIONS: '--format=pax' }).copyOut(`${root}/dir`, `${root}/out`);
    await expect(copy).rejects.toThrow('the same local name');
    expect(fs.readdirSync(`${root}/out`)).toEqual(['ü', '\ufffd']);
    expect(warnings).toEqual([expect.stringContaining('the same local name')]);
  });

  test.each([2 ** 33 - 1, 2 ** 33, 2 ** 40 + 1])('tar reads the size %d', (size) => {
    fs.writeFileSync(`${root}/header`, encodeHeader({ type: 'file', name: 'large', size }));
    expect(sh('cat header | tar -tvf - 2>&1 || :')).toContain(` ${size} `);
  });

  test('an atomic write names a missing program', async () => {
    sh('rm bin/stat');
    await expect(pod().writeFile(`${root}/file`, '', { atomic: true })).rejects.toMatchObject({
      code: 'UNSUPPORTED',
      details: { program: 'stat' },
    });
  });
});

test('a file that exceeds maxBytes leaves the local file as it is', async () => {
  installPrograms(`${root}/bin`, 'GNU');
  sh('head -c 600 /dev/zero >large; echo old >local');
  const copy = (maxBytes: number) => pod().copyOut(`${root}/large`, `${root}/local`, { maxBytes });
  await expect(copy(599)).rejects.toMatchObject({ code: 'TOO_LARGE' });
  expect(sh('cat local')).toBe('old');
  await copy(600);
  sh('cmp large local');
});
