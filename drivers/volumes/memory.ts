// In-memory Volumes adapter for the simulation and embedded clusters. Like a disk, it outlives the agent. It validates
// as strictly as the real adapter, and lets simulated containers read and write their mounts.

import type { Mount } from '../../actors/node/ports/runtime.ts';
import { directoryMode, fileMode } from '../../actors/node/ports/volume-ownership.ts';
import { checkPayloadPath, subPathComponents, topNames } from '../../actors/node/ports/volume-paths.ts';
import {
  type HostPathType,
  type Owner,
  type Payload,
  VolumeProblem,
  type Volumes,
} from '../../actors/node/ports/volumes.ts';
import { asSimulated, copyBytes } from '../../messaging/bytes.ts';
import { checkPath } from '../files/paths.ts';
import { MemoryTree, type TreeNode } from './memory-tree.ts';

const ROOT = '/memory/volumes';
const DATA = '..data';
const HOSTS = '127.0.0.1\tlocalhost\n';

type ExistingHostPathType = Exclude<HostPathType, '' | 'DirectoryOrCreate' | 'FileOrCreate'>;

const KINDS: Record<ExistingHostPathType, readonly [words: string, kind: TreeNode['kind']]> = {
  Directory: ['directory', 'directory'],
  File: ['file', 'file'],
  Socket: ['socket file', 'socket'],
  CharDevice: ['character device', 'charDevice'],
  BlockDevice: ['block device', 'blockDevice'],
};

export class MemoryVolumes implements Volumes {
  /** The file system of the whole computer, including the volumes. */
  readonly tree = new MemoryTree();
  private generation = 0;

  constructor() {
    this.tree.put(ROOT, { kind: 'directory', mode: 0o700, group: 0 });
    this.tree.put('/etc/hosts', fileOf(new TextEncoder().encode(HOSTS), 0o644));
    // Log and metrics agents expect these paths on every Linux computer.
    this.tree.put('/etc/machine-id', fileOf(new Uint8Array(0), 0o444));
    for (const path of ['/proc', '/sys', '/var/log'])
      this.tree.put(path, { kind: 'directory', mode: 0o755, group: 0 });
  }

  absolute(path: string): string {
    return `${ROOT}/${checkPath(path)}`;
  }

  mountPoint(path: string): string {
    return this.absolute(path);
  }

  async makeDirectory(path: string, { mode, group }: Owner): Promise<boolean> {
    const target = this.absolute(path);
    if (this.tree.lstat(target)?.kind === 'directory') return false;
    this.tree.put(target, { kind: 'directory', mode: directoryMode(mode, group), group: group ?? 0 });
    return true;
  }

  async mountMemory(path: string, { mode, group }: Owner, sizeBytes?: number): Promise<boolean> {
    const target = this.absolute(path);
    const found = this.tree.lstat(target);
    if (found?.kind === 'directory' && found.limitBytes !== undefined) return false;
    const limitBytes = sizeBytes ?? Number.POSITIVE_INFINITY;
    this.tree.put(target, {
      kind: 'directory',
      mode: directoryMode(mode, group),
      group: group ?? 0,
      limitBytes,
    });
    return true;
  }

  async writeFile(path: string, content: Uint8Array, mode: number): Promise<void> {
    this.tree.put(this.absolute(path), fileOf(copyBytes(content), mode));
  }

  async publish(path: string, payload: Payload, group?: number): Promise<boolean> {
    for (const name of payload.keys()) checkPayloadPath(name);
    const root = this.absolute(path);
    if (this.matchesPayload(`${root}/${DATA}`, payload, group)) return false;
    this.generation += 1;
    const next = `..${this.generation}`;
    const before = this.tree.lstat(`${root}/${DATA}`);
    this.tree.put(`${root}/${next}`, {
      kind: 'directory',
      mode: directoryMode(0o755, group),
      group: group ?? 0,
    });
    for (const [name, { content, mode, user }] of payload) {
      this.tree.put(
        `${root}/${next}/${name}`,
        fileOf(copyBytes(content), fileMode(mode, group), group, user),
      );
    }
    this.tree.put(`${root}/${DATA}`, { kind: 'link', target: next });
    const names = topNames(payload.keys());
    for (const name of this.tree.names(root)) {
      const isLink = this.tree.lstat(`${root}/${name}`)?.kind === 'link';
      if (isLink && !name.startsWith('..') && !names.includes(name)) this.tree.remove(`${root}/${name}`);
    }
    for (const name of names) this.tree.put(`${root}/${name}`, { kind: 'link', target: `${DATA}/${name}` });
    if (before?.kind === 'link') this.tree.remove(`${root}/${before.target}`);
    return true;
  }

  /** Simulated containers resolve their mounts by path and need no mount point. */
  async createMountPoint(path: string): Promise<void> {
    checkPath(path);
  }

  async bind(source: string, subPath: string, target: string): Promise<string> {
    const location = this.absolute(target);
    const escapeError = () =>
      new VolumeProblem(`subPath "${subPath}" is not within the volume: a symlink points outside it`);
    const found = this.tree.resolveWithin(source, subPathComponents(subPath), escapeError);
    this.tree.unmount(location);
    this.tree.put(location, { kind: 'directory', mode: 0o700, group: 0 });
    this.tree.mount(location, found);
    return location;
  }

  async checkHostPath(path: string, type: HostPathType): Promise<void> {
    if (type === '') return;
    const found = this.tree.stat(path);
    if (!found && type === 'DirectoryOrCreate') {
      this.tree.put(path, { kind: 'directory', mode: 0o755, group: 0 });
      return;
    }
    if (!found && type === 'FileOrCreate') {
      const folder = path.slice(0, path.lastIndexOf('/'));
      if (folder !== '' && !this.tree.stat(folder)) {
        throw new VolumeProblem(`cannot create hostPath: ${path}: ENOENT`);
      }
      this.tree.put(path, fileOf(new Uint8Array(0), 0o644));
      return;
    }
    const [label, kind] = KINDS[type.replace('OrCreate', '') as ExistingHostPathType];
    if (found?.kind !== kind) {
      throw new VolumeProblem(`hostPath type check failed: ${path} is not a ${label}`);
    }
  }

  async readTail(path: string, maxBytes: number): Promise<Uint8Array> {
    const content = this.content(this.absolute(path)) ?? new Uint8Array(0);
    return content.slice(Math.max(0, content.length - maxBytes));
  }

  async readMachine(path: string): Promise<Uint8Array | undefined> {
    return this.content(path);
  }

  async usageBytes(path: string): Promise<number> {
    return this.tree.sizeBytes(this.absolute(path));
  }

  async list(path: string): Promise<string[]> {
    return this.tree.names(this.absolute(path));
  }

  async remove(path: string): Promise<void> {
    this.tree.remove(this.absolute(path));
  }

  /** Reads a file as a container with these mounts sees it. Returns undefined if it does not exist. */
  read(mounts: readonly Mount[], containerPath: string): string | undefined {
    const location = resolveHostPath(mounts, containerPath);
    const content = location && this.content(location.path);
    return content && new TextDecoder().decode(content);
  }

  /** Writes a file as a container with these mounts. Throws the kernel's message if the mount is read-only or full. */
  write(mounts: readonly Mount[], containerPath: string, text: string): void {
    const location = resolveHostPath(mounts, containerPath);
    if (!location) return;
    if (location.mount.readonly) throw new Error('Read-only file system');
    const real = this.tree.realPath(location.path)!;
    const content = new TextEncoder().encode(text);
    const limit = this.tree.enclosingLimit(real);
    const before = this.tree.stat(real)?.kind === 'file' ? this.tree.sizeBytes(real) : 0;
    if (limit && this.tree.sizeBytes(limit.path) - before + content.length > limit.limitBytes) {
      throw new Error('No space left on device');
    }
    this.tree.put(real, fileOf(content, 0o644));
  }

  private content(path: string): Uint8Array | undefined {
    const node = this.tree.stat(path);
    return node?.kind === 'file' ? asSimulated(copyBytes(node.content)) : undefined;
  }

  private matchesPayload(data: string, payload: Payload, group: number | undefined): boolean {
    const real = this.tree.lstat(data)?.kind === 'link' ? this.tree.realPath(data) : undefined;
    if (real === undefined || this.filesBelow(real).length !== payload.size) return false;
    return [...payload].every(([name, { content, mode, user }]) => {
      const node = this.tree.stat(`${real}/${name}`);
      if (node?.kind !== 'file' || node.mode !== fileMode(mode, group) || node.user !== user) return false;
      return node.content.length === content.length && node.content.every((byte, i) => byte === content[i]);
    });
  }

  private filesBelow(path: string): string[] {
    return this.tree.names(path).flatMap((name) => {
      const one = `${path}/${name}`;
      return this.tree.lstat(one)?.kind === 'directory' ? this.filesBelow(one) : [one];
    });
  }
}

/** Maps a container path to its host path, using the innermost mount that contains it. */
function resolveHostPath(mounts: readonly Mount[], path: string): { path: string; mount: Mount } | undefined {
  const enclosing = mounts
    .filter(({ containerPath: at }) => path === at || path.startsWith(at.endsWith('/') ? at : `${at}/`))
    .sort((a, b) => b.containerPath.length - a.containerPath.length);
  const [mount] = enclosing;
  if (!mount) return undefined;
  const rest = path.slice(mount.containerPath.replace(/\/$/, '').length);
  return { path: `${mount.hostPath}${rest}`, mount };
}

function fileOf(content: Uint8Array, mode: number, group = 0, user?: number): TreeNode {
  return { kind: 'file', content, mode, group, user };
}
