// What remains of a command in its container and in containerd's shim, after its client or its agent has gone.
import fs, { readdirSync, readlinkSync, writeFileSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { CGROUP_ROOT, isCgroupV2 } from '../../drivers/runtime/cgroups/cgroups.ts';
import { connectCri } from '../../drivers/runtime/cri/cri.ts';
import { retry } from '../../messaging/retry.ts';
import { statOf } from '../../messaging/system/process-state.ts';
import { until } from '../support/real-cluster.ts';
import { type RealRuntime, startRealRuntime } from '../support/real-runtime.ts';

jest.setTimeout(120_000);

/** Prints more than the pipes hold, once /go exists. */
const BACKGROUND = '(until rm /go; do sleep 0.2; done; head -c 500000 /dev/zero && touch /done) &';
const NESTED = `trap '' HUP; sh -c 'setsid sleep 4321; sleep 4321'; sleep 4321`;

let real: RealRuntime;
let containerId: string;
let shim: number;
let atStart: object;

const STREAMS = { tty: false, stdin: true, stdout: true, stderr: true };
const exec = (script: string, runtime = real.runtime, more = {}) =>
  runtime.exec({ ...STREAMS, containerId, command: ['sh', '-c', script], ...more });
const holds = async (script: string) =>
  (await real.runtime.execSync(containerId, ['sh', '-c', script], 30)).exitCode === 0;
const untilHolds = (script: string) =>
  until(script, () =>
    holds(script).then(
      (is) => is || undefined,
      () => undefined,
    ),
  );
const untilStarted = () => untilHolds('ps -o args | grep -qx "sleep 4321"');
const untilKilled = () => untilHolds('! ps -o args | grep -q "[s]leep 4321"');

/** Starts a command that the driver does not find in /proc, as with gVisor. */
async function execHidden(script: string, runtime = real.runtime) {
  const read = jest.spyOn(fs, 'readFileSync').mockImplementation(() => {
    throw Object.assign(new Error('hidden'), { code: 'ENOENT' });
  });
  const command = await exec(script, runtime);
  await command.endInput();
  const files = read.mock.calls.map(([file]) => file);
  read.mockRestore();
  expect(files).toContainEqual(expect.stringMatching(/^\/proc\//));
  return command;
}

function remains() {
  const open = readdirSync(`/proc/${shim}/fd`).map((fd) => readlinkSync(`/proc/${shim}/fd/${fd}`));
  const ownPipe = open.find((file) => file.endsWith(`${containerId}-stdout`))!;
  return {
    // Some shims close the named input pipe of a terminal only in their next garbage collection.
    pipes: open.filter((file) => /^pipe:|troupe-command.*std(out|err)|ptmx/.test(file)),
    records: readdirSync(ownPipe.replace(/(\/[^/]+){2}$/, '')).filter((name) => name.includes('command')),
  };
}

beforeAll(async () => {
  real = await startRealRuntime();
  const { runtime } = real;
  const names = { name: 'box', namespace: 'default', uid: 'uid-box', hostname: 'box', attempt: 0 };
  const pod = { ...names, logDirectory: `${real.directory}/logs`, cgroupParent: `${real.cgroupRoot}/box` };
  const main = {
    name: 'main',
    attempt: 0,
    image: await runtime.pullImage('busybox'),
    // The shell reaps orphans, which would use up the PIDs.
    command: ['sh', '-c', 'sleep 999 & wait'],
    resources: { oomScoreAdj: 998 },
  };
  containerId = await runtime.createContainer(await runtime.runPodSandbox(pod), main, pod);
  await runtime.startContainer(containerId);
  writeFileSync(`${CGROUP_ROOT}${isCgroupV2() ? '' : '/pids'}${pod.cgroupParent}/pids.max`, '128');
  shim = statOf((await runtime.containerStatus(containerId)).pid!)!.parent;
  atStart = remains();
});
afterEach(() =>
  retry({ clock: real.clock, delayMs: 100, withinMs: 20_000 }, undefined, () =>
    expect(remains()).toEqual(atStart),
  ),
);
afterAll(async () => expect(await real.remove()).toEqual([]));

test.each([false, true])(
  'a command with unread input and output leaves nothing, terminal %s',
  async (tty) => {
    const command = await exec('yes & yes >&2 & sleep 1; sleep 4321', real.runtime, { tty, stderr: !tty });
    void command.write(Buffer.alloc(1_000_000, 'x'));
    await untilStarted();
    expect(remains().records).toHaveLength(tty ? 2 : 3);
    command.close();
    await untilKilled();
  },
);

test.each(['sleep 1; cat /proc/self/oom_score_adj', '(sleep 1; cat /proc/self/oom_score_adj) &'])(
  "a command has its container's OOM score: %s",
  async (script) => {
    const command = await exec(script);
    const output = await text(command.stdout);
    command.close();
    expect(output).toBe('998\n');
  },
);

test('commands that never start leave nothing', async () => {
  (await exec('sleep 4321')).close();
  await expect((await exec('', real.runtime, { command: ['nosuch'] })).exited).rejects.toThrow('nosuch');
  await untilKilled();
});

test('a process in the background can write after its command was closed', async () => {
  const command = await exec(BACKGROUND);
  expect(await command.exited).toBe(0);
  command.close();
  await untilHolds('touch /go');
  await untilHolds('rm /done');
});

describe('a kill ends every process of the command, and no other', () => {
  const processes = async () => {
    const { stdout } = await real.runtime.execSync(containerId, ['ps', '-o', 'stat,args'], 30);
    return String(stdout).match(/^[^Z]\S* +.*(4321|777)\b.*/gm) ?? [];
  };

  beforeAll(async () => {
    const other = await exec('setsid sleep 777 >/dev/null 2>&1 &');
    await other.exited;
    other.close();
  });

  test.each([
    [
      'children that start meanwhile',
      'for i in 1 2 3 4 5 6; do while :; do sleep 4321 & kill -9 $!; wait $!; done & done',
    ],
    ['an orphan that ignores SIGHUP', "trap '' HUP; (sleep 4321 &)"],
    ['a daemon', "trap '' HUP; (setsid sleep 4321 >/dev/null 2>&1 &)"],
    ['an orphan that has reset its limits', "trap '' HUP; (ulimit -x unlimited && sleep 4321 &)"],
    ['a child that its trap starts', "trap '(setsid sleep 4321 &); exit' HUP"],
    ['a fork loop', "trap '' HUP; f() { while :; do (f &) ; sleep 1; done; }; (f 2>/dev/null &)"],
    ['a process that moves from session to session', `export S='setsid sh -c "$S" 4321 &'; sh -c "$S"`],
  ])('%s', async (_, script) => {
    const beside = await exec('cat; exit 3');
    await beside.write(Buffer.alloc(0));
    const command = await exec(`${script}\nsleep 4321 & echo started; wait`);
    await command.stdout[Symbol.asyncIterator]().next();
    await real.clock.sleep(1_500);
    command.close();
    await untilOnlyOthers();
    await beside.endInput();
    expect(await beside.exited).toBe(3);
    beside.close();
  });

  test('after its own has exited, if it ends with its outputs', async () => {
    const script = "trap '' HUP; setsid sleep 4321 &";
    const command = await exec(script, real.runtime, { endsWithOutputs: true });
    expect(await command.exited).toBe(0);
    await untilStarted();
    command.close();
    await untilOnlyOthers();
  });

  test.each([
    ['keep its outputs open', 'sleep 4321 | cat; true'],
    ['have no output', "trap '' HUP; sleep 4321 >/dev/null 2>&1; true"],
  ])('at the timeout of two probes whose children %s', async (_, script) => {
    const probe = () => real.runtime.execSync(containerId, ['sh', '-c', script], 4).catch((error) => error);
    const probes = Promise.all([probe(), probe()]);
    const beside = await exec('sleep 776 >/dev/null 2>&1 & sleep 3');
    await beside.exited;
    beside.close();
    // The runtime has answered. The deadline of the call has another message.
    for (const error of await probes)
      expect(error).toMatchObject({ message: expect.stringContaining('timeout 4s exceeded') });
    await untilOnlyOthers();
    expect(await holds("kill $(ps -o pid,args | awk '$3 == 776 { print $1 }')")).toBe(true);
  });

  test('but a daemon outlasts its terminal', async () => {
    const script =
      '(setsid sleep 4320 </dev/null >/dev/null 2>&1 &); (trap "" HUP; sleep 4321 &); sleep 4321';
    const command = await exec(script, real.runtime, { tty: true, stderr: false });
    await untilHolds('ps -o args | grep -qx "sleep 4320"');
    await untilStarted();
    command.close();
    await untilOnlyOthers();
    expect(await holds("kill $(ps -o pid,args | awk '$3 == 4320 { print $1 }')")).toBe(true);
  });

  /** A process that keeps forking can hide from `ps`, but not from the check of the outputs after each test. */
  const untilOnlyOthers = () =>
    retry({ clock: real.clock, delayMs: 200, withinMs: 30_000 }, undefined, async () =>
      expect(await processes()).toEqual([expect.stringMatching(/^S +sleep 777$/)]),
    );
});

test("kills the descendants of a command that the machine's /proc lacks, and no other command", async () => {
  const command = await execHidden(NESTED);
  await untilStarted();
  const other = await exec('cat; exit 3');
  await other.write(Buffer.alloc(0));
  command.close();
  await untilKilled();
  await other.endInput();
  expect(await other.exited).toBe(3);
  other.close();
});

test('a new connection ends unfinished commands, and keeps a process in the background', async () => {
  const earlier = connectCri({ socket: real.containerd.socket, clock: real.clock });
  const finished = await exec(BACKGROUND, earlier);
  await finished.exited;
  // Without its process, the closed connection cannot kill the command, as after a crash.
  const unfinished = await execHidden(NESTED, earlier);
  earlier.close();
  finished.close();
  unfinished.close();
  await untilStarted();
  await real.runtime.endCommands!(containerId);
  await untilKilled();
  await untilHolds('touch /go');
  await untilHolds('rm /done');
});

test('a command that a restart of containerd interrupts leaves nothing', async () => {
  const command = await exec(NESTED);
  await untilStarted();
  await real.kill();
  await expect(command.exited).rejects.toMatchObject({ code: 'RUNTIME' });
  await real.revive();
  await untilKilled();
});
