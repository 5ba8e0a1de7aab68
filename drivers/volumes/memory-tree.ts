// A minimal in-memory file system with directories, files, symbolic links and bind mounts. Paths are absolute. It backs
// the in-memory Volumes adapter and the files that simulated containers see.
import type { VolumeProblem } from '../../actors/node/ports/volumes.ts';

export type TreeNode =
  | { readonly kind: 'directory'; mode: number; group: number; limitBytes?: number }
  | { readonly kind: 'file'; mode: number; group: number; user?: number; content: Uint8Array }
  | { readonly kind: 'link'; readonly target: string }
  | { readonly kind: 'socket' | 'charDevice' | 'blockDevice' };

const MAX_SYMLINKS = 40;

export class MemoryTree {
  private readonly nodes = new Map<string, TreeNode>();
  /** Mount sources by mount point. */
  private readonly mounts = new Map<string, string>();
  private detached = 0;

  /** Returns the node at a path, following symbolic links. */
  stat(path: string): TreeNode | undefined {
    const real = this.realPath(path);
    return real === undefined ? undefined : this.nodes.get(real);
  }

  /** Returns the node at a path without following symbolic links. */
  lstat(path: string): TreeNode | undefined {
    return this.nodes.get(this.resolveMounts(path));
  }

  put(path: string, node: TreeNode): void {
    const parent = path.slice(0, Math.max(0, path.lastIndexOf('/')));
    if (parent !== '' && !this.nodes.has(parent))
      this.put(parent, { kind: 'directory', mode: 0o755, group: 0 });
    this.nodes.set(path, node);
  }

  /**
   * Removes the path, its descendants and the mount points in it. Mount sources and data that is mounted elsewhere
   * survive.
   */
  remove(path: string): void {
    const prefix = `${path}/`;
    const within = (one: string) => one === path || one.startsWith(prefix);
    for (const point of this.mounts.keys()) if (within(point)) this.mounts.delete(point);
    for (const [point, source] of this.mounts) if (within(source)) this.detach(point, source);
    // `put` creates all parents, so a missing path has no descendants.
    if (!this.nodes.has(path)) return;
    for (const one of this.nodes.keys()) if (within(one)) this.nodes.delete(one);
  }

  mount(point: string, source: string): void {
    this.mounts.set(point, this.resolveMounts(source));
  }

  unmount(point: string): void {
    this.mounts.delete(point);
  }

  mountPoints(): string[] {
    return [...this.mounts.keys()].sort();
  }

  /** Returns the mount points whose source is this path or lies below it. */
  mountsOf(source: string): string[] {
    const within = (one: string) => one === source || one.startsWith(`${source}/`);
    return this.mountPoints().filter((point) => within(this.mounts.get(point)!));
  }

  names(path: string): string[] {
    const prefix = `${this.realPath(path) ?? path}/`;
    const names = new Set<string>();
    for (const one of this.nodes.keys()) {
      if (one.startsWith(prefix)) names.add(one.slice(prefix.length).split('/')[0]!);
    }
    return [...names].sort();
  }

  /** Returns the total size of the files at or below the path. */
  sizeBytes(path: string): number {
    const real = this.realPath(path) ?? path;
    let bytes = 0;
    for (const [one, node] of this.nodes) {
      if (node.kind === 'file' && (one === real || one.startsWith(`${real}/`))) bytes += node.content.length;
    }
    return bytes;
  }

  /** Returns the innermost directory with a size limit that contains the path. */
  enclosingLimit(path: string): { path: string; limitBytes: number } | undefined {
    for (let at = path; at !== ''; at = at.slice(0, at.lastIndexOf('/'))) {
      const node = this.nodes.get(at);
      if (node?.kind === 'directory' && node.limitBytes !== undefined) {
        return { path: at, limitBytes: node.limitBytes };
      }
    }
    return undefined;
  }

  /** Resolves symbolic links and mounts. Returns undefined for a loop of links. */
  realPath(path: string): string | undefined {
    return this.walk('', path.split('/').slice(1));
  }

  /**
   * Resolves `parts` below `root`, following symbolic links that stay inside it. Missing directories are created with
   * their parent's attributes. Throws the result of `escapeError` if the path escapes the root.
   */
  resolveWithin(root: string, parts: readonly string[], escapeError: () => VolumeProblem): string {
    const base = this.realPath(root) ?? root;
    const remaining = [...parts];
    let current = base;
    let links = 0;
    for (let name = remaining.shift(); name !== undefined; name = remaining.shift()) {
      if (name === '' || name === '.') continue;
      if (name === '..') {
        if (current === base) throw escapeError();
        current = current.slice(0, current.lastIndexOf('/'));
        continue;
      }
      const next = `${current}/${name}`;
      const node = this.lstat(next);
      if (node?.kind === 'link') {
        links += 1;
        if (node.target.startsWith('/') || links > MAX_SYMLINKS) throw escapeError();
        remaining.unshift(...node.target.split('/'));
        continue;
      }
      if (!node)
        this.put(next, {
          ...(this.nodes.get(current) as TreeNode & { kind: 'directory' }),
          limitBytes: undefined,
        });
      current = this.resolveMounts(next);
    }
    return current;
  }

  /** Keeps mounted data accessible after its source path is removed. */
  private detach(point: string, source: string): void {
    this.detached += 1;
    const kept = `/detached/${this.detached}`;
    for (const [path, node] of [...this.nodes]) {
      if (path === source || path.startsWith(`${source}/`)) this.put(kept + path.slice(source.length), node);
    }
    this.mounts.set(point, kept);
  }

  private walk(start: string, parts: readonly string[]): string | undefined {
    const remaining = [...parts];
    let current = start;
    let links = 0;
    for (let name = remaining.shift(); name !== undefined; name = remaining.shift()) {
      if (name === '' || name === '.') continue;
      if (name === '..') {
        current = current.slice(0, Math.max(0, current.lastIndexOf('/')));
        continue;
      }
      const next = this.resolveMounts(`${current}/${name}`);
      const node = this.nodes.get(next);
      if (node?.kind !== 'link') {
        current = next;
        continue;
      }
      links += 1;
      if (links > MAX_SYMLINKS) return undefined;
      if (node.target.startsWith('/')) current = '';
      remaining.unshift(...node.target.split('/'));
    }
    return current;
  }

  private resolveMounts(path: string): string {
    if (this.mounts.size === 0) return path;
    for (let at = path; at !== ''; at = at.slice(0, at.lastIndexOf('/'))) {
      const source = this.mounts.get(at);
      if (source !== undefined) return this.resolveMounts(`${source}${path.slice(at.length)}`);
    }
    return path;
  }
}
