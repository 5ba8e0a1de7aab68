// A cluster whose state directory is on a separate disk that fills up. Writes resume without a manual restart once
// there is space, and `down` empties the disk. `down` must find the cluster's name without a flag.
import { rm, statfs } from 'node:fs/promises';
import path from 'node:path';
import { connectWithContext } from '../../daemon/connect.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { clock, codeOf } from '../conformance/worlds.ts';
import { troupe, until } from '../support/real-cluster.ts';

const DIRECTORY = '/tmp/troupe-full-disk';
const MIB = 2 ** 20;

async function runOrThrow(name: string, args: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await runProgram(name, args);
  if (exitCode !== 0) throw new Error(`${name}: ${stderr}`);
}

beforeAll(async () => {
  await runOrThrow('mkdir', ['-p', DIRECTORY]);
  await runOrThrow('mount', ['-t', 'tmpfs', '-o', 'size=64m,mode=700', 'tmpfs', DIRECTORY]);
});

afterAll(async () => {
  await runOrThrow('umount', [DIRECTORY]);
  await rm(DIRECTORY, { recursive: true });
});

test('a store recovers from a full disk, and down leaves an empty disk', async () => {
  const flags = ['--directory', DIRECTORY, '--cluster', 'full', '--runtime', 'simulated', '--node', 'n1'];
  const fill = path.join(DIRECTORY, 'fill');
  const leaveFree = async (bytes: number) => {
    await rm(fill, { force: true });
    const { bavail, bsize } = await statfs(DIRECTORY);
    await runOrThrow('fallocate', ['-l', String(bavail * bsize - bytes), fill]);
  };
  await leaveFree(4 * MIB);
  expect(await troupe(['up', '--detach', ...flags])).toMatchObject({ code: 0 });
  const runTroupe = (...args: string[]) => troupe(['--context-file', statePaths(DIRECTORY).context, ...args]);
  try {
    expect(await runTroupe('create', 'configmap', 'kept', '--from-literal=a=1')).toMatchObject({ code: 0 });
    expect(await runTroupe('create', 'configmap', 'deleted')).toMatchObject({ code: 0 });
    await leaveFree(1.5 * MIB);
    expect(await runTroupe('create', 'configmap', 'refused')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('the store is full: the disk of the state directory'),
    });
    expect(await runTroupe('delete', 'configmap', 'deleted')).toMatchObject({ code: 0 });
    await rm(fill);

    // A client that cannot check the disk's free space writes more than was free at startup, until the disk is full.
    const contextFile = statePaths(DIRECTORY).context;
    const signal = AbortSignal.abort();
    const { nats } = await connectWithContext({
      contextFile,
      name: 'spec',
      clock,
      trace: silentTrace,
      signal,
    });
    try {
      const bucket = await nats.store.bucket('troupe_full');
      const put = () => codeOf(bucket.put('filler._.large', new Uint8Array(MIB)));
      for (let count = 0; count < 14; count += 1) expect(await put()).toBe('none');
      await runProgram('dd', ['if=/dev/zero', `of=${fill}`, 'bs=64k', 'count=2000']);
      expect(await put()).not.toBe('none');
    } finally {
      await nats.close();
    }
    await rm(fill);
    const acceptsWrites = async () => {
      const { code, stderr } = await runTroupe(
        '--request-timeout',
        '5s',
        'create',
        'configmap',
        'later',
        '--from-literal=a=1',
      );
      return code === 0 || stderr.includes('already exists') ? true : undefined;
    };
    await until('the cluster stores again', acceptsWrites, 90_000);
    const { stdout } = await runTroupe('get', 'configmaps', '-o', 'name');
    expect(stdout.match(/kept|deleted|refused|later/g)).toEqual(['kept', 'later']);
  } finally {
    const down = await troupe(['down', '--yes', '--directory', DIRECTORY]);
    expect([down.code, down.stdout]).toEqual([0, 'cluster "full" is down\n']);
  }
  expect((await runProgram('ls', ['-A', DIRECTORY])).stdout).toBe('');
}, 180_000);
