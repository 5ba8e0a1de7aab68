// A file system in memory, as much of one as volumes need: directories, files, links, and mounts of one place over
// another. Paths are absolute. For the twin of the Volumes port and for what simulated containers see.
import type { VolumeProblem } from '../../ports/volumes.ts';

export type TreeNode =
  | { readonly kind: 'directory'; mode: number; group: number; limitBytes?: number }
  | { readonly kind: 'file'; mode: number; group: number; content: Uint8Array }
  | { readonly kind: 'link'; readonly target: string }
  | { readonly kind: 'socket' | 'charDevice' | 'blockDevice' };

const MOST_LINKS = 40;

export class MemoryTree {
  private readonly nodes = new Map<string, TreeNode>();
  /** Where a place is mounted: mount point to the place that is seen there. */
  private readonly mounts = new Map<string, string>();
  private detached = 0;

  /** The node at a path, its links followed. */
  at(path: string): TreeNode | undefined {
    const real = this.real(path);
    return real === undefined ? undefined : this.nodes.get(real);
  }

  /** The node itself, also when it is a link. */
  raw(path: string): TreeNode | undefined {
    return this.nodes.get(this.mounted(path));
  }

  put(path: string, node: TreeNode): void {
    const parent = path.slice(0, Math.max(0, path.lastIndexOf('/')));
    if (parent !== '' && !this.nodes.has(parent))
      this.put(parent, { kind: 'directory', mode: 0o755, group: 0 });
    this.nodes.set(path, node);
  }

  /** Removes the path with all below it, and mounts there; not what was mounted, or is mounted elsewhere. */
  remove(path: string): void {
    const prefix = `${path}/`;
    const within = (one: string) => one === path || one.startsWith(prefix);
    for (const point of this.mounts.keys()) if (within(point)) this.mounts.delete(point);
    for (const [point, place] of this.mounts) if (within(place)) this.detach(point, place);
    for (const one of this.nodes.keys()) if (within(one)) this.nodes.delete(one);
  }

  mount(point: string, place: string): void {
    this.mounts.set(point, this.mounted(place));
  }

  unmount(point: string): void {
    this.mounts.delete(point);
  }

  mountPoints(): string[] {
    return [...this.mounts.keys()].sort();
  }

  /** Where this place, or one below it, is seen. */
  mountsOf(place: string): string[] {
    const within = (one: string) => one === place || one.startsWith(`${place}/`);
    return this.mountPoints().filter((point) => within(this.mounts.get(point)!));
  }

  names(path: string): string[] {
    const prefix = `${this.real(path) ?? path}/`;
    const names = new Set<string>();
    for (const one of this.nodes.keys()) {
      if (one.startsWith(prefix)) names.add(one.slice(prefix.length).split('/')[0]!);
    }
    return [...names].sort();
  }

  /** Bytes in the files below. */
  bytes(path: string): number {
    const real = this.real(path) ?? path;
    let bytes = 0;
    for (const [one, node] of this.nodes) {
      if (node.kind === 'file' && (one === real || one.startsWith(`${real}/`))) bytes += node.content.length;
    }
    return bytes;
  }

  /** The innermost directory around the path that has a bound, with its path. */
  bounded(path: string): { path: string; limitBytes: number } | undefined {
    for (let at = path; at !== ''; at = at.slice(0, at.lastIndexOf('/'))) {
      const node = this.nodes.get(at);
      if (node?.kind === 'directory' && node.limitBytes !== undefined) {
        return { path: at, limitBytes: node.limitBytes };
      }
    }
    return undefined;
  }

  /** The path without links and mounts; undefined when links go round, or when something on the way is no directory. */
  real(path: string): string | undefined {
    return this.walk('', path.split('/').slice(1));
  }

  /**
   * The path of `parts` below `root`, links followed as long as they stay in it. What is missing is made like its
   * parent. Throws what `leaving` returns for a way that leads out.
   */
  within(root: string, parts: readonly string[], leaving: () => VolumeProblem): string {
    const base = this.real(root) ?? root;
    const waiting = [...parts];
    let here = base;
    let links = 0;
    for (let name = waiting.shift(); name !== undefined; name = waiting.shift()) {
      if (name === '' || name === '.') continue;
      if (name === '..') {
        if (here === base) throw leaving();
        here = here.slice(0, here.lastIndexOf('/'));
        continue;
      }
      const next = `${here}/${name}`;
      const node = this.raw(next);
      if (node?.kind === 'link') {
        links += 1;
        if (node.target.startsWith('/') || links > MOST_LINKS) throw leaving();
        waiting.unshift(...node.target.split('/'));
        continue;
      }
      if (!node)
        this.put(next, {
          ...(this.nodes.get(here) as TreeNode & { kind: 'directory' }),
          limitBytes: undefined,
        });
      here = this.mounted(next);
    }
    return here;
  }

  /** What is mounted somewhere outlives its name. */
  private detach(point: string, place: string): void {
    this.detached += 1;
    const kept = `/detached/${this.detached}`;
    for (const [path, node] of [...this.nodes]) {
      if (path === place || path.startsWith(`${place}/`)) this.put(kept + path.slice(place.length), node);
    }
    this.mounts.set(point, kept);
  }

  private walk(start: string, parts: readonly string[]): string | undefined {
    const waiting = [...parts];
    let here = start;
    let links = 0;
    for (let name = waiting.shift(); name !== undefined; name = waiting.shift()) {
      if (name === '' || name === '.') continue;
      if (name === '..') {
        here = here.slice(0, Math.max(0, here.lastIndexOf('/')));
        continue;
      }
      const next = this.mounted(`${here}/${name}`);
      const node = this.nodes.get(next);
      if (node?.kind !== 'link') {
        here = next;
        continue;
      }
      links += 1;
      if (links > MOST_LINKS) return undefined;
      if (node.target.startsWith('/')) here = '';
      waiting.unshift(...node.target.split('/'));
    }
    return here;
  }

  private mounted(path: string): string {
    if (this.mounts.size === 0) return path;
    for (let at = path; at !== ''; at = at.slice(0, at.lastIndexOf('/'))) {
      const place = this.mounts.get(at);
      if (place !== undefined) return this.mounted(`${place}${path.slice(at.length)}`);
    }
    return path;
  }
}
