// Makes a home directory whose `.kube/config` is that of a test.
import { existsSync } from 'node:fs';
import { copyFile, mkdir, symlink } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join, resolve } from 'node:path';

/**
 * What commands such as `go run` need in order to start a program. Any other entry could lead to the user's own
 * cluster, as a shell's profile does that exports `KUBECONFIG`.
 */
const TOOLCHAINS = [
  ['.cache', 'Library/Caches', '.local/bin', '.local/lib'],
  ['.asdf', '.tool-versions', '.config/mise', '.local/share/mise', '.local/state/mise'],
  ['go', 'sdk', '.config/go', 'Library/Application Support/go'],
  ['.npm', '.npmrc', '.nvm', '.volta', '.bun', '.deno', '.local/share/pnpm'],
  ['.pyenv', '.local/share/uv', '.local/share/virtualenvs', 'Library/Python'],
  ['.cargo', '.rustup', '.m2', '.gradle', '.sdkman', '.dotnet', '.nuget', '.gem', '.rbenv'],
].flat();

export async function makeHome(home: string, kubeconfig: string, original?: string): Promise<void> {
  const source = original || homedir();
  await mkdir(join(home, '.kube'), { recursive: true, mode: 0o700 });
  await copyFile(kubeconfig, join(home, '.kube', 'config'));
  for (const name of TOOLCHAINS.filter((one) => existsSync(resolve(source, one)))) {
    await mkdir(dirname(join(home, name)), { recursive: true });
    await symlink(resolve(source, name), join(home, name));
  }
}
