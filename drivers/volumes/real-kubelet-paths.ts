// Maps kubelet's well-known paths to this node's directories. Pods that mount them never reach the files of a kubelet
// on the same computer.
import { mkdir, symlink } from 'node:fs/promises';
import { dirname, join, posix } from 'node:path';
import type { HostMount } from '../../actors/node/ports/volumes.ts';
import { checkPath } from '../files/paths.ts';

/** The node's volumes directory takes the place of this one. */
export const KUBELET_ROOT = '/var/lib/kubelet';
export const KUBELET_REGISTRY = 'plugins_registry';
const LOG_ROOT = '/var/log';

/** The node's directories that take the place of kubelet's. */
export interface KubeletDirectories {
  readonly volumes: string;
  readonly seccomp: string;
  readonly podLogs: string;
  readonly containerLogs: string;
}

/** Replaces the prefix `from` with `to`. Returns undefined if the path is not at or below `from`. */
export function rebasePath(path: string, from: string, to: string): string | undefined {
  const relative = posix.relative(from, posix.resolve('/', path));
  return relative === '..' || relative.startsWith('../') ? undefined : join(to, relative);
}

export class KubeletPaths {
  /** The most specific path comes first. */
  private readonly aliases: readonly (readonly [kubelet: string, own: string])[];
  private readonly directories: KubeletDirectories;

  constructor(directories: KubeletDirectories) {
    this.directories = directories;
    this.aliases = [
      [`${KUBELET_ROOT}/seccomp`, directories.seccomp],
      [KUBELET_ROOT, directories.volumes],
      [`${LOG_ROOT}/pods`, directories.podLogs],
      [`${LOG_ROOT}/containers`, directories.containerLogs],
    ];
  }

  /** Creates the directories that exist on every kubelet's node. */
  async create(): Promise<void> {
    const { volumes, podLogs, containerLogs } = this.directories;
    const inRoot = ['pods', 'plugins', KUBELET_REGISTRY].map((name) => join(volumes, name));
    for (const path of [...inRoot, podLogs, containerLogs])
      await mkdir(path, { recursive: true, mode: 0o700 });
  }

  resolve(path: string): string {
    return this.aliases.map(([from, to]) => rebasePath(path, from, to)).find(Boolean) ?? path;
  }

  /** The link is relative, so that it also resolves inside pods. */
  async link(link: string, path: string): Promise<void> {
    // Only kubelet's directory names contain a tilde.
    checkPath(link.replace('~', '-'));
    const from = join(this.directories.volumes, link);
    const to = join(this.directories.volumes, checkPath(path));
    await mkdir(dirname(from), { recursive: true, mode: 0o700 });
    await symlink(posix.relative(dirname(from), to), from).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'EEXIST') throw error;
    });
  }

  /** The mounts to add inside a mount of this host path. Creates their mount points, since it may be read-only. */
  async nestedIn(path: string): Promise<HostMount[]> {
    if (posix.resolve('/', path) !== LOG_ROOT) return [];
    const names = ['pods', 'containers'];
    for (const name of names) await mkdir(join(LOG_ROOT, name), { recursive: true });
    return names.map((name) => ({ name, source: this.resolve(join(LOG_ROOT, name)) }));
  }
}
