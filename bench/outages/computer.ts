// A state directory on loopback, in which a benchmark runs `troupe` as a user does.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { readMembership } from '../../daemon/members/list.ts';
import { type StateDirectory, statePaths } from '../../daemon/state/state-directory.ts';
import { programPath, roleProcesses, serverProcesses } from '../../daemon/supervision/roles.ts';
import { allServerProcesses } from '../../daemon/terminate-servers.ts';
import { poll } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { signalProcess } from '../../messaging/system/processes.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { type Mirror, startMirror } from '../mirror.ts';
import { CLUSTER, type Target, withNewerServer } from '../testbed.ts';

const COMMAND_MS = 240_000;
const UP = ['up', '--detach', '--wait', '200s'];
const SIMULATED = '--runtime=simulated';

/** A manifest with these objects. */
export const listOf = (items: readonly object[]) => JSON.stringify({ apiVersion: 'v1', kind: 'List', items });

/** Runs the command of the release whose entry point is `main`. Resolves to its output. */
export async function troupe(args: readonly string[], input?: string, main = programPath()): Promise<string> {
  const { NATS_SERVER, PATH } = withNewerServer();
  const variables = [`PATH=${PATH}`, ...(NATS_SERVER ? [`NATS_SERVER=${NATS_SERVER}`] : [])];
  const words = [...variables, process.execPath, main, ...args];
  const { exitCode, stdout, stderr } = await runProgram('env', words, input, COMMAND_MS);
  if (exitCode !== 0) throw new Error(`troupe ${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

export class Computer implements Disposable {
  readonly name: string;
  readonly paths: StateDirectory;
  /** The entry point of the installed release. */
  main = programPath();
  /** Only a node with real containers has one. */
  #mirror: Mirror | undefined;

  constructor(name: string) {
    this.name = name;
    this.paths = statePaths(mkdtempSync(`/tmp/troupe-bench-${name}-`));
    process.once('exit', this[Symbol.dispose]);
  }

  /** The name of its nats-server among the members. */
  get server(): string {
    return readMembership(this.paths.nats)!.self;
  }

  /** An administrator's connection to its own nats-server. The client learns of the others from that server. */
  get target(): Target & { servers: string } {
    const { server, creds } = JSON.parse(readFileSync(this.paths.context, 'utf8'));
    return { servers: server.split(',')[0], creds };
  }

  run(args: readonly string[], input?: string): Promise<string> {
    return troupe([...args, '--directory', this.paths.directory], input, this.main);
  }

  async up(): Promise<void> {
    await this.run([...UP, this.#mirror?.flag ?? SIMULATED, '--cluster', CLUSTER, '--node', this.name]);
  }

  /** Starts a node with real containers in place of a simulated one. It needs root. */
  async upWithContainers(): Promise<void> {
    this.#mirror = await startMirror();
    await this.up();
  }

  async apply(objects: readonly object[]): Promise<void> {
    await troupe(['--context-file', this.paths.context, 'apply', '-f', '-'], listOf(objects), this.main);
  }

  /** Joins the others as members, one after the other. */
  async addMembers(others: readonly Computer[]): Promise<void> {
    const [token] = /troupe1\.\S+/.exec(await this.run(['member', 'invite', '--listen', '127.0.0.1']))!;
    for (const other of others)
      await other.run(
        [...UP, SIMULATED, '--join', '--token-file', '-', '--node', other.name, '--listen', '127.0.0.1'],
        token,
      );
    await this.untilMembersAreHealthy();
  }

  async untilMembersAreHealthy(): Promise<void> {
    const policy = { clock: systemClock(), delayMs: 1_000, withinMs: COMMAND_MS };
    const isHealthy = () => this.run(['member', 'list']).then(Boolean, () => false);
    if (!(await poll(policy, undefined, isHealthy))) throw new Error('the members are not healthy');
  }

  /** Issues a service's credential for a kind. Resolves to the path of its file. */
  async credentialFor(kind: string): Promise<string> {
    const folder = join(this.paths.directory, 'service');
    await this.run(['credential', 'create', 'service', '--kind', kind, '--nats', folder]);
    return JSON.parse(readFileSync(join(folder, 'context.json'), 'utf8')).creds;
  }

  /** Signals its supervisor, host, agent and nats-server. */
  signal(name: NodeJS.Signals): void {
    const roles = roleProcesses(this.paths.directory).map(({ pid }) => pid);
    for (const pid of [...roles, ...allServerProcesses(this.paths.nats)]) signalProcess(pid, name);
  }

  /** The supervisor starts it again. */
  killServer(): void {
    for (const pid of serverProcesses(this.paths.nats)) signalProcess(pid, 'SIGKILL');
  }

  #removeContainers(mirror: Mirror): void {
    mirror[Symbol.dispose]();
    const down = ['down', '--yes', '--volumes', '--grace-period', '0', '--directory', this.paths.directory];
    spawnSync(process.execPath, [this.main, ...down], { timeout: COMMAND_MS });
  }

  readonly [Symbol.dispose] = (): void => {
    process.off('exit', this[Symbol.dispose]);
    // A running supervisor would start the others again.
    this.signal('SIGSTOP');
    this.signal('SIGKILL');
    if (this.#mirror) this.#removeContainers(this.#mirror);
    if (process.env.KEEP) console.error(`the logs of ${this.name} are in ${this.paths.directory}`);
    else rmSync(this.paths.directory, { recursive: true, force: true, maxRetries: 5 });
  };
}
