// The programs of Kubernetes, which are installed on first use.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';

/** By minor version, the first etcd with which kube-apiserver serves consistent reads from its cache. */
const FIRST_CACHING_PATCH: Readonly<Record<number, number>> = { 4: 31, 5: 13 };

/** Installs the program if it is missing. Throws for an etcd that would slow kube-apiserver's lists down. */
export function pathOf(program: string): string {
  if (program !== 'etcd') return runSetup('conda.mjs', program);
  const path = runSetup('etcd.mjs');
  checkEtcdVersion(versionAt(path));
  return path;
}

export function versionAt(path: string): string {
  return /\d+\.\d+\.\d+/.exec(String(execFileSync(path, ['--version'])))?.[0] ?? 'of an unknown version';
}

export function checkEtcdVersion(version: string): void {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map(Number);
  if (major > 3 || (major === 3 && (minor > 5 || patch >= (FIRST_CACHING_PATCH[minor] ?? Infinity)))) return;
  throw new Error(
    `etcd ${version} turns off kube-apiserver's consistent reads from its cache: ` +
      'unset ETCD, or set it to 3.4.31, 3.5.13 or later',
  );
}

function runSetup(script: string, ...args: string[]): string {
  const output = execFileSync(process.execPath, [
    join(import.meta.dirname, '../../../setup', script),
    ...args,
  ]);
  return String(output).split('\n').at(-1)!;
}
