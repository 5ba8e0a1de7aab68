// `--mount`: folders of this computer that the node sees. A container that erases the cluster never has them.
import { statSync } from 'node:fs';
import { posix, resolve } from 'node:path';
import { KUBELET_ROOT, rebasePath } from '../../drivers/volumes/real-kubelet-paths.ts';
import { UsageError } from '../errors.ts';
import { VOLUME_PATH } from './locations.ts';

export interface Mount {
  /** The absolute path on this computer. */
  readonly local: string;
  /** The absolute path on the node. */
  readonly path: string;
  readonly isReadOnly: boolean;
}

/** A mount may be neither above nor below one of these. */
const NODE_FOLDERS = [
  ...[VOLUME_PATH, KUBELET_ROOT, '/var/lib/cni', '/var/log/pods', '/var/log/containers', '/etc/troupe'],
  ...['/proc', '/sys', '/dev', '/usr/local/lib/node_modules'],
];
/** A mount must not hide one of these, but may be below it. */
const SYSTEM_FOLDERS = [
  ...['/bin', '/sbin', '/lib', '/lib64', '/usr/bin', '/usr/sbin', '/usr/lib', '/usr/local/bin'],
  ...['/etc/ssl/certs', '/opt/containerd', '/run', '/var/run', '/tmp', '/var/tmp'],
];

export const isWithin = (path: string, folder: string): boolean =>
  rebasePath(path, folder, '/') !== undefined;

/** Errors: a UsageError. */
export function parseMounts(texts: readonly string[]): Mount[] {
  const mounts: Mount[] = [];
  for (const text of new Set(texts)) {
    const invalid = (reason: string) => new UsageError(`invalid --mount "${text}": ${reason}`, 'up');
    const [, local, given, readOnly] = /^(.+):(\/[^:]*)(:ro)?$/.exec(text) ?? [];
    if (!local || !given)
      throw invalid('use LOCAL:PATH or LOCAL:PATH:ro with an absolute PATH, such as .:/src');
    const path = posix.resolve(given);
    const needed =
      [...NODE_FOLDERS, ...SYSTEM_FOLDERS].find((folder) => isWithin(folder, path)) ??
      NODE_FOLDERS.find((folder) => isWithin(path, folder));
    if (needed) throw invalid(`the node needs its own ${needed}, so choose another PATH`);
    if (mounts.some((other) => other.path === path)) throw invalid(`another --mount has the path ${path}`);
    mounts.push({ local: resolve(local), path, isReadOnly: readOnly !== undefined });
  }
  return mounts;
}

/** Errors: a UsageError, which ends with `advice`. */
export function checkFolderExists({ local }: Mount, advice = ''): void {
  try {
    if (!statSync(local).isDirectory()) throw new Error('it is not a folder');
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const reason = code === 'ENOENT' ? 'no such file or directory' : (code ?? message);
    throw new UsageError(`cannot mount ${local}: ${reason}${advice}`);
  }
}

/** The engine's option is a line of CSV. Unlike `--volume`, it never creates a missing folder as root. */
export function mountFlag({ local, path, isReadOnly }: Mount): string {
  const quoted = (field: string) => (/[",]|\s$/.test(field) ? `"${field.replaceAll('"', '""')}"` : field);
  const fields = ['type=bind', `source=${local}`, `target=${path}`, ...(isReadOnly ? ['readonly'] : [])];
  return `--mount=${fields.map(quoted).join(',')}`;
}

/** The innermost mount that has this absolute path on the given side. */
export function mountAt(path: string, side: 'local' | 'path', mounts: readonly Mount[]): Mount | undefined {
  const outer = mounts.filter((mount) => isWithin(path, mount[side]));
  return outer.sort((left, right) => right[side].length - left[side].length)[0];
}

/** The node's path for one that is below a mount, on the node or else on this computer. Undefined for any other. */
export function nodePathOf(given: string, mounts: readonly Mount[]): string | undefined {
  const path = resolve(given);
  if (mountAt(path, 'path', mounts)) return path;
  const mount = mountAt(path, 'local', mounts);
  return mount && rebasePath(path, mount.local, mount.path);
}

/** This computer's path for one that is below a mount on the node. Undefined for any other. */
export function localPathOf(given: string, mounts: readonly Mount[]): string | undefined {
  const path = resolve(given);
  const mount = mountAt(path, 'path', mounts);
  return mount && rebasePath(path, mount.path, mount.local);
}
