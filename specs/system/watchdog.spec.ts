// The supervisor tells a hung process from a slow one. The processes are real, and the limits are short.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import {
  type Activity,
  untilHung,
  WATCHDOG_LIMITS,
  watchdogEnvironment,
  watchedProcess,
} from '../../daemon/supervision/watchdog.ts';
import type { Clock } from '../../messaging/ports.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { injectLimits } from '../support/limits.ts';

const LISTEN = `net.createServer((socket) => socket.destroy()).listen('\\0' + process.env.TROUPE_WATCHDOG_SOCKET);`;
const children: ChildProcess[] = [];

afterEach(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
});

async function start(code: string, listen = LISTEN): Promise<number> {
  const program = `${listen} setInterval(() => {}, 1e6); process.stdout.write('.', () => { ${code} })`;
  const child = spawn(process.execPath, ['-e', program], { env: watchdogEnvironment() });
  children.push(child);
  await once(child.stdout, 'data');
  return child.pid!;
}

/** A clock that ends the watch after this many checks. */
function countChecks(checks: number, sleep: Clock['sleep']) {
  const done = new AbortController();
  let count = 0;
  const clock = {
    async sleep(ms: number) {
      await sleep(ms);
      if (++count > checks) done.abort();
    },
  } as Clock;
  return { clock, signal: done.signal, count: () => count };
}

function isHung(pid: number, checks: number, keepsStopped = false): Promise<boolean> {
  injectLimits(WATCHDOG_LIMITS, { checkMs: 20, hungMs: 200 });
  const { clock, signal } = countChecks(checks, (ms) => systemClock().sleep(ms));
  return untilHung(watchedProcess(pid, signal), { clock, signal, keepsStopped });
}

test.each([
  ['is stopped', "process.kill(process.pid, 'SIGSTOP')"],
  ['is in an endless loop', 'for (;;);'],
  ['is deadlocked', 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)'],
])('a process that %s is hung', async (_, code) => {
  expect(await isHung(await start(code), 1_000)).toBe(true);
});

test.each([
  ['is idle', '', LISTEN],
  ['is busy between answers', 'setInterval(() => { for (let n = 0; n < 1e7; n++); })', LISTEN],
  ['is of a release that does not listen', '', ''],
])('a process that %s is not hung', async (_, code, listen) => {
  expect(await isHung(await start(code, listen), 30)).toBe(false);
});

test('a stopped process is not hung in a lab', async () => {
  expect(await isHung(await start("process.kill(process.pid, 'SIGSTOP')"), 30, true)).toBe(false);
});

/** Each script stalls `mnt`, prints a line, and ends the stall when its input closes. */
const STALLS = {
  disk: `truncate -s 8M disk; mkfs.ext4 -q disk; mkdir mnt; mount disk mnt
    fsfreeze -f mnt; echo; read -r line || true; fsfreeze -u mnt`,
  share: `mkdir data mnt; bindfs -f data mnt & until mountpoint -q mnt; do sleep 0.1; done
    kill -STOP $!; echo; read -r line || true; kill -KILL $!`,
};

test.each([
  ['disk', '(disk sleep)'],
  ['share', '(sleeping)'],
] as const)('a process that waits for a stalled %s is not hung', async (kind, state) => {
  const folder = await mkdtemp('/tmp/troupe-watchdog-');
  const shell = spawn('unshare', ['--mount', 'sh', '-ec', STALLS[kind]], { cwd: folder });
  const exited = once(shell, 'exit');
  try {
    await Promise.race([once(shell.stdout, 'data'), exited]);
    const pid = await start(`fs.writeFileSync('/proc/${shell.pid}/root${folder}/mnt/file', '')`);
    expect(await isHung(pid, 50)).toBe(false);
    expect(readFileSync(`/proc/${pid}/status`, 'utf8')).toContain(state);
  } finally {
    shell.stdin.end();
    await exited;
    await rm(folder, { recursive: true });
  }
});

describe('without an answer', () => {
  async function checksUntilHung(activity: (check: number) => Activity): Promise<number | undefined> {
    const { clock, signal, count } = countChecks(1_000, async () => {});
    const watched = { ask: () => new Promise<void>(() => {}), activity: () => activity(count()) };
    return (await untilHung(watched, { clock, signal, keepsStopped: false })) ? count() : undefined;
  }

  test('time counts in checks, so a pause of the whole computer is one of twelve', async () => {
    expect(await checksUntilHung(() => ({ state: 'stopped', cpuMs: 0 }))).toBe(12);
  });

  test('a starved process gets a minute of CPU time', async () => {
    expect(await checksUntilHung((check) => ({ state: 'busy', cpuMs: 90_000 + check * 100 }))).toBe(601);
  });
});
