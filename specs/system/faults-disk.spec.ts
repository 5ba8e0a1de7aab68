// A cluster whose directory is a disk of its own, and that disk full: what was stored is there when there is room
// again, without anybody's help, and `down` empties the disk. Another name than the default, which no flag repeats.
import { rm } from 'node:fs/promises';
import path from 'node:path';
import { runProgram } from '../../actors/node/drivers/runtime/programs.ts';
import { placeOf } from '../../daemon/place.ts';
import { troupe, until } from '../support/real-cluster.ts';

const DIRECTORY = '/tmp/troupe-full-disk';

async function program(name: string, args: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await runProgram(name, args);
  if (exitCode !== 0) throw new Error(`${name}: ${stderr}`);
}

beforeAll(async () => {
  await program('mkdir', ['-p', DIRECTORY]);
  await program('mount', ['-t', 'tmpfs', '-o', 'size=48m,mode=700', 'tmpfs', DIRECTORY]);
});

afterAll(async () => {
  await program('umount', [DIRECTORY]);
  await rm(DIRECTORY, { recursive: true });
});

test('a store that died of a full disk is started again, and down leaves an empty disk', async () => {
  const flags = ['--directory', DIRECTORY, '--cluster', 'full', '--runtime', 'simulated', '--node', 'n1'];
  expect(await troupe(['up', '--detach', ...flags])).toMatchObject({ code: 0 });
  const fill = path.join(DIRECTORY, 'fill');
  const ask = (...args: string[]) => troupe(['--context-file', placeOf(DIRECTORY).context, ...args]);
  try {
    expect(await ask('create', 'configmap', 'kept', '--from-literal=a=1')).toMatchObject({ code: 0 });
    await runProgram('dd', ['if=/dev/zero', `of=${fill}`, 'bs=64k', 'count=2000']);
    const refused = await ask(
      '--request-timeout',
      '5s',
      'create',
      'configmap',
      'refused',
      `--from-literal=a=${'x'.repeat(100_000)}`,
    );
    expect(refused.code).toBe(1);
    await rm(fill);
    const back = async () => {
      const { code, stderr } = await ask(
        '--request-timeout',
        '5s',
        'create',
        'configmap',
        'later',
        '--from-literal=a=1',
      );
      return code === 0 || stderr.includes('already exists') ? true : undefined;
    };
    await until('the cluster stores again', back, 90_000);
    const { stdout } = await ask('get', 'configmaps', '-o', 'name');
    expect(stdout).toContain('configmap/kept');
  } finally {
    const down = await troupe(['down', '--directory', DIRECTORY]);
    expect([down.code, down.stdout]).toEqual([0, 'cluster "full" is down\n']);
  }
  expect((await runProgram('ls', ['-A', DIRECTORY])).stdout).toBe('');
}, 180_000);
