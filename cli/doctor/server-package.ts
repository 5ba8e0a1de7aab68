// Gets the distribution's nats-server without root: apt downloads and verifies the package from this computer's own
// sources, and only the program is kept. Nothing is installed, and no script of the package runs.
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { featuresOf } from '../../messaging/nats/index.ts';
import { natsServerVersion } from '../../messaging/nats-server/binary.ts';
import { DOWNLOAD } from '../../messaging/nats-server/install-advice.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Io } from '../io.ts';

const COMMAND_TIMEOUT_MS = 10 * 60_000;
const PATHS_IN_PACKAGE = ['usr/sbin/nats-server', 'usr/bin/nats-server'];

/** Resolves to the version. `target` is replaced atomically, and only by a program that runs. Errors: `SETUP`. */
export async function unpackServerPackage(target: string, io: Io): Promise<string> {
  try {
    await mkdir(dirname(target), { recursive: true, mode: 0o700 });
    const directory = await mkdtemp(join(dirname(target), 'download-'));
    await using _files = { [Symbol.asyncDispose]: () => rm(directory, { recursive: true, force: true }) };
    await downloadPackage(directory, io);
    const program = await unpack(directory, io);
    const version = await natsServerVersion(program);
    // Throws for a version that is too old.
    featuresOf(version);
    await rename(program, target);
    return version;
  } catch (cause) {
    const next = `Instead, ${DOWNLOAD}, and put it on PATH`;
    throw new TroupeError('SETUP', `cannot get nats-server: ${(cause as Error).message}\n${next}`, { cause });
  }
}

/** The system's package lists can be empty or outdated, and only root can update them. Temporary lists then serve. */
async function downloadPackage(directory: string, io: Io): Promise<void> {
  const aptGet = (...args: string[]) => run('apt-get', ['-q', ...args], directory, io);
  if ((await aptGet('download', 'nats-server')) === undefined) return;
  await mkdir(join(directory, 'lists/partial'), { recursive: true });
  const temporary = ['-o', `Dir::State::Lists=${directory}/lists`, '-o', `Dir::Cache=${directory}`];
  // One broken source fails the update, but the others can still have the package.
  const update = await aptGet(...temporary, '-o', 'APT::Update::Error-Mode=any', 'update');
  const download = await aptGet(...temporary, 'download', 'nats-server');
  if (download !== undefined) throw new Error([update, download].filter(Boolean).join('\n'));
}

async function unpack(directory: string, io: Io): Promise<string> {
  const archive = (await readdir(directory)).find((name) => name.endsWith('.deb'));
  if (!archive) throw new Error('apt-get downloaded no package');
  const problem = await run('dpkg-deb', ['--extract', archive, 'files'], directory, io);
  if (problem !== undefined) throw new Error(problem);
  const program = PATHS_IN_PACKAGE.map((path) => join(directory, 'files', path)).find(existsSync);
  if (!program) throw new Error(`${archive} does not contain the program`);
  return program;
}

/** Resolves to the reason if the program fails. */
function run(program: string, args: readonly string[], cwd: string, io: Io): Promise<string | undefined> {
  const { env, signal } = io;
  signal.throwIfAborted();
  io.stderr.write(`+ ${program} ${args.join(' ')}\n`);
  return new Promise((resolve) => {
    execFile(program, args, { cwd, env, signal, timeout: COMMAND_TIMEOUT_MS }, (error, _stdout, stderr) =>
      resolve(error ? stderr.trim() || error.message : undefined),
    );
  });
}
