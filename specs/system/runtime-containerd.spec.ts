// Behaviour that only the real runtime has: a private containerd that outlives its agent, and is cleaned up completely
// however it exits.
import { spawn } from 'node:child_process';
import { mkdir, readdir, readFile, readlink, rm, stat, writeFile } from 'node:fs/promises';
import path from 'node:path';
import type { SandboxConfig } from '../../actors/node/ports/runtime.ts';
import { removeCgroup } from '../../drivers/runtime/cgroups/cgroups.ts';
import { startContainerd } from '../../drivers/runtime/containerd/containerd.ts';
import { containerdPaths } from '../../drivers/runtime/containerd/containerd-config.ts';
import { findContainerd, shimsOf } from '../../drivers/runtime/containerd/containerd-processes.ts';
import { hungContainerd } from '../../drivers/runtime/containerd/containerd-removal.ts';
import { withLostSandboxRecovery } from '../../drivers/runtime/containerd/lost-sandboxes.ts';
import { watchMissedExits } from '../../drivers/runtime/containerd/missed-exits.ts';
import { reapStrayShims } from '../../drivers/runtime/containerd/stray-shims.ts';
import { withSyncedLayers } from '../../drivers/runtime/containerd/synced-layers.ts';
import { silentTrace } from '../../index.ts';
import { poll } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/clock.ts';
import { commandLine, processPolling } from '../../messaging/system/processes.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { type RealRuntime, startRealRuntime } from '../support/real-runtime.ts';

const FORWARDING = '/proc/sys/net/ipv4/ip_forward';
const HOST_PORT = 39_180;
const TIMEOUT_MS = 60_000;

function podOf(real: RealRuntime, name: string, hostPort?: number): SandboxConfig {
  return {
    name,
    namespace: 'default',
    uid: `uid-${name}`,
    attempt: 0,
    hostname: name,
    logDirectory: path.join(real.directory, 'logs', name),
    cgroupParent: `${real.cgroupRoot}/${name}`,
    portMappings: hostPort === undefined ? [] : [{ protocol: 'TCP', containerPort: 80, hostPort }],
  };
}

async function runSleeper(real: RealRuntime, name: string, hostPort?: number): Promise<string> {
  const config = podOf(real, name, hostPort);
  const image = await real.runtime.pullImage('busybox');
  const sandbox = await real.runtime.runPodSandbox(config);
  const command = ['sh', '-c', 'sleep 3600 & sleep 3600'];
  const id = await real.runtime.createContainer(
    sandbox,
    { name: 'main', attempt: 0, image, command },
    config,
  );
  await real.runtime.startContainer(id);
  return id;
}

/**
 * Deletes the OCI runtime's state for a sandbox, as happens when deleting a task takes longer than containerd's
 * timeout.
 */
async function deleteRuntimeState(real: RealRuntime, sandbox: string): Promise<void> {
  const [program, ...argv] = real.containerd.enter(['rm', '-r', `/run/containerd/runc/k8s.io/${sandbox}`]);
  expect(await runProgram(program!, argv)).toMatchObject({ exitCode: 0, stderr: '' });
}

/** portmap's chains exist only while some node on this machine uses a host port. */
async function expectNoIdleChains(): Promise<void> {
  const rules = await natRules();
  expect(rules.includes('-N CNI-HOSTPORT-DNAT')).toBe(rules.includes('-A CNI-HOSTPORT-DNAT'));
}

const natRules = async () => (await runProgram('iptables', ['-w', '-t', 'nat', '-S'])).stdout;

test(
  'an image is pulled again after a power cut has lost the files of its blobs',
  async () => {
    const real = await startRealRuntime();
    const paths = containerdPaths(real.containerdDirectory);
    const options = { paths, clock: systemClock(), trace: silentTrace };
    const startAgent = () => withSyncedLayers({ ...real.runtime, close() {} }, options);
    try {
      (await startAgent()).close();
      await real.runtime.pullImage('busybox');
      await rm(path.join(paths.root, 'io.containerd.content.v1.content/blobs'), { recursive: true });
      (await startAgent()).close();
      const id = await runSleeper(real, 'after-cut');
      expect(await real.runtime.containerStatus(id)).toMatchObject({ state: 'running' });
    } finally {
      expect(await real.remove()).toEqual([]);
    }
  },
  TIMEOUT_MS,
);

test(
  'a sandbox whose OCI runtime state is lost can still be stopped and removed',
  async () => {
    const real = await startRealRuntime();
    try {
      const runtime = withLostSandboxRecovery(real.runtime, real.containerd.socket, real.clock);
      const id = await runSleeper(real, 'forgotten');
      const { pid = 0 } = await runtime.containerStatus(id);
      const [sandbox] = await runtime.listPodSandbox();
      await deleteRuntimeState(real, sandbox!.id);
      const failure = { code: 'RUNTIME', message: expect.stringContaining(sandbox!.id) };
      // containerd 2 reports no error, and waits for the sandbox's exit.
      if (/^v?1\./.test((await runtime.version()).runtimeVersion))
        await expect(runtime.stopPodSandbox(sandbox!.id)).rejects.toMatchObject(failure);
      const removed = async () => {
        await runtime.stopPodSandbox(sandbox!.id);
        await runtime.removePodSandbox(sandbox!.id);
        return true;
      };
      expect(
        await poll(processPolling(real.clock, 30_000), undefined, () => removed().catch(() => false)),
      ).toBe(true);
      expect(await runtime.listPodSandbox()).toEqual([]);
      expect(commandLine(pid)).toEqual([]);
      expect(shimsOf(real.containerd.socket)).toEqual([]);
    } finally {
      expect(await real.remove()).toEqual([]);
    }
  },
  TIMEOUT_MS,
);

/**
 * Restarts containerd, and kills the container after containerd has begun to wait for its task, but before it has stored
 * the container. containerd writes the container's status in between, which a frozen file system delays.
 */
async function killDuringRecovery(real: RealRuntime, id: string): Promise<void> {
  const { pid = 0 } = await real.runtime.containerStatus(id);
  const paths = containerdPaths(real.containerdDirectory);
  const folder = path.join(paths.root, 'io.containerd.grpc.v1.cri/containers', id);
  const shim = String(shimsOf(paths.socket)[0]);
  const shell = async (script: string) =>
    expect(
      await runProgram('nsenter', [
        '-t',
        shim,
        '-m',
        'sh',
        '-ec',
        script,
        'sh',
        folder,
        `${real.directory}/disk`,
      ]),
    ).toMatchObject({ exitCode: 0 });
  const isBlocked = async () => {
    const threads = `/proc/${findContainerd(paths.config)}/task`;
    const waits = (await readdir(threads).catch(() => [])).map((one) =>
      readFile(`${threads}/${one}/wchan`, 'utf8').catch(() => ''),
    );
    return (await Promise.all(waits)).some((wait) => wait.includes('percpu_rwsem'));
  };
  await real.kill();
  await shell(`mkfs.ext4 -q -d "$1" "$2" 4M; mount -o loop "$2" "$1"; fsfreeze --freeze "$1"`);
  const revived = real.revive();
  try {
    expect(await poll(processPolling(real.clock, 30_000), undefined, isBlocked)).toBe(true);
    process.kill(pid, 'SIGKILL');
    await real.clock.sleep(2_000);
  } finally {
    await shell('fsfreeze --unfreeze "$1"');
    await revived;
    await shell('umount "$1"');
  }
}

test(
  'an exit while containerd is down or starting is noticed, and keeps its exit code',
  async () => {
    const real = await startRealRuntime();
    const stop = new AbortController();
    try {
      const { runtime, clock } = real;
      const paths = containerdPaths(real.containerdDirectory);
      const id = await runSleeper(real, 'missed');
      const unseen = await runSleeper(real, 'unseen');
      const other = await runSleeper(real, 'other');
      expect(await hungContainerd(paths, clock)).toBeUndefined();
      await killDuringRecovery(real, id);
      const stateOf = (one: string) =>
        poll(processPolling(clock, 30_000), undefined, () =>
          runtime.containerStatus(one).catch(() => undefined),
        );
      await stateOf(id);
      // containerd 2 handles this exit again a moment later.
      if (/^v?1\./.test((await runtime.version()).runtimeVersion)) {
        const problem = `has missed the exit of container "main" (${id.slice(0, 12)})`;
        const watched = new Promise((resolve) => {
          void watchMissedExits(
            { socket: paths.socket, clock, signal: stop.signal, isJustLaunched: true },
            resolve,
          );
        });
        expect(await hungContainerd(paths, clock)).toEqual({ pid: real.containerd.pid, problem });
        expect(await watched).toBe(problem);
      } else {
        expect(await hungContainerd(paths, clock)).toBeUndefined();
        expect(await stateOf(id)).toMatchObject({ state: 'exited', exitCode: 137 });
      }

      const { pid } = await runtime.containerStatus(unseen);
      await real.kill();
      process.kill(pid!, 'SIGKILL');
      await clock.sleep(2_000);
      await real.revive();
      expect(await stateOf(id)).toMatchObject({ state: 'exited', exitCode: 137 });
      expect(await stateOf(unseen)).toMatchObject({ state: 'exited', exitCode: 137, reason: 'Error' });
      expect(await stateOf(other)).toMatchObject({ state: 'running' });
    } finally {
      stop.abort();
      expect(await real.remove()).toEqual([]);
    }
  },
  2 * TIMEOUT_MS,
);

test(
  'terminates a shim without a sandbox, and keeps shims that have one',
  async () => {
    const real = await startRealRuntime();
    const stop = new AbortController();
    try {
      const { runtime, clock, containerd } = real;
      const { pid = 0 } = await runtime.containerStatus(await runSleeper(real, 'served'));
      const serving = shimsOf(containerd.socket);
      const argv = ['-c', 'sleep 3600 & wait', '-id', 'f'.repeat(64), '-address', containerd.socket];
      const stray = spawn('/bin/sh', argv, { argv0: 'containerd-shim-runc-v2', stdio: 'ignore' });
      const exitSignal = new Promise((resolve) => stray.once('exit', (_code, by) => resolve(by)));
      const logged: string[] = [];
      const log = (line: string) => logged.push(line);
      const { socket } = containerd;
      void reapStrayShims({ runtime, socket, clock, signal: stop.signal, log, checkIntervalMs: 100 });
      expect(await exitSignal).toBe('SIGKILL');
      expect(logged).toEqual([`terminating shim ${stray.pid}, which no longer has a sandbox`]);
      expect(shimsOf(socket)).toEqual(serving);
      expect(commandLine(pid)).not.toEqual([]);
    } finally {
      stop.abort();
      expect(await real.remove()).toEqual([]);
    }
  },
  TIMEOUT_MS,
);

test(
  'containerd has its own session and mount namespace, and the next agent adopts it',
  async () => {
    const real = await startRealRuntime();
    try {
      const { pid } = real.containerd;
      const fields = (await readFile(`/proc/${pid}/stat`, 'utf8')).split(') ')[1]!.split(' ');
      expect({ group: Number(fields[2]), session: Number(fields[3]) }).toEqual({ group: pid, session: pid });
      expect(await readlink(`/proc/${pid}/ns/mnt`)).not.toBe(await readlink('/proc/self/ns/mnt'));
      expect((await stat(path.join(real.containerdDirectory, 'config.toml'))).mode & 0o777).toBe(0o600);
      expect((await stat(real.containerdDirectory)).mode & 0o077).toBe(0);

      const id = await runSleeper(real, 'adopted');
      const before = await real.runtime.containerStatus(id);
      const again = await real.revive();
      expect({ adopted: again.adopted, pid: again.pid }).toEqual({ adopted: true, pid });
      expect((await real.runtime.containerStatus(id)).pid).toBe(before.pid);

      await rm(containerdPaths(real.containerdDirectory).pid);
      expect(await real.revive()).toMatchObject({ adopted: true, pid });

      const [program, ...args] = again.enter(['readlink', '/proc/self/ns/mnt']);
      expect((await runProgram(program!, args)).stdout.trim()).toBe(await readlink(`/proc/${pid}/ns/mnt`));

      await again.stop();
      await again.exited;
      const restarted = await real.revive();
      expect(restarted.adopted).toBe(false);
      expect(await readlink(`/proc/${restarted.pid}/ns/mnt`)).toBe(
        await readlink(`/proc/${shimsOf(restarted.socket)[0]}/ns/mnt`),
      );
    } finally {
      expect(await real.remove()).toEqual([]);
    }
  },
  TIMEOUT_MS,
);

test(
  'cleanup after kill -9 removes a pod with a host port and child processes',
  async () => {
    const real = await startRealRuntime();
    try {
      await runSleeper(real, 'ported', HOST_PORT);
      expect(await natRules()).toContain(`name: \\"${real.bridge}\\"`);
      expect(await readFile(FORWARDING, 'utf8')).toBe('1\n');
      await real.kill();
      expect(shimsOf(real.containerd.socket)).toHaveLength(1);
    } finally {
      expect(await real.remove()).toEqual([]);
    }
    await expectNoIdleChains();
  },
  TIMEOUT_MS,
);

test(
  'cleanup is forced when containerd can no longer start',
  async () => {
    const real = await startRealRuntime();
    try {
      await runSleeper(real, 'forced', HOST_PORT + 1);
      await real.kill();
      await writeFile(containerdPaths(real.containerdDirectory).config, 'version = "none"\n');
    } finally {
      expect(await real.remove()).toEqual([]);
    }
    await expectNoIdleChains();
  },
  TIMEOUT_MS,
);

test(
  'a failed containerd start reports its last log lines, and a too long path is rejected',
  async () => {
    const clock = systemClock();
    const long = path.join('/tmp', 'a'.repeat(100));
    await expect(startContainerd({ directory: long, cniConfDir: long, clock })).rejects.toMatchObject({
      code: 'SETUP',
      message: expect.stringMatching(
        /path is too long for containerd's sockets by 23 bytes\. Choose a shorter/,
      ),
    });
    const real = await startRealRuntime();
    try {
      await real.kill();
      // containerd fails if its state directory is a file.
      await runProgram('rm', ['-rf', path.join(real.containerdDirectory, 'state')]);
      await writeFile(path.join(real.containerdDirectory, 'state'), '');
      await expect(real.revive()).rejects.toMatchObject({
        code: 'SETUP',
        message: expect.stringMatching(/^containerd exited immediately\. Last lines of .*not a directory/s),
      });
    } finally {
      expect(await real.remove()).toEqual([]);
    }
  },
  TIMEOUT_MS,
);

test(
  'reports a full disk as diskFull, and works again once there is space',
  async () => {
    const mebibyte = 1024 * 1024;
    const real = await startRealRuntime({ diskBytes: 2 * mebibyte });
    try {
      await expect(real.runtime.pullImage('busybox')).rejects.toMatchObject({
        code: 'RUNTIME',
        message: expect.stringContaining('no space left on device'),
        details: { kind: 'diskFull', call: 'PullImage' },
      });
      const { root } = containerdPaths(real.containerdDirectory);
      const [program, ...args] = real.containerd.enter([
        'mount',
        '-o',
        `remount,size=${64 * mebibyte}`,
        root,
      ]);
      expect(await runProgram(program!, args)).toMatchObject({ exitCode: 0 });
      const id = await runSleeper(real, 'later');
      expect((await real.runtime.containerStatus(id)).state).toBe('running');
    } finally {
      expect(await real.remove()).toEqual([]);
    }
  },
  TIMEOUT_MS,
);

test(
  'applies the sandbox and container configuration',
  async () => {
    const real = await startRealRuntime();
    try {
      const image = await real.runtime.pullImage('busybox');
      const volume = path.join(real.directory, 'volume');
      await mkdir(volume);
      await writeFile(path.join(volume, 'greeting'), 'hello');
      const config: SandboxConfig = {
        ...podOf(real, 'configured'),
        dns: { servers: ['10.96.0.10'], searches: ['default.svc.cluster.local'], options: ['ndots:5'] },
        sysctls: { 'net.core.somaxconn': '77' },
      };
      const sandbox = await real.runtime.runPodSandbox(config);
      const id = await real.runtime.createContainer(
        sandbox,
        {
          name: 'main',
          attempt: 0,
          image,
          command: ['sh', '-c'],
          args: ['echo "out $GREETING"; echo err >&2; exec sleep 3600'],
          workingDir: '/tmp',
          env: [{ name: 'GREETING', value: 'hi = "there"' }],
          mounts: [{ containerPath: '/volume', hostPath: volume, readonly: true }],
          logPath: 'main/0.log',
          resources: { cpuPeriodMicros: 100_000, cpuQuotaMicros: 50_000, memoryLimitBytes: 64 * 1024 * 1024 },
          security: {
            runAsUser: 1000,
            runAsGroup: 1001,
            supplementalGroups: [1002],
            readonlyRootFilesystem: true,
            noNewPrivileges: true,
            dropCapabilities: ['ALL'],
          },
        },
        config,
      );
      await real.runtime.startContainer(id);
      const shell = async (script: string) => {
        const { stdout } = await real.runtime.execSync(id, ['sh', '-c', `{ ${script}; } 2>&1`], 10);
        return Buffer.from(stdout).toString().trim();
      };
      expect(await shell('id -u; id -g; id -G')).toBe('1000\n1001\n1001 1002');
      expect(await shell('pwd; hostname; cat /volume/greeting')).toBe('/tmp\nconfigured\nhello');
      expect(await shell('touch /volume/x; touch /x')).toMatch(/\/volume\/x: Read-only.*\n.*\/x: Read-only/);
      expect(await shell('cat /etc/resolv.conf')).toBe(
        'search default.svc.cluster.local\nnameserver 10.96.0.10\noptions ndots:5',
      );
      expect(await shell('cat /proc/sys/net/core/somaxconn')).toBe('77');
      expect(await shell('grep -E "CapBnd|NoNewPrivs|Seccomp:" /proc/self/status | tr "\\t" " "')).toBe(
        'CapBnd: 0000000000000000\nNoNewPrivs: 1\nSeccomp: 2',
      );
      // The container has its own PID namespace, without the pause process.
      expect(await shell('cat /proc/1/comm')).toBe('sleep');
      const log = await readFile(path.join(config.logDirectory, 'main/0.log'), 'utf8');
      expect(
        log
          .split('\n')
          .map((line) => line.replace(/^\S+ /, ''))
          .sort(),
      ).toEqual(['', 'stderr F err', 'stdout F out hi = "there"']);
    } finally {
      expect(await real.remove()).toEqual([]);
    }
  },
  TIMEOUT_MS,
);

test('removeCgroup rejects the root cgroup and ignores a missing one', async () => {
  await expect(removeCgroup('/')).rejects.toThrow('root control group');
  await expect(removeCgroup('/../..')).rejects.toThrow('root control group');
  await removeCgroup('/troupe-nosuch/group');
});
