// Runs restic on one repository. Passwords reach it in its environment, and keys in deleted files that the agent holds
// open, so no command line has them, and a crash leaves none behind.

import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { checkRepositorySecret, SECRET_FILES } from '../../../actors/node/ports/snapshot-rules.ts';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { poll } from '../../../messaging/retry.ts';
import type { SerialQueue } from '../../../messaging/serial-queue.ts';
import type { ProgramResult } from '../../../messaging/system/programs.ts';
import { timestamp } from '../../../schemas/time.ts';
import { backendOf, PRUNE_FAILED } from '../../../schemas/volume/restic.ts';
import type { Catalogue, StoredSnapshot } from '../../../schemas/volume/snapshot-tags.ts';
import { isAboutOneSnapshot, plainCause, unreadableIn, withoutJson } from './restic-errors.ts';
import { causeOf, outputOf, runTool, type ToolOptions } from './tool.ts';

const LIST_TIMEOUT_MS = 120_000;
/** Deleting a snapshot needs the repository for itself, so it waits for other nodes, and they wait for it. */
const LOCK_WAIT = { delayMs: 5_000, withinMs: 120_000 };
const LOCKED = /repository is already locked/;
const DAMAGED = /repository contains errors|LoadIndex returned errors/;
const NO_REPOSITORY = /Is there a repository at the following location\?\s+.*/;
// Troupe never runs `restic init`. Two nodes that did so at once would damage the repository, and a directory whose
// disk is not mounted would get one on the machine that it is meant to outlive.
const ADVICE = [
  [/signed by unknown authority/, 'add that authority to the Secret as "ca.crt"'],
  [
    /(bucket|key|file) does not exist|no such file/,
    'check the location; a new repository needs "restic init"',
  ],
] as const;
/** For one command line. */
const MAX_IDS = 1_000;
const INCOMPLETE = 3;
const NOT_FOUND = 127;
const INHERITED = /^((https?|no)_proxy|SSL_CERT_(FILE|DIR)|TMPDIR)$/i;
/** restic can exit before it has passed on the errors of ssh, so ssh writes them to a file. */
const SSH_LOG = 'ssh-log';
const SSH_OPTIONS = [
  'BatchMode=yes',
  'IdentitiesOnly=yes',
  'StrictHostKeyChecking=yes',
  'UpdateHostKeys=no',
  'ConnectTimeout=20',
  'ServerAliveInterval=20',
];

export interface ResticOptions {
  readonly repository: string;
  readonly secrets: Readonly<Record<string, string>>;
  /** Without it, restic uses no cache. */
  readonly cacheDirectory?: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

type RunOptions = Pick<ToolOptions, 'cwd' | 'timeoutMs' | 'onOutput'>;

/** Errors of every method: VolumeProblem with restic's reason. */
export class Restic {
  private readonly options: ResticOptions;

  constructor(options: ResticOptions) {
    checkRepositorySecret(options.repository, options.secrets);
    this.options = options;
  }

  /** Lists all snapshots, or the one with this ID. */
  list(id?: string): Promise<Catalogue> {
    return this.listSome(id ? [id] : []);
  }

  /** Without IDs, lists all. */
  private async listSome(ids: readonly string[]): Promise<Catalogue> {
    const result = await this.run(['snapshots', '--no-lock', '--json', ...ids], {
      timeoutMs: LIST_TIMEOUT_MS,
    });
    if (result.exitCode === 1 && isAboutOneSnapshot(result.stderr))
      return ids.length === 1
        ? { snapshots: [], unreadable: unreadableIn(result.stderr) }
        : this.listInHalves(ids.length > 0 ? ids : await this.snapshotIds());
    // restic 0.14 only warns if the listing itself fails.
    const exitCode = result.stderr.includes('could not load snapshots') ? 1 : result.exitCode;
    const text = outputOf(`reading the repository ${this.options.repository}`, { ...result, exitCode });
    const listed: { id: string; time: string; tags?: string[] }[] = JSON.parse(text) ?? [];
    const snapshots = listed.map(({ id, time, tags = [] }) => ({ id, tags, takenAt: Date.parse(time) }));
    return { snapshots, unreadable: unreadableIn(result.stderr) };
  }

  /** Isolates the snapshots at which restic stops, with a few runs for each. */
  private async listInHalves(ids: readonly string[]): Promise<Catalogue> {
    const size = Math.min(Math.ceil(ids.length / 2), MAX_IDS);
    const parts: Catalogue[] = [];
    for (let at = 0; at < ids.length; at += size) parts.push(await this.listSome(ids.slice(at, at + size)));
    return {
      snapshots: parts.flatMap(({ snapshots }) => snapshots),
      unreadable: parts.flatMap(({ unreadable }) => unreadable),
    };
  }

  private async snapshotIds(): Promise<string[]> {
    const result = await this.run(['list', 'snapshots', '--no-lock'], { timeoutMs: LIST_TIMEOUT_MS });
    return (
      outputOf(`reading the repository ${this.options.repository}`, result).match(/^[\da-f]{64}$/gm) ?? []
    );
  }

  /** Stores the folder `name` of `cwd` as `/name`. */
  async backUp(cwd: string, name: string, { tags, takenAt }: Omit<StoredSnapshot, 'id'>): Promise<void> {
    const time = timestamp(takenAt).replace('T', ' ').replace('Z', '');
    // The files are copies, so their inodes and ctimes cannot show that they are unchanged.
    const args = ['backup', '--force', '--json', '--time', time, '--tag', tags.join(), name];
    const result = await this.runWithLock(args, { cwd });
    const id = /"snapshot_id":"(\w+)"/.exec(result.stdout)?.[1];
    if (result.exitCode === INCOMPLETE && id) await this.forget(id);
    outputOf('restic backup', result);
  }

  /** Takes no lock, so it only reads. restic verifies what it reads, so a concurrent prune can only fail it. */
  async restore(id: string, target: string): Promise<void> {
    outputOf('restic restore', await this.run(['restore', '--no-lock', id, '--target', target]));
  }

  /** Reads all of a snapshot's data. Resolves to the cause if that fails. */
  async readBack(id: string): Promise<string | undefined> {
    const result = await this.run(['dump', '--no-lock', id, '/'], { onOutput: () => {} });
    return result.exitCode === 0 ? undefined : causeOf(result);
  }

  /** Resolves to the damage. A lock would stop all snapshots, so a second run rules out a concurrent prune instead. */
  async check(): Promise<string | undefined> {
    const args = ['check', '--no-lock'];
    let result = await this.run(args);
    if (DAMAGED.test(result.stderr)) result = await this.run(args);
    if (DAMAGED.test(result.stderr)) return causeOf(result);
    outputOf('restic check', result);
    return undefined;
  }

  /** Deletes the snapshot, but not its data. */
  async forget(id: string, inTurn?: SerialQueue): Promise<void> {
    const result = await this.runWithLock(['forget', id], {}, inTurn);
    // Another node has deleted it.
    if (isAboutOneSnapshot(result.stderr) && unreadableIn(result.stderr).length === 0) return;
    // restic 0.18 only warns if the server refuses.
    outputOf(
      'restic forget',
      result.stderr.includes('unable to remove') ? { ...result, exitCode: 1 } : result,
    );
  }

  /** Deletes the data that no snapshot uses. Resolves to the failure, unless its cause is a lock or a shutdown. */
  async prune(inTurn: SerialQueue): Promise<string | undefined> {
    const result = await this.runWithLock(['prune'], {}, inTurn);
    if (isLocked(result) || this.options.signal.aborted) outputOf('deleting unused data', result);
    return result.exitCode === 0 ? undefined : `${PRUNE_FAILED}: ${causeOf(result)}`;
  }

  /** Each attempt takes its own turn, so the wait for a lock delays no other work. */
  async runWithLock(
    args: readonly string[],
    options?: RunOptions,
    inTurn: SerialQueue = async (work) => work(),
  ): Promise<ProgramResult> {
    const { clock, signal } = this.options;
    const attempt = () => inTurn(() => this.run(args, options));
    let result = await attempt();
    if (!isLocked(result)) return result;
    await poll({ clock, ...LOCK_WAIT }, signal, async () => {
      // This removes only the locks of processes that have ended. `--remove-all` would be unsafe, because a machine
      // that is only cut off from the cluster could still delete data that a new snapshot uses.
      await this.run(['unlock'], { timeoutMs: LIST_TIMEOUT_MS });
      result = await attempt();
      return !isLocked(result);
    });
    return result;
  }

  /** If restic fails, `stderr` is one line with the cause. */
  async run(args: readonly string[], options?: RunOptions): Promise<ProgramResult> {
    const { repository, secrets, cacheDirectory, signal } = this.options;
    const inherited = Object.entries(process.env).filter(([name]) => INHERITED.test(name));
    const variables = Object.entries(secrets)
      .filter(([key]) => !SECRET_FILES.includes(key))
      // As restic does with a password file, from which the Secret may have been created.
      .map(([key, value]) => [key, value.trim()]);
    const env = Object.fromEntries([...inherited, ...variables]);
    const files = new Map<string, FileHandle>();
    try {
      const cache = cacheDirectory ? ['--cache-dir', cacheDirectory, '--cleanup-cache'] : ['--no-cache'];
      const flags = ['--quiet', '--repo', repository, ...cache];
      const command = ['nice', 'restic', ...flags, ...(await this.backendFlags(files)), ...args];
      const result = await runTool(command, { ...options, env, signal });
      if (result.exitCode === NOT_FOUND)
        throw new VolumeProblem('restic is not installed on this node: run "troupe doctor --fix" there');
      if (result.exitCode === 0) return result;
      const sshCause = (await files.get(SSH_LOG)?.readFile('utf8'))?.trim().split('\n').at(-1) ?? '';
      const cause = plainCause(withAdvice(withoutJson(result.stderr)));
      return { ...result, stderr: `${sshCause} ${cause}` };
    } finally {
      await Promise.all([...files.values()].map((file) => file.close()));
    }
  }

  /** Adds the files that the flags name to `files`. */
  private async backendFlags(files: Map<string, FileHandle>): Promise<string[]> {
    const { repository, secrets } = this.options;
    const pathOf = async (key: string) => {
      const path = `/dev/shm/troupe-${randomUUID()}`;
      const file = await open(path, 'wx+', 0o600);
      files.set(key, file);
      await unlink(path);
      if (secrets[key]) await file.writeFile(`${secrets[key].trim()}\n`);
      return `/proc/${process.pid}/fd/${file.fd}`;
    };
    const backend = backendOf(repository);
    if (backend.type !== 'sftp') return secrets['ca.crt'] ? ['--cacert', await pathOf('ca.crt')] : [];
    const settings = [
      ...SSH_OPTIONS,
      `IdentityFile=${await pathOf('ssh-privatekey')}`,
      `UserKnownHostsFile=${await pathOf('known_hosts')}`,
    ].map((setting) => `-o ${setting}`);
    const { user, host, port } = backend;
    const ssh = `ssh -F none -E ${await pathOf(SSH_LOG)} ${settings.join(' ')} -p ${port} -l ${user}`;
    return ['--option', `sftp.command=${ssh} -s ${host} sftp`];
  }
}

const isLocked = ({ exitCode, stderr }: ProgramResult) => exitCode !== 0 && LOCKED.test(stderr);

/** restic asks whether the repository exists after any failure to read it, also one of the network. */
export function withAdvice(stderr: string): string {
  const advice = ADVICE.find(([cause]) => cause.test(stderr))?.[1];
  return stderr.replace(NO_REPOSITORY, advice ? `(${advice})` : '');
}
