// Runs Debian's restic as a user would, and describes directories for comparison.
import { execFile, execFileSync } from 'node:child_process';
import { promisify } from 'node:util';

export const PASSWORD = { RESTIC_PASSWORD: 'correct-horse-battery' };

export async function restic(repository: string, args: string[], variables: object = {}): Promise<string> {
  const env = { PATH: process.env.PATH, ...PASSWORD, ...variables };
  return (await promisify(execFile)('restic', ['--no-cache', '--repo', repository, ...args], { env })).stdout;
}

export const shell = (cwd: string, script: string) =>
  execFileSync('sh', ['-ec', script], { cwd, encoding: 'latin1' });

/** Each entry's type, mode, owner, links, time and content. */
export function treeOf(directory: string): string[] {
  return shell(directory, "find . -printf '%p %y %m %U:%G %n %T@ %l\\n' -type f -exec cksum {} +")
    .split('\n')
    .sort();
}
