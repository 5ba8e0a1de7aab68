// Checks the type of a hostPath volume, and creates the path if the pod requests it. Symbolic links are followed, since
// only the computer's administrator can create them.
import type { Stats } from 'node:fs';
import { type HostPathType, VolumeProblem } from '../../actors/node/ports/volumes.ts';
import { checkAnswers } from '../files/real-shares.ts';
import { chmod, mkdir, stat, writeFile } from '../files/real-user-paths.ts';

const DIRECTORY_MODE = 0o755;
const FILE_MODE = 0o644;

type Kind = Exclude<HostPathType, '' | 'DirectoryOrCreate' | 'FileOrCreate'>;

const KINDS: Record<Kind, readonly [words: string, is: (found: Stats) => boolean]> = {
  Directory: ['directory', (found) => found.isDirectory()],
  File: ['file', (found) => found.isFile()],
  Socket: ['socket file', (found) => found.isSocket()],
  CharDevice: ['character device', (found) => found.isCharacterDevice()],
  BlockDevice: ['block device', (found) => found.isBlockDevice()],
};

export async function ensureHostPath(path: string, type: HostPathType): Promise<void> {
  // The runtime accesses a path of any type, and would block on it.
  await checkAnswers(path);
  if (type === '') return;
  const found = await statIfExists(path);
  if (!found && type === 'DirectoryOrCreate') return makeDirectory(path);
  if (!found && type === 'FileOrCreate') return makeFile(path);
  const [label, matches] = KINDS[type.replace('OrCreate', '') as Kind];
  if (!found || !matches(found))
    throw new VolumeProblem(`hostPath type check failed: ${path} is not a ${label}`);
}

const causeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? (error as Error).message;

async function statIfExists(path: string): Promise<Stats | undefined> {
  return stat(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw new VolumeProblem(`hostPath type check failed: ${path}: ${causeOf(error)}`);
  });
}

async function makeDirectory(path: string): Promise<void> {
  try {
    await mkdir(path, { recursive: true, mode: DIRECTORY_MODE });
    await chmod(path, DIRECTORY_MODE);
  } catch (error) {
    throw new VolumeProblem(`cannot create hostPath: ${path}: ${causeOf(error)}`);
  }
}

/** As in Kubernetes, the parent directory must exist. */
async function makeFile(path: string): Promise<void> {
  try {
    await writeFile(path, '', { flag: 'a', mode: FILE_MODE });
  } catch (error) {
    throw new VolumeProblem(`cannot create hostPath: ${path}: ${causeOf(error)}`);
  }
}
