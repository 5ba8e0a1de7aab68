// Makes a home directory whose `.kube/config` is that of a test.
import { copyFile, mkdir, readdir, symlink } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';

/** The other entries of `original` are linked, because tools such as `go run` and `asdf` keep their files there. */
export async function makeHome(home: string, kubeconfig: string, original?: string): Promise<void> {
  const source = original || homedir();
  await mkdir(join(home, '.kube'), { recursive: true, mode: 0o700 });
  await copyFile(kubeconfig, join(home, '.kube', 'config'));
  // A service account's home need not exist.
  for (const name of await readdir(source).catch(() => []))
    if (name !== '.kube') await symlink(resolve(source, name), join(home, name));
}
