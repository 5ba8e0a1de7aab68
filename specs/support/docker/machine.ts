// A Debian 13 machine with a real dockerd or Podman, in network, mount, PID and cgroup namespaces of its own. It has no
// route to other hosts, and shares /tmp and the checkout with this computer. Everything in it ends with its first process.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { CGROUP_ROOT, isCgroupV2, removeCgroup } from '../../../drivers/runtime/cgroups/cgroups.ts';
import { podCgroups } from '../../../drivers/runtime/cgroups/pod-cgroups.ts';
import { withDescendants } from '../../../messaging/system/processes.ts';
import { runProgram } from '../../../messaging/system/programs.ts';
import { condaProgram } from '../conda-programs.ts';
import { type IsolatedMachine, shellOf, storeImages } from '../isolated-machine.ts';
import { MAIN, until } from '../real-cluster.ts';

export const CHECKOUT = path.resolve(__dirname, '../../..');
/** The machine's own address, and the only name that its DNS server resolves. */
export const MACHINE = { address: '198.51.100.1', name: 'laptop.example' };
/** Flags with which a node in a container pulls busybox and the pause image from the machine. */
export const MIRROR_FLAGS = `--registry-mirror _default=http://${MACHINE.address}:5000`;
export const DOCKER_TIMEOUT_MS = 900_000;
const EVENTUALLY_SECONDS = 180;

export type Engine = 'docker' | 'podman';

/** Scripts run as root. `as-user COMMAND` runs as a user of the group `docker`. */
export interface DockerMachine extends IsolatedMachine {
  /** A program on this computer that runs its arguments in the machine. */
  readonly enter: string;
}

/** `disk` gets the engines' data, and stays after the machine is removed. `engines` is the root file system. */
export async function bootMachine(engine: Engine, engines: string, disk: string): Promise<DockerMachine> {
  const directory = await mkdtemp('/tmp/troupe-docker-');
  await chmod(directory, 0o1777);
  await storeImages(directory);
  const group = `/${path.basename(directory)}`;
  const cgroups = (await createCgroups(group)).join(' ');
  const node = realpathSync(condaProgram('node-26'));
  const PATH = `${directory}/bin:${path.dirname(node)}:/usr/sbin:/usr/bin:/sbin:/bin`;
  const join = (child: string) => `for group in ${cgroups}; do echo 0 >$group${child}/cgroup.procs; done`;
  const unshare = ['unshare', '--net', '--mount', '--uts', '--ipc', '--pid', '--kill-child'];
  const boot = ['sh', '-ec', `${join('')}; exec unshare --cgroup sh "$@"`, 'sh', `${__dirname}/boot.sh`];
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...unshare, ...boot, ...sharedDirectories(node)], {
    stdio: ['ignore', 'ignore', 'pipe'],
    env: {
      PATH,
      ENGINE: engine,
      ENGINES: engines,
      DISK: disk,
      DIRECTORY: directory,
      CGROUPS: cgroups,
      ADDRESS: MACHINE.address,
      NAME: MACHINE.name,
    },
  });
  let errors = '';
  child.stderr.on('data', (chunk) => (errors += chunk));
  const exited = once(child, 'exit');
  const firstProcess = () => (child.exitCode === null ? withDescendants([child.pid!])[1] : undefined);
  const remove = async () => {
    const pid = firstProcess();
    if (pid !== undefined) process.kill(pid, 'SIGKILL');
    await exited;
    await removeCgroup(group);
    await rm(directory, { recursive: true, force: true });
  };
  try {
    await until(
      'the machine boots',
      () => existsSync(`${directory}/booted`) || (child.exitCode ?? undefined),
    );
    const pid = firstProcess();
    if (pid === undefined) throw new Error(`the first process of the machine has exited: ${errors}`);
    await writeScripts(`${directory}/bin`, {
      enter: `${join('/init')}
        exec nsenter -t ${pid} -m -n -p -u -i -C env -i -C ${directory} HOME=/root PATH='${PATH}' "$@"`,
      'as-user': 'exec setpriv --reuid user --regid user --init-groups env HOME=/home/user USER=user "$@"',
      troupe: `exec node '${MAIN}' "$@"`,
    });
    const enter = `${directory}/bin/enter`;
    const shell = shellOf(
      (script, input) => runProgram(enter, ['sh', '-ec', script], input, DOCKER_TIMEOUT_MS),
      EVENTUALLY_SECONDS,
    );
    await shell.eventually(`${engine} version || { tail dockerd.log; false; }`);
    return { directory, pid, enter, ...shell, remove };
  } catch (error) {
    await remove();
    throw error;
  }
}

async function writeScripts(folder: string, scripts: Readonly<Record<string, string>>): Promise<void> {
  await mkdir(folder);
  for (const [name, text] of Object.entries(scripts))
    await writeFile(`${folder}/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
}

/** Entries of the cache can be links to directories outside the checkout. */
function sharedDirectories(node: string): string[] {
  const cache = `${CHECKOUT}/node_modules/.cache`;
  const cached = readdirSync(cache).map((name) => realpathSync(`${cache}/${name}`));
  const others = [...cached, path.resolve(node, '../..')].filter((one) => !one.startsWith(`${CHECKOUT}/`));
  return ['/tmp', CHECKOUT, ...others.filter((one) => statSync(one).isDirectory())];
}

/** Returns the group's directory in each hierarchy. The machine's own processes run in its child `init`. */
async function createCgroups(group: string): Promise<string[]> {
  const hierarchies = readdirSync(CGROUP_ROOT, { withFileTypes: true }).filter((one) => one.isDirectory());
  // By default, a whole machine would get the CPU time of one process on a busy computer.
  const unlimited = { cpuQuotaMicros: undefined, memoryBytes: undefined, processes: undefined };
  await podCgroups().bound(group, { ...unlimited, cpuShares: 8 * 1_024 });
  const names = isCgroupV2() ? [''] : hierarchies.map(({ name }) => name);
  for (const name of names) await mkdir(path.join(CGROUP_ROOT, name, group, 'init'), { recursive: true });
  // On cgroup v1, a cpuset accepts no process until it has CPUs and memory nodes.
  const inherit = `cd ${CGROUP_ROOT}/cpuset && for file in cpuset.cpus cpuset.mems; do
    cat $file >.${group}/$file; cat $file >.${group}/init/$file; done`;
  if (names.includes('cpuset')) await runProgram('sh', ['-c', inherit]);
  return names.map((name) => path.join(CGROUP_ROOT, name, group));
}
