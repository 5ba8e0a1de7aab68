// Copies files and directories to and from a container, using the container's `tar`. For `troupe cp` and the library.
import { lstat } from 'node:fs/promises';
import path from 'node:path';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { BoundedOutput, isMissingProgram, needing } from '../command-output.ts';
import { LocalError } from '../local-error.ts';
import type { RemoteProcess } from '../remote.ts';
import { type PackOptions, packTree } from './pack.ts';
import { type UnpackOptions, unpackTree } from './unpack.ts';

/** GNU tar exits with 1 after these messages, and BusyBox after any error. */
const CHANGED = /: (file changed as we read it|File removed before we read it)$/;
const IGNORED = /: socket ignored$/;
const MESSAGE_END_LENGTH = 100;

/** A path in a container, a function that runs commands in that container, and the observers of a copy. */
export interface Remote
  extends Pick<PackOptions, 'onBytes' | 'onSkipped'>,
    Pick<UnpackOptions, 'onEntry' | 'onFile'> {
  readonly path: string;
  /** The name of the operation in errors. */
  readonly operation: string;
  run(command: readonly string[], stdin?: boolean): Promise<RemoteProcess>;
  onStderr(bytes: Uint8Array): void;
}

export async function mustExist(local: string): Promise<void> {
  await lstat(local).catch(() => {
    throw new LocalError(`${local} doesn't exist in local filesystem`, 'NOT_FOUND');
  });
}

/** As with `cp`, `DIR/.` means the contents of the directory. */
export function meansContents(source: string): boolean {
  return path.basename(source) === '.';
}

/** The path that a copy of `source` gets in the container: inside the remote path, if that is a directory. */
export async function targetOf(source: string, remote: Remote): Promise<string> {
  const code = await exitCodeOf(remote, await remote.run(['test', '-d', remote.path])).catch(
    (error: unknown) => {
      if (!isMissingProgram(error)) throw error;
    },
  );
  if (code === 0 && meansContents(source)) return `${remote.path}/.`;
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
  const local = path.resolve(source) + (meansContents(source) ? '/.' : '');
  return extractAt(target, (name) => packTree(local, { ...remote, name }), remote, flags);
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

/** Resolves to the exit code of tar, or to 0 if tar has only warned of files that changed. */
export async function download(remote: Remote, to: string): Promise<number> {
  const from = meansContents(remote.path) ? remote.path : path.posix.normalize(remote.path);
  const name = path.posix.basename(from);
  if (name === '' || name === '..')
    throw new LocalError(`${remote.path}: name the file or directory to copy`);
  const command = [...tarInParentOf(from), '-cf', '-', name === '.' ? name : `./${name}`];
  await using tar = await remote.run(command);
  const exit = exitCodeOfPacking(remote, tar).catch(needing(command[0]!, remote.operation));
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

async function exitCodeOfPacking(remote: Remote, tar: RemoteProcess): Promise<number> {
  let hasChanged = false;
  let hasFailed = false;
  let unfinished = '';
  for await (const bytes of tar.stderr) {
    remote.onStderr(bytes);
    const lines = (unfinished + Buffer.from(bytes).toString('latin1')).split('\n');
    unfinished = lines.pop()!.slice(-MESSAGE_END_LENGTH);
    hasChanged ||= lines.some((line) => CHANGED.test(line));
    hasFailed ||= lines.some((line) => !CHANGED.test(line) && !IGNORED.test(line));
  }
  const code = await tar.exit;
  return code === 1 && hasChanged && !hasFailed && unfinished === '' ? 0 : code;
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
