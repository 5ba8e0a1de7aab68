// Copies files and directories to and from a container, using the container's `tar`. For `troupe cp` and the library.
import { lstat, stat } from 'node:fs/promises';
import path from 'node:path';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { BoundedOutput, isMissingProgram, needing } from '../command-output.ts';
import { LocalError } from '../local-error.ts';
import type { RemoteProcess } from '../remote.ts';
import { type PackOptions, packTree } from './pack.ts';
import { unpackTree } from './unpack.ts';

/** A path in a container, a function that runs commands in that container, and the observers of a copy. */
export interface Remote extends Pick<PackOptions, 'onBytes' | 'onSkipped'> {
  readonly path: string;
  /** The name of the operation in errors. */
  readonly operation: string;
  run(command: readonly string[], stdin?: boolean): Promise<RemoteProcess>;
  onStderr(bytes: Uint8Array): void;
  readonly onEntry?: () => void;
}

export async function mustExist(local: string): Promise<void> {
  await lstat(local).catch(() => {
    throw new LocalError(`${local} doesn't exist in local filesystem`, 'NOT_FOUND');
  });
}

/** The path that a copy of `source` gets in the container: inside the remote path, if that is a directory. */
export async function targetOf(source: string, remote: Remote): Promise<string> {
  const code = await exitCodeOf(remote, await remote.run(['test', '-d', remote.path])).catch(
    (error: unknown) => {
      if (!isMissingProgram(error)) throw error;
    },
  );
  const name = path.basename(path.resolve(source));
  const to = code === 0 ? path.posix.join(remote.path, name) : path.posix.normalize(remote.path);
  return to.length > 1 && to.endsWith('/') ? to.slice(0, -1) : to;
}

/** Resolves to the exit code of tar. */
export function upload(
  source: string,
  target: string,
  remote: Remote,
  flags: readonly string[] = [],
): Promise<number> {
  return extractAt(target, (name) => packTree(path.resolve(source), { ...remote, name }), remote, flags);
}

/** `pack` returns an archive whose top-level entry has the given name. Resolves to the exit code of tar. */
export function extractAt(
  target: string,
  pack: (name: string) => AsyncIterable<Uint8Array>,
  remote: Remote,
  flags: readonly string[] = [],
): Promise<number> {
  const command = [...tarInParentOf(target), ...flags, '-xmf', '-'];
  return sendTo(remote, command, pack(path.posix.basename(target)));
}

/** Runs a command with the given standard input, and resolves to its exit code. */
export async function sendTo(
  remote: Remote,
  command: readonly string[],
  input: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<number> {
  await using receiver = await remote.run(command, true);
  const exit = exitCodeOf(remote, receiver).catch(needing(command[0]!, remote.operation));
  let hasEnded = false;
  const onEnd = (): void => {
    hasEnded = true;
  };
  exit.then(onEnd, onEnd);
  for await (const bytes of input) {
    if (hasEnded) break;
    await receiver.stdin.write(bytes).catch(() => exit);
  }
  await receiver.stdin.end();
  return await exit;
}

/** Resolves to the exit code of tar. */
export async function download(remote: Remote, target: string): Promise<number> {
  const from = path.posix.normalize(remote.path).replace(/(.)\/+$/, '$1');
  const name = path.posix.basename(from);
  if (name === '' || name === '..' || name === '.') {
    throw new LocalError(`${remote.path}: name the file or directory to copy`);
  }
  const given = path.resolve(target);
  const to = (await isDirectory(given)) ? path.join(given, name) : given;
  if (!(await isDirectory(path.dirname(to)))) throw new LocalError(`${path.dirname(to)} is not a directory`);
  const command = [...tarInParentOf(from), '-cf', '-', `./${name}`];
  await using tar = await remote.run(command);
  const exit = forwardStderr(remote, tar)
    .then(() => tar.exit)
    .catch(needing(command[0]!, remote.operation));
  exit.catch(() => {});
  let isRead = false;
  async function* archive(): AsyncGenerator<Uint8Array> {
    yield* tar.stdout;
    isRead = true;
  }
  try {
    await unpackTree(archive(), { ...remote, from: name, to });
  } catch (error) {
    // If the archive is truncated, the exit of tar explains why. A tar whose output is unread would never exit.
    const isExplained = hasCode(error, 'RUNTIME') || (isRead && !(error instanceof TroupeError));
    if (!isExplained || (await exit) === 0) throw error;
  }
  return await exit;
}

/** Discards the command's stdout. */
export async function exitCodeOf(remote: Remote, command: RemoteProcess): Promise<number> {
  await Promise.all([new BoundedOutput(0).read(command.stdout), forwardStderr(remote, command)]);
  return command.exit;
}

export async function forwardStderr(remote: Remote, command: RemoteProcess): Promise<void> {
  for await (const bytes of command.stderr) remote.onStderr(bytes);
}

function tarInParentOf(location: string): string[] {
  // GNU tar reads a backslash in a name as an escape, and BusyBox refuses the option against that.
  const literal = location.includes('\\') ? ['env', 'TAR_OPTIONS=--no-unquote'] : [];
  return [...literal, 'tar', '-C', path.posix.dirname(location)];
}

async function isDirectory(local: string): Promise<boolean> {
  return (await stat(local).catch(() => undefined))?.isDirectory() === true;
}
