// The program that embeds a node can use up its file descriptors.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

test("without file descriptors, a driver's call fails with the cause, and the process goes on", () => {
  const hook = join(__dirname, '../../support/typescript-hook.cjs');
  const args = ['--nofile=256', process.execPath, hook, './no-descriptors-process.ts'];
  const { status, stdout, stderr } = spawnSync('prlimit', args, { encoding: 'utf8', env: process.env });
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  const cause = expect.stringContaining('EMFILE');
  expect(JSON.parse(stdout)).toEqual({
    program: cause,
    tool: cause,
    import: cause,
    share: cause,
    path: cause,
    relay: false,
    containerd: cause,
    task: cause,
    shims: cause,
  });
});
