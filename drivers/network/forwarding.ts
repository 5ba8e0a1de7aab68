// Manages the `net.ipv4.ip_forward` sysctl, which pods need and the bridge plugin enables silently. The first node on a
// computer saves the original value, and the last one restores it.

import { existsSync } from 'node:fs';
import { mkdir, readFile, rm, rmdir, writeFile } from 'node:fs/promises';
import path from 'node:path';

export interface ForwardingPaths {
  readonly sysctlFile: string;
  /** The state directory. All nodes on the computer share it, and a reboot resets it along with the sysctl. */
  readonly memory: string;
}

const ENGINE_BRIDGES = ['docker0', 'podman0'];

const DEFAULT_PATHS: ForwardingPaths = {
  sysctlFile: '/proc/sys/net/ipv4/ip_forward',
  memory: '/run/troupe/forwarding',
};

/** Enables forwarding on behalf of `user`, a name that is unique on this computer. Idempotent. */
export async function acquireForwarding(user: string, paths = DEFAULT_PATHS): Promise<void> {
  const { sysctlFile, memory } = paths;
  await mkdir(path.join(memory, 'users'), { recursive: true, mode: 0o700 });
  await writeFile(path.join(memory, 'users', user), '', { mode: 0o600 });
  const value = await readFile(sysctlFile, 'utf8');
  await writeFile(path.join(memory, 'former'), value, { flag: 'wx', mode: 0o600 }).catch(
    (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EEXIST') throw error;
    },
  );
  if (value.trim() !== '1') await writeFile(sysctlFile, '1\n');
}

/** Unregisters `user`, and restores the original value if it was the last user. Idempotent. */
export async function releaseForwarding(user: string, paths = DEFAULT_PATHS): Promise<void> {
  const { sysctlFile, memory } = paths;
  await rm(path.join(memory, 'users', user), { force: true });
  const isLast = await rmdir(path.join(memory, 'users')).then(
    () => true,
    () => false,
  );
  if (!isLast) return;
  const former = await readFile(path.join(memory, 'former'), 'utf8').catch(() => undefined);
  // An engine that started after the node found forwarding enabled, and relies on it.
  const isNeeded = ENGINE_BRIDGES.some((name) => existsSync(path.join(sysctlFile, '../conf', name)));
  if (!isNeeded && former !== undefined && former !== (await readFile(sysctlFile, 'utf8'))) {
    await writeFile(sysctlFile, former);
  }
  await rm(memory, { recursive: true, force: true });
  // The parent directory may have other contents.
  await rmdir(path.dirname(memory)).catch(() => {});
}
