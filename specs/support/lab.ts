// A lab as a user runs it: `lab up` of the compiled command, with real machines, nats-server and containerd. `remove`
// tears it down and reports any leftovers.
import { existsSync } from 'node:fs';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import path from 'node:path';
import { type Client, clientOf } from '../../client/index.ts';
import { loadContext } from '../../daemon/context.ts';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { cgroupFolders } from '../../drivers/runtime/cgroups/cgroups.ts';
import { readLab } from '../../lab/machines/lab.ts';
import { type LabPlan, labPaths, namespaceOf, SWITCH, uplinkName } from '../../lab/machines/plan.ts';
import { enterMachineCommand } from '../../lab/machines/power.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import { type ProgramResult, runProgram } from '../../messaging/system/programs.ts';
import { newerServer } from './newer-server.ts';
import { type CommandResult, MAIN, troupe } from './real-cluster.ts';

export interface SpecLab {
  readonly name: string;
  readonly plan: LabPlan;
  readonly client: Client;
  readonly nats: NatsWorld;
  /** Runs `troupe lab WORD… --name … --directory …`, and throws if it fails. */
  lab(...words: string[]): Promise<CommandResult>;
  troupe(...args: string[]): Promise<CommandResult>;
  /** Runs a program on a machine or on the switch. */
  on(machine: string, ...words: string[]): Promise<ProgramResult>;
  /** Runs `troupe` on a member, with its state directory, and throws if it fails. `main` selects another release. */
  onMember(machine: string, line: string, main?: string): Promise<string>;
  /** Runs a program in a pod. Returns its output, or undefined if it fails. */
  inPod(pod: string, ...words: string[]): Promise<string | undefined>;
  /** Tears the lab down. Resolves to a description of each leftover. */
  remove(): Promise<string[]>;
}

/**
 * `flags` are extra flags for `lab up`, such as `--nodes 2`. Most specs test Troupe itself, so the profile is `troupe`
 * unless they set another. `--nats`, `--leaf` and `--members` use the newer nats-server.
 */
export async function startLab(...flags: string[]): Promise<SpecLab> {
  const directory = await mkdtemp('/tmp/tlab-');
  const name = `spec${process.pid}`;
  const labFlags = ['--name', name, '--directory', directory];
  const lab = async (...words: string[]) => {
    const more = ['--nats', '--leaf', '--members'].some((flag) => words.includes(flag)) ? newerServer : {};
    const result = await troupe(['lab', ...words, ...labFlags], () => {}, more);
    if (result.code !== 0)
      throw new Error(`lab ${words.join(' ')}: ${result.code}\n${result.stdout}${result.stderr}`);
    return result;
  };
  const remove = async () => {
    const machineDirectories = await machineFolders(directory);
    const { code, stderr } = await troupe(['lab', 'down', ...labFlags]);
    const left = await labLeftovers(name, directory, machineDirectories);
    await rm(directory, { recursive: true, force: true });
    return code === 0 ? left : [`lab down ended with ${code}: ${stderr}`, ...left];
  };
  try {
    await lab('up', '--image', 'busybox', '--profile', 'troupe', ...flags);
  } catch (error) {
    await remove();
    throw error;
  }
  const plan = readLab(directory)!;
  const { context: contextFile } = labPaths(directory);
  const { server, creds, ca, cluster } = (await loadContext(contextFile))!;
  const clock = systemClock();
  const random = systemRandom();
  const servers = server.split(',');
  const nats = await connectNats({ servers, creds, ca, name: 'spec', clock, random, trace: silentTrace });
  const client = clientOf({ bus: nats.bus, clock, random, cluster });
  return {
    name,
    plan,
    client,
    nats,
    lab,
    troupe: (...args) => troupe(['--context-file', contextFile, ...args]),
    on: (machine, ...words) => runOn(plan, machine, words),
    async onMember(machine, line, main = MAIN) {
      const command = [
        process.execPath,
        main,
        ...line.split(' '),
        '--directory',
        path.join(directory, machine),
      ];
      const { code, stdout, stderr } = await troupe(['lab', 'exec', ...labFlags, machine, '--', ...command]);
      if (code !== 0) throw new Error(`${machine}: troupe ${line}: ${code}\n${stdout}${stderr}`);
      return stdout;
    },
    async inPod(pod, ...words) {
      await using process = await client.exec(pod, words);
      let text = '';
      for await (const bytes of process.stdout) text += new TextDecoder().decode(bytes);
      return (await process.exit) === 0 ? text.trim() : undefined;
    },
    async remove() {
      await client.close();
      await nats.close();
      return remove();
    },
  };
}

async function runOn(plan: LabPlan, machine: string, words: readonly string[]): Promise<ProgramResult> {
  const prefix = enterMachineCommand(labPaths(plan.directory).machine(machine));
  if (!prefix) throw new Error(`${machine} is off`);
  const [program, ...args] = [...prefix, ...words];
  return runProgram(program!, args);
}

async function machineFolders(directory: string): Promise<string[]> {
  const names = await readdir(directory, { withFileTypes: true }).catch(() => []);
  return names.filter((entry) => entry.isDirectory()).map(({ name }) => path.join(directory, name));
}

/** Lists the processes, mounts, network resources, cgroups and files of the lab that still exist. */
export async function labLeftovers(
  name: string,
  directory: string,
  machines: readonly string[],
): Promise<string[]> {
  const found: string[] = [];
  for (const pid of await readdir('/proc')) {
    if (!/^\d+$/.test(pid) || Number(pid) === process.pid) continue;
    const line = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
    if (line.includes(`${directory}/`)) found.push(`process ${pid}: ${line.replaceAll('\0', ' ')}`);
  }
  const has = (text: string, word: string) => text.split('\n').filter((line) => line.includes(word));
  found.push(...has(await readFile('/proc/self/mountinfo', 'utf8'), directory));
  found.push(...has((await runProgram('ip', ['netns', 'list'])).stdout, namespaceOf(name, '')));
  found.push(...has((await runProgram('ip', ['-o', 'link'])).stdout, uplinkName(name)));
  found.push(...has((await runProgram('ip', ['route'])).stdout, uplinkName(name)));
  const cached = await readdir('/var/lib/cni/results').catch(() => [] as string[]);
  const rules = (await runProgram('nft', ['list', 'ruleset'])).stdout;
  for (const machine of machines) {
    const { bridge, cgroupRoot } = nodeResourceNames(machine);
    found.push(...(await cgroupFolders(cgroupRoot)));
    found.push(...cached.filter((file) => file.startsWith(bridge)), ...has(rules, bridge));
  }
  if (existsSync(directory)) found.push(`directory ${directory}`);
  return found;
}

export { SWITCH };
