// Conformance spec for the Volumes adapters. The real one creates mounts, so it needs root.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  lstat,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  readlink,
  rm,
  stat,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { IN_MEMORY, type Payload, type Volumes } from '../../actors/node/ports/volumes.ts';
import { MemoryVolumes } from '../../drivers/volumes/memory.ts';
import { openVolumes, removeVolumes } from '../../drivers/volumes/real.ts';
import { mountsBelow } from '../../messaging/system/mounts.ts';
import { describeReal, selectSides } from '../support/sides.ts';

interface Side {
  readonly volumes: Volumes;
  /** A host directory outside the volumes. */
  readonly outside: string;
  read(path: string): Promise<string | undefined>;
  /** Writes a file as a container would. */
  write(path: string, text: string): Promise<void>;
  link(path: string, target: string): Promise<void>;
  mode(path: string): Promise<string>;
  socket(path: string): Promise<() => void>;
  close(): Promise<void>;
}

const sides: Record<string, () => Promise<Side>> = {
  memory: async () => {
    const volumes = new MemoryVolumes();
    const { tree } = volumes;
    const all = [{ containerPath: '/', hostPath: '' }];
    const outside = '/outside';
    tree.put(outside, { kind: 'directory', mode: 0o755, group: 0 });
    tree.put('/dev/null', { kind: 'charDevice' });
    return {
      volumes,
      outside,
      read: async (path) => volumes.read(all, path),
      write: async (path, text) => volumes.write(all, path, text),
      link: async (path, target) => tree.put(path, { kind: 'link', target }),
      mode: async (path) => {
        const node = tree.stat(path);
        if (node?.kind !== 'directory' && node?.kind !== 'file') throw new Error(`nothing at ${path}`);
        return `${node.mode.toString(8)} ${node.group}`;
      },
      socket: async (path) => {
        tree.put(path, { kind: 'socket' });
        return () => {};
      },
      close: async () => {},
    };
  },
  real: async () => {
    const root = await mkdtemp(join(tmpdir(), 'troupe-volumes-'));
    const directory = join(root, 'volumes');
    const outside = join(root, 'outside');
    await mkdir(outside);
    return {
      volumes: await openVolumes(directory),
      outside,
      read: (path) => readFile(path, 'utf8').catch(() => undefined),
      write: (path, text) => writeFile(path, text),
      link: (path, target) => symlink(target, path),
      mode: async (path) => {
        const { mode, gid } = await stat(path);
        return `${(mode & 0o7777).toString(8)} ${gid}`;
      },
      socket: async (path) => {
        const server = createServer();
        await new Promise<void>((resolve) => server.listen(path, resolve));
        return () => server.close();
      },
      close: async () => {
        await removeVolumes(directory);
        expect(await mountsBelow(root)).toEqual([]);
        await rm(root, { recursive: true });
      },
    };
  },
};

const bytes = (text: string) => new TextEncoder().encode(text);
const payload = (files: Record<string, string>, mode = 0o644): Payload =>
  new Map(Object.entries(files).map(([path, text]) => [path, { content: bytes(text), mode }]));

describe.each(selectSides(Object.keys(sides)))('volumes: %s', (name) => {
  let side: Side;
  let volumes: Volumes;
  beforeEach(async () => {
    side = await sides[name]!();
    volumes = side.volumes;
  });
  afterEach(() => side.close());

  test('creates a directory with its mode and group, keeps an existing one, and removes it recursively', async () => {
    expect(await volumes.makeDirectory('pods/u/data', { mode: 0o777 })).toBe(true);
    await side.write(join(volumes.absolute('pods/u/data'), 'f'), 'kept');
    expect(await volumes.makeDirectory('pods/u/data', { mode: 0o700 })).toBe(false);
    expect(await side.mode(volumes.absolute('pods/u/data'))).toBe('777 0');
    expect(await side.read(join(volumes.absolute('pods/u/data'), 'f'))).toBe('kept');
    await volumes.makeDirectory('pods/u/shared', { mode: 0o777, group: 2000 });
    expect(await side.mode(volumes.absolute('pods/u/shared'))).toBe('2777 2000');
    expect(await volumes.list('pods/u')).toEqual(['data', 'shared']);
    await volumes.remove('pods/u');
    await volumes.remove('pods/u');
    expect(await volumes.list('pods')).toEqual([]);
    expect(await volumes.list('pods/u/none')).toEqual([]);
  });

  test('mounts a tmpfs once and enforces its size limit', async () => {
    expect(await volumes.mountMemory('pods/u/m', { mode: 0o777, group: 7 }, 64 * 1024)).toBe(true);
    expect(await volumes.mountMemory('pods/u/m', { mode: 0o777, group: 7 }, 64 * 1024)).toBe(false);
    const at = volumes.absolute('pods/u/m');
    expect(await side.mode(at)).toBe('2777 7');
    await side.write(join(at, 'small'), 'x'.repeat(10_000));
    await expect(side.write(join(at, 'big'), 'x'.repeat(100_000))).rejects.toThrow(/space/i);
    await volumes.remove('pods/u/m');
    expect(await side.read(join(at, 'small'))).toBeUndefined();
  });

  test('publishes a file tree atomically, detects an unchanged payload, and removes deleted files', async () => {
    const at = volumes.absolute(`${IN_MEMORY}/u/cfg`);
    await volumes.makeDirectory(`${IN_MEMORY}/u/cfg`, { mode: 0o777 });
    const publish = (files: Record<string, string>) => volumes.publish(`${IN_MEMORY}/u/cfg`, payload(files));
    expect(await publish({ a: '1', 'deep/b': '2' })).toBe(true);
    expect(await publish({ a: '1', 'deep/b': '2' })).toBe(false);
    expect(await side.read(join(at, 'a'))).toBe('1');
    expect(await side.read(join(at, 'deep/b'))).toBe('2');
    expect(await publish({ a: 'changed', c: '3' })).toBe(true);
    expect(await side.read(join(at, 'a'))).toBe('changed');
    expect(await side.read(join(at, 'c'))).toBe('3');
    expect(await side.read(join(at, 'deep/b'))).toBeUndefined();
    const names = await volumes.list(`${IN_MEMORY}/u/cfg`);
    expect(names.filter((one) => !/^\.\.\d/.test(one))).toEqual(['..data', 'a', 'c']);
    expect(names).toHaveLength(4);
    expect(await publish({})).toBe(true);
    expect(await side.read(join(at, 'a'))).toBeUndefined();
  });

  test('applies the modes of published files and makes them readable by the group', async () => {
    await volumes.makeDirectory('pods/u/s', { mode: 0o777, group: 2000 });
    expect(await volumes.publish('pods/u/s', payload({ k: 'v' }, 0o400), 2000)).toBe(true);
    expect(await volumes.publish('pods/u/s', payload({ k: 'v' }, 0o600), 2000)).toBe(true);
    expect(await volumes.publish('pods/u/s', payload({ k: 'v' }, 0o600), 2000)).toBe(false);
    expect(await side.mode(join(volumes.absolute('pods/u/s'), 'k'))).toBe('640 2000');
  });

  test('publishes a file again if only its owner has changed', async () => {
    await volumes.makeDirectory('pods/u/t', { mode: 0o777 });
    const publish = (user?: number) =>
      volumes.publish('pods/u/t', new Map([['token', { content: bytes('t'), mode: 0o600, user }]]));
    expect([await publish(), await publish(1000), await publish(1000), await publish()]).toEqual([
      true,
      true,
      false,
      true,
    ]);
  });

  test.each(['../x', '/x', 'a/../../x', '..data', '..x/y', '', 'a//b'])(
    'rejects a payload file named %j',
    async (path) => {
      await volumes.makeDirectory('pods/u/v', { mode: 0o755 });
      await expect(volumes.publish('pods/u/v', payload({ [path]: 'x' }))).rejects.toThrow(/invalid path/);
      expect(await volumes.list('pods/u/v')).toEqual([]);
    },
  );

  test('overwrites a file in place and reads its tail', async () => {
    await volumes.writeFile('pods/u/hosts', bytes('one'), 0o644);
    await volumes.writeFile('pods/u/hosts', bytes('longer than that'), 0o644);
    expect(await side.read(volumes.absolute('pods/u/hosts'))).toBe('longer than that');
    expect(await side.mode(volumes.absolute('pods/u/hosts'))).toBe('644 0');
    expect(new TextDecoder().decode(await volumes.readTail('pods/u/hosts', 4))).toBe('that');
    expect(new TextDecoder().decode(await volumes.readTail('pods/u/hosts', 4_096))).toBe('longer than that');
    expect(await volumes.readTail('pods/u/none', 10)).toHaveLength(0);
  });

  test('binds a subPath, creates it if missing, and follows symlinks inside the volume', async () => {
    await volumes.makeDirectory('pods/u/v', { mode: 0o777 });
    const at = volumes.absolute('pods/u/v');
    const bound = await volumes.bind(at, 'new/deep', 'pods/u/parts/0');
    expect(bound).toBe(volumes.absolute('pods/u/parts/0'));
    await side.write(join(bound, 'f'), 'through the part');
    expect(await side.read(join(at, 'new/deep/f'))).toBe('through the part');
    expect(await side.mode(join(at, 'new'))).toBe('777 0');
    await side.link(join(at, 'new/back'), '../new/deep');
    const linked = await volumes.bind(at, 'new/back', 'pods/u/parts/1');
    expect(await side.read(join(linked, 'f'))).toBe('through the part');
    const file = await volumes.bind(at, 'new/back/f', 'pods/u/parts/2');
    expect(await side.read(file)).toBe('through the part');
    expect(await volumes.bind(at, 'new', 'pods/u/parts/0')).toBe(bound);
    expect(await side.read(join(bound, 'deep/f'))).toBe('through the part');
    await volumes.remove('pods/u/parts');
    expect(await side.read(join(at, 'new/deep/f'))).toBe('through the part');
  });

  test('does not update a bound subPath when the file tree changes', async () => {
    await volumes.makeDirectory('pods/u/c', { mode: 0o755 });
    await volumes.publish('pods/u/c', payload({ a: '1', 'd/b': '1' }));
    const file = await volumes.bind(volumes.absolute('pods/u/c'), 'a', 'pods/u/parts/0');
    const folder = await volumes.bind(volumes.absolute('pods/u/c'), 'd', 'pods/u/parts/1');
    await volumes.publish('pods/u/c', payload({ a: '2', 'd/b': '2' }));
    expect(await side.read(file)).toBe('1');
    expect(await side.read(join(volumes.absolute('pods/u/c'), 'd/b'))).toBe('2');
    // The directory stays mounted, but its files are deleted with the old tree.
    expect(await side.read(join(folder, 'b'))).not.toBe('2');
  });

  test('rejects a subPath that escapes the volume', async () => {
    await volumes.makeDirectory('pods/u/v', { mode: 0o777 });
    const at = volumes.absolute('pods/u/v');
    await side.write(join(side.outside, 'secret'), 'hands off');
    await side.link(join(at, 'abs'), side.outside);
    await side.link(join(at, 'up'), '../../../../outside');
    await side.link(join(at, 'round'), 'round');
    for (const out of ['abs', 'abs/secret', 'up', 'round', 'abs/made']) {
      await expect(volumes.bind(at, out, 'pods/u/parts/0')).rejects.toThrow(/is not within the volume/);
    }
    for (const out of ['..', 'a/../../b', '../v']) {
      await expect(volumes.bind(at, out, 'pods/u/parts/0')).rejects.toThrow(/contains '..'/);
    }
    await expect(volumes.bind(at, '/etc', 'pods/u/parts/0')).rejects.toThrow(/not relative/);
    expect(await side.read(join(side.outside, 'made'))).toBeUndefined();
    await volumes.remove('pods/u');
    expect(await side.read(join(side.outside, 'secret'))).toBe('hands off');
  });

  test('checks hostPath types and creates the paths of OrCreate types', async () => {
    const { outside } = side;
    const file = join(outside, 'file');
    await side.write(file, 'x');
    const stop = await side.socket(join(outside, 'socket'));
    await volumes.checkHostPath(join(outside, 'anything'), '');
    await volumes.checkHostPath(outside, 'Directory');
    await volumes.checkHostPath(outside, 'DirectoryOrCreate');
    await volumes.checkHostPath(file, 'File');
    await volumes.checkHostPath(join(outside, 'socket'), 'Socket');
    await volumes.checkHostPath('/dev/null', 'CharDevice');
    await volumes.checkHostPath(join(outside, 'a/b'), 'DirectoryOrCreate');
    expect(await side.mode(join(outside, 'a/b'))).toBe('755 0');
    await volumes.checkHostPath(join(outside, 'a/f'), 'FileOrCreate');
    expect(await side.read(join(outside, 'a/f'))).toBe('');
    await volumes.checkHostPath(file, 'FileOrCreate');
    expect(await side.read(file)).toBe('x');
    stop();
    const refused = (path: string, type: Parameters<Volumes['checkHostPath']>[1]) =>
      volumes.checkHostPath(path, type).then(
        () => 'taken',
        (error: Error) => error.message.replace(path, 'P'),
      );
    const none = join(outside, 'none');
    expect([
      await refused(none, 'Directory'),
      await refused(file, 'Directory'),
      await refused(file, 'DirectoryOrCreate'),
      await refused(outside, 'File'),
      await refused(outside, 'FileOrCreate'),
      await refused(none, 'File'),
      await refused(file, 'Socket'),
      await refused('/dev/null', 'BlockDevice'),
      await refused(file, 'CharDevice'),
    ]).toEqual([
      'hostPath type check failed: P is not a directory',
      'hostPath type check failed: P is not a directory',
      'hostPath type check failed: P is not a directory',
      'hostPath type check failed: P is not a file',
      'hostPath type check failed: P is not a file',
      'hostPath type check failed: P is not a file',
      'hostPath type check failed: P is not a socket file',
      'hostPath type check failed: P is not a block device',
      'hostPath type check failed: P is not a character device',
    ]);
    expect(await refused(join(outside, 'no/where'), 'FileOrCreate')).toMatch(
      /^cannot create hostPath: P: ENOENT$/,
    );
  });

  test('reports the disk usage of the files in a volume', async () => {
    await volumes.makeDirectory('pods/u/v', { mode: 0o777 });
    const before = await volumes.usageBytes('pods/u/v');
    await side.write(join(volumes.absolute('pods/u/v'), 'f'), 'x'.repeat(1_000_000));
    const after = await volumes.usageBytes('pods/u/v');
    expect(after - before).toBeGreaterThanOrEqual(1_000_000);
    expect(after - before).toBeLessThan(1_100_000);
    expect(await volumes.usageBytes('pods/none')).toBe(0);
  });

  test('reads host files and rejects volume paths outside its directory', async () => {
    expect(new TextDecoder().decode(await volumes.readMachine('/etc/hosts'))).toContain('localhost');
    expect(await volumes.readMachine('/etc/no-such-file')).toBeUndefined();
    expect(() => volumes.absolute('../x')).toThrow(/is not a path/);
    await expect(volumes.remove('/etc')).rejects.toThrow(/is not a path/);
  });
});

describeReal('on the machine', () => {
  let root: string;
  beforeEach(async () => {
    root = await mkdtemp(join(tmpdir(), 'troupe-volumes-'));
  });
  afterEach(async () => {
    await removeVolumes(join(root, 'v'));
    await rm(root, { recursive: true });
  });

  test('reuses existing mounts when the volumes are opened again', async () => {
    const first = await openVolumes(join(root, 'v'));
    await first.mountMemory('pods/u/m', { mode: 0o777 }, 65_536);
    await writeFile(join(first.absolute('pods/u/m'), 'f'), 'still here');
    const mounts = await mountsBelow(root);
    const second = await openVolumes(join(root, 'v'));
    expect(await mountsBelow(root)).toEqual(mounts);
    expect(mounts).toHaveLength(3);
    expect(await second.mountMemory('pods/u/m', { mode: 0o777 }, 65_536)).toBe(false);
    expect(await readFile(join(second.absolute('pods/u/m'), 'f'), 'utf8')).toBe('still here');
    await removeVolumes(join(root, 'v'));
    await removeVolumes(join(root, 'v'));
    expect(await mountsBelow(root)).toEqual([]);
    expect(await readdir(root)).toEqual([]);
  });

  test('fails instead of reporting 0 bytes if du fails', async () => {
    const volumes = await openVolumes(join(root, 'v'));
    await volumes.makeDirectory('d', { mode: 0o755 });
    const { PATH } = process.env;
    const programs = join(root, 'programs');
    await mkdir(programs);
    await writeFile(join(programs, 'du'), '#!/bin/sh\necho no room >&2; exit 3\n', { mode: 0o755 });
    process.env.PATH = `${programs}:${PATH}`;
    try {
      await expect(volumes.usageBytes('d')).rejects.toThrow('du failed: no room');
      expect(await volumes.usageBytes('none')).toBe(0);
    } finally {
      process.env.PATH = PATH;
    }
  });

  test('never deletes bind-mounted data when it removes a directory', async () => {
    const volumes = await openVolumes(join(root, 'v'));
    await mkdir(join(root, 'machine/x'), { recursive: true });
    await writeFile(join(root, 'machine/x/f'), 'precious');
    await volumes.bind(join(root, 'machine'), 'x', 'pods/u/parts/0');
    await volumes.remove('pods/u');
    expect(await readFile(join(root, 'machine/x/f'), 'utf8')).toBe('precious');
  });

  test('ignores and removes a partial tree left by a crash', async () => {
    const volumes = await openVolumes(join(root, 'v'));
    await volumes.makeDirectory('pods/u/c', { mode: 0o755 });
    await volumes.publish('pods/u/c', payload({ a: '1' }));
    const at = volumes.absolute('pods/u/c');
    await mkdir(join(at, '..half.abc'));
    await symlink('..half.abc', join(at, '..data_tmp'));
    await volumes.publish('pods/u/c', payload({ a: '2' }));
    expect(await readFile(join(at, 'a'), 'utf8')).toBe('2');
    expect((await readdir(at)).filter((one) => /half|tmp/.test(one))).toEqual([]);
    expect(dirname(await readlink(join(at, 'a')))).toBe('..data');
    expect((await lstat(join(at, '..data'))).isSymbolicLink()).toBe(true);
  });

  test('never exposes a partial update to a reader', async () => {
    const volumes = await openVolumes(join(root, 'v'));
    await volumes.makeDirectory('pods/u/c', { mode: 0o755 });
    const at = volumes.absolute('pods/u/c');
    const both = (value: string) => volumes.publish('pods/u/c', payload({ a: value, b: value }));
    await both('0');
    let isDone = false;
    const seen = new Set<string>();
    const reader = (async () => {
      while (!isDone) {
        const tree = await readlink(join(at, '..data'));
        const [a, b] = await Promise.all(
          ['a', 'b'].map((file) => readFile(join(at, tree, file), 'utf8').catch(() => 'gone')),
        );
        // A replaced tree may be deleted during the read. A tree that still exists is consistent.
        if (a !== 'gone' && b !== 'gone') expect(a).toBe(b);
        seen.add(await readFile(join(at, 'a'), 'utf8'));
      }
    })();
    for (let round = 1; round <= 40; round += 1) await both(String(round).repeat(10_000));
    isDone = true;
    await reader;
    expect(seen.size).toBeGreaterThan(1);
  });

  test('does not escape the volume if a symlink is swapped in during subPath resolution', async () => {
    const volumes = await openVolumes(join(root, 'v'));
    await volumes.makeDirectory('pods/u/v', { mode: 0o777 });
    await mkdir(join(root, 'outside'));
    await writeFile(join(root, 'outside/secret'), 'hands off');
    const at = join(volumes.absolute('pods/u/v'), 'd');
    let isDone = false;
    const swapper = (async () => {
      while (!isDone) {
        await rm(at, { recursive: true, force: true });
        await mkdir(at).catch(() => {});
        await rm(at, { recursive: true, force: true });
        await symlink(join(root, 'outside'), at).catch(() => {});
      }
    })();
    const outcomes = { inside: 0, refused: 0 };
    const expectedError = /not within the volume|ENOENT|ELOOP|No such file|changed while/;
    try {
      for (let round = 0; round < 60; round += 1) {
        const binding = volumes.bind(volumes.absolute('pods/u/v'), 'd', `pods/u/parts/${round}`);
        const found = await binding.then(
          (at) => readdir(at),
          (error: Error) => error.message,
        );
        if (typeof found === 'string') expect(found).toMatch(expectedError);
        else expect(found).toEqual([]);
        outcomes[typeof found === 'string' ? 'refused' : 'inside'] += 1;
      }
    } finally {
      isDone = true;
      await swapper;
    }
    expect(outcomes.inside + outcomes.refused).toBe(60);
  });

  test('rejects volumes that need mounts if the runtime cannot see them', async () => {
    const socket = join(root, 'runtime.sock');
    const listen = `require('node:net').createServer().listen(${JSON.stringify(socket)}, () => console.log('up'))`;
    const args = ['-m', '--propagation', 'private', process.execPath, '-e', listen];
    const runtime = spawn('unshare', args, { stdio: ['ignore', 'pipe', 'inherit'] });
    const ended = new Promise((resolve) => runtime.once('exit', resolve));
    try {
      await new Promise((resolve) => runtime.stdout.once('data', resolve));
      const hidden = await openVolumes(join(root, 'v'), socket);
      await hidden.makeDirectory('pods/u/d', { mode: 0o777 });
      const expectedError = /cannot see mounts under/;
      await expect(hidden.mountMemory('pods/u/m', { mode: 0o777 })).rejects.toThrow(expectedError);
      await expect(hidden.makeDirectory(`${IN_MEMORY}/u/s`, { mode: 0o777 })).rejects.toThrow(expectedError);
      await expect(hidden.bind(hidden.absolute('pods/u/d'), 'x', 'pods/u/parts/0')).rejects.toThrow(
        expectedError,
      );
      expect(() => hidden.mountPoint('claims/u/d')).toThrow(expectedError);
    } finally {
      runtime.kill('SIGKILL');
      await ended;
    }
    const here = createServer().listen(socket.replace('runtime', 'here'));
    await once(here, 'listening');
    const seen = await openVolumes(join(root, 'v'), socket.replace('runtime', 'here'));
    expect(await seen.mountMemory('pods/u/m', { mode: 0o777 })).toBe(true);
    here.close();
  });
});
