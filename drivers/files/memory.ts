// In-memory Files adapter for the simulation and embedded clusters. Validates paths like the real adapter.

import type { Files } from '../../actors/node/ports/computer.ts';
import { asSimulated, copyBytes } from '../../messaging/bytes.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { ChangeSignal } from './change-signal.ts';
import { checkPath } from './paths.ts';

const ROOT = '/memory';

export class MemoryFiles implements Files {
  private readonly contents = new Map<string, Uint8Array>();
  private readonly watchers = new Map<string, Set<ChangeSignal>>();

  absolute(path: string): string {
    return `${ROOT}/${checkPath(path)}`;
  }

  async makeDirectory(path: string): Promise<void> {
    checkPath(path);
  }

  async read(path: string): Promise<Uint8Array | undefined> {
    const content = this.contents.get(checkPath(path));
    return content && asSimulated(copyBytes(content));
  }

  async write(path: string, content: Uint8Array): Promise<void> {
    this.put(checkPath(path), copyBytes(content));
  }

  async list(path: string): Promise<string[]> {
    const prefix = `${checkPath(path)}/`;
    const names = new Set<string>();
    for (const file of this.contents.keys()) {
      if (file.startsWith(prefix)) names.add(file.slice(prefix.length).split('/')[0]!);
    }
    return [...names].sort();
  }

  async remove(path: string): Promise<void> {
    const checked = checkPath(path);
    if (this.contents.delete(checked)) return this.notifyWatchers(checked);
    for (const file of this.contents.keys()) if (file.startsWith(`${checked}/`)) this.contents.delete(file);
  }

  async rename(from: string, to: string): Promise<void> {
    const source = checkPath(from);
    const target = checkPath(to);
    const moved = this.contents.has(source)
      ? [source]
      : [...this.contents.keys()].filter((file) => file.startsWith(`${source}/`));
    if (moved.length === 0) throw new TroupeError('NOT_FOUND', `there is no file "${from}"`);
    for (const file of moved) {
      const content = this.contents.get(file)!;
      this.contents.delete(file);
      this.notifyWatchers(file);
      this.put(target + file.slice(source.length), content);
    }
  }

  async sizeBytes(path: string): Promise<number | undefined> {
    return this.contents.get(checkPath(path))?.length;
  }

  async readRange(path: string, offset: number, maxBytes: number): Promise<Uint8Array> {
    const content = this.contents.get(checkPath(path)) ?? new Uint8Array(0);
    return asSimulated(copyBytes(content, offset, offset + maxBytes));
  }

  async *changes(path: string, signal: AbortSignal): AsyncGenerator<void> {
    const checked = checkPath(path);
    const watcher = new ChangeSignal(signal);
    const watchers = this.watchers.get(checked) ?? new Set();
    this.watchers.set(checked, watchers.add(watcher));
    try {
      yield* watcher.notifications();
    } finally {
      watchers.delete(watcher);
      if (watchers.size === 0) this.watchers.delete(checked);
    }
  }

  /** Appends to the file at an absolute path, as a container runtime does with a log. */
  append(absolute: string, text: string): void {
    if (!absolute.startsWith(`${ROOT}/`)) throw new Error(`${absolute} is not below ${ROOT}`);
    const path = absolute.slice(ROOT.length + 1);
    const added = new TextEncoder().encode(text);
    const before = this.contents.get(path) ?? new Uint8Array(0);
    const size = before.length + added.length;
    const buffer = new Uint8Array(before.buffer);
    // Double the capacity, so that appending a line does not copy the whole file.
    const fits = before.byteOffset === 0 && size <= buffer.length;
    const grown = fits ? buffer : new Uint8Array(Math.max(size, 2 * before.length));
    if (!fits) grown.set(before);
    grown.set(added, before.length);
    this.put(path, grown.subarray(0, size));
  }

  private put(path: string, content: Uint8Array): void {
    this.contents.set(path, content);
    this.notifyWatchers(path);
  }

  private notifyWatchers(path: string): void {
    for (const watcher of this.watchers.get(path) ?? []) watcher.notify();
  }
}
