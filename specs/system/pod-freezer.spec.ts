// The freezer on each cgroup version that this machine has: no crash or hang leaves a process frozen.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { CGROUP_ROOT, isCgroupV2 } from '../../drivers/runtime/cgroups/cgroups.ts';
import { thawPods, whileFrozen } from '../../drivers/runtime/cgroups/freezer.ts';
import { commandLine, withDescendants } from '../../messaging/system/processes.ts';

jest.setTimeout(60_000);
const PARENT = `/troupe-freezer-${process.pid}`;
const GROUP = `${PARENT}/pod1`;
const LONG_MS = 600_000;

describe.each([CGROUP_ROOT, join(CGROUP_ROOT, 'unified')].filter(existsSync))('%s', (root) => {
  const folder = join(root, isCgroupV2(root) ? '' : 'freezer', GROUP);
  let echo: ChildProcess;
  const answer = () => {
    echo.stdin!.write('x');
    return once(echo.stdout!, 'data').then(String);
  };

  beforeAll(() => {
    mkdirSync(folder, { recursive: true });
    echo = spawn('cat');
    writeFileSync(join(folder, 'cgroup.procs'), String(echo.pid));
  });

  afterAll(async () => {
    await thawPods(PARENT, root);
    echo.kill('SIGKILL');
    await once(echo, 'exit');
    for (const one of [folder, join(folder, '..')]) rmdirSync(one);
  });

  test('freezes during the work, and thaws after its end or its error', async () => {
    const state = join(folder, isCgroupV2(root) ? 'cgroup.events' : 'freezer.state');
    const work = async () => expect(readFileSync(state, 'utf8')).toMatch(/FROZEN|frozen 1/);
    expect(await whileFrozen([GROUP, `${PARENT}/absent`], LONG_MS, work, root)).toBe(true);
    expect(await answer()).toBe('x');
    await expect(
      whileFrozen([GROUP], LONG_MS, () => Promise.reject(new Error('failed')), root),
    ).rejects.toThrow('failed');
    expect(await answer()).toBe('x');
  });

  test('reports work that outlasts the limit', async () => {
    expect(await whileFrozen([GROUP], 300, async () => void (await answer()), root)).toBe(false);
  });

  test('thaws if the guard is killed', async () => {
    const work = async () => {
      const children = withDescendants([process.pid]);
      process.kill(-children.find((pid) => commandLine(pid).includes('troupe-freezer'))!, 'SIGKILL');
      await answer();
    };
    expect(await whileFrozen([GROUP], LONG_MS, work, root)).toBe(false);
  });

  test.each([
    ['SIGKILL', LONG_MS],
    ['SIGSTOP', 2_000],
  ])('thaws after the caller gets %s', async (signal, maxMs) => {
    const program = ['specs/support/typescript-hook.cjs', resolve('specs/support/freezing-process.ts')];
    const caller = spawn(process.execPath, [...program, root, GROUP, String(maxMs), signal], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    try {
      await once(caller.stdout, 'data');
      expect(await answer()).toBe('x');
    } finally {
      caller.kill('SIGKILL');
    }
  });
});
