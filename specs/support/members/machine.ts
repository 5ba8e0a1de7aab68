// A machine on which a user runs the member commands: a loopback address of this one, or a machine of a lab.
import { setTimeout as sleep } from 'node:timers/promises';
import { statePaths } from '../../../daemon/state/state-directory.ts';
import { isAlive, roleProcesses, serverProcesses } from '../../../daemon/supervision/roles.ts';
import { runProgram } from '../../../messaging/system/programs.ts';
import { newerServer } from '../newer-server.ts';
import { type CommandResult, MAIN, until } from '../real-cluster.ts';

const COMMAND_MS = 300_000;
const POLL_MS = 1_500;
export const WAIT = ['--wait', '240s'];

export interface MemberRow {
  readonly name: string;
  readonly status: string;
  readonly store: string;
}

export interface MemberTable {
  readonly quorum: boolean;
  readonly failuresTolerated: number;
  readonly members: readonly MemberRow[];
}

export class Machine {
  readonly name: string;
  readonly address: string;
  readonly directory: string;
  /** The installed release. */
  main = MAIN;
  /** The words that run a program on this machine. */
  readonly enter: () => readonly string[];

  constructor(name: string, address: string, directory: string, enter: () => readonly string[] = () => []) {
    this.name = name;
    this.address = address;
    this.directory = directory;
    this.enter = enter;
  }

  /** Makes the Kubernetes API reachable from outside a lab's machine. */
  get apiListen(): string[] {
    return ['--api-listen', `${this.address}:6443`];
  }

  /** Runs `troupe`, by default with this machine's state directory. */
  async run(args: readonly string[], env: object = {}, directory = this.directory): Promise<CommandResult> {
    const variables = Object.entries({ ...newerServer, ...env }).map(([name, value]) => `${name}=${value}`);
    const troupe = [process.execPath, this.main, ...args, ...(directory ? ['--directory', directory] : [])];
    const [program, ...words] = [...this.enter(), 'env', ...variables, ...troupe];
    const { exitCode: code, stdout, stderr } = await runProgram(program!, words, undefined, COMMAND_MS);
    return { code, stdout, stderr };
  }

  /** Like `run`, but throws on failure. Resolves to the standard output. */
  async must(...input: Parameters<Machine['run']>): Promise<string> {
    const { code, stdout, stderr } = await this.run(...input);
    if (code === 0) return stdout;
    throw new Error(`${this.name}: troupe ${input[0].join(' ')} ended with ${code}\n${stdout}${stderr}`);
  }

  /** Runs the command that `troupe member invite` printed. */
  join(invitation: string, flags: readonly string[] = [], env: object = {}): Promise<CommandResult> {
    const [variable, , ...words] = invitation.trim().split(' ');
    // These machines share the real machine's /etc, so they must not install a unit.
    const args = words.map((word) => (word === '--systemd' ? '--detach' : word));
    // Several machines share the loopback interface, and all share the hostname.
    const listen = this.enter().length === 0 ? ['--listen', this.address] : [];
    const own = ['--node', this.name, '--runtime', 'simulated', ...listen, ...WAIT];
    return this.run([...args, ...own, ...flags], { TROUPE_TOKEN: variable!.split('=')[1], ...env });
  }

  async members(): Promise<MemberTable> {
    const { stdout, stderr } = await this.run(['member', 'list', '-o', 'json']);
    if (stdout === '') throw new Error(stderr);
    return JSON.parse(stdout);
  }

  untilHealthy(count: number): Promise<MemberTable> {
    const poll = async () => {
      const table = await this.members();
      const isHealthy =
        table.members.length === count && table.members.every((one) => one.status === 'Healthy');
      // Each poll starts a process.
      return isHealthy ? table : sleep(POLL_MS, undefined);
    };
    return until(`${count} members are healthy`, poll, COMMAND_MS);
  }

  /** Kills the processes of the state directory. */
  async crash(): Promise<void> {
    const roles = roleProcesses(this.directory).map(({ pid }) => pid);
    const pids = [...roles, ...serverProcesses(statePaths(this.directory).nats)];
    for (const signal of ['SIGSTOP', 'SIGKILL']) for (const pid of pids) process.kill(pid, signal);
    await until(`${this.name} is off`, () => !pids.some(isAlive) || undefined);
  }
}
