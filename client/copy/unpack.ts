// Extracts an untrusted tar archive from a container, and alone decides where a copy writes. Only the links in the path
// that the user gave are followed. An entry name that escapes the copy is rejected. Every other entry is either written
// or reported as skipped. The archive's symlinks are created last.
import { closeSync, createReadStream, writeFile, writeSync } from 'node:fs';
import { realpath, stat } from 'node:fs/promises';
import path from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { promisify } from 'node:util';
import { LocalError } from '../local-error.ts';
import { LocalTree } from './local-tree.ts';
import { toPath, toRaw, toText } from './raw-names.ts';
import { forEachEntry, rejected, type TarEntry } from './tar-entries.ts';

/** The most that is held in memory of the names of symlinks and skipped entries. */
const MAX_HELD_BYTES = 16 * 2 ** 20;
/** A larger file is written by the thread pool, so that the event loop does not wait for a slow disk. */
const SMALL_FILE_BYTES = 256 * 1024;
export const NAME_IS_USED = 'another file of this copy has the same local name';

const append = promisify(writeFile);

export interface UnpackOptions {
  /** Name of the requested top-level entry in the archive, or `.` for the contents of a directory. */
  readonly from: string;
  /** The destination as the user gave it. If it is a directory, the copy goes inside. Its parent must exist. */
  readonly to: string;
  readonly onBytes: (count: number) => void;
  readonly onSkipped: (name: string, reason: string) => void;
  readonly onEntry?: () => void;
  /** Called before a file is created or replaced. */
  readonly onFile?: (size: number) => void;
}

/** Errors: `BAD_REQUEST` for a name that escapes the destination, or that leads through a symlink. */
export async function unpackTree(archive: AsyncIterable<Uint8Array>, options: UnpackOptions): Promise<void> {
  const unpacker = new Unpacker(await rootOf(options), options);
  await forEachEntry(archive, (entry) => unpacker.add(entry));
  await unpacker.createSymlinks();
}

/** The raw path of the top-level entry. None of its parents is a symlink. */
async function rootOf({ from, to }: UnpackOptions): Promise<string> {
  const given = path.resolve(to);
  const [parent, name] = (await isDirectory(given))
    ? [given, from]
    : [path.dirname(given), path.basename(given)];
  if (!(await isDirectory(parent))) throw new LocalError(`${parent} is not a directory`);
  return path.join(await realpath(parent, 'latin1'), toRaw(name));
}

async function isDirectory(local: string): Promise<boolean> {
  return (await stat(local).catch(() => undefined))?.isDirectory() === true;
}

class Unpacker {
  readonly #root: string;
  /** The root with a final separator. */
  readonly #prefix: string;
  readonly #from: string;
  readonly #options: UnpackOptions;
  readonly #tree: LocalTree;
  /** By local path. */
  readonly #symlinks = new Map<string, Pick<TarEntry, 'name' | 'target'>>();
  readonly #skipped = new Set<string>();
  #heldBytes = 0;

  constructor(root: string, options: UnpackOptions) {
    this.#root = root;
    this.#prefix = path.join(root, path.sep);
    this.#from = toRaw(options.from);
    this.#options = options;
    this.#tree = new LocalTree(root);
  }

  add(entry: TarEntry): Promise<void> | void {
    this.#options.onEntry?.();
    const at = this.#localPathOf(entry.name);
    switch (entry.type) {
      case 'directory':
        return this.#tree.ensureDirectory(at);
      case 'file':
      case 'contiguous-file':
        return this.#addFile(at, entry);
      case 'symlink':
        return this.#addSymlink(at, entry.name, entry.target);
      case 'link':
        return this.#addHardLink(at, entry);
      default:
        return this.#skip(at, entry.name, `it is a ${entry.type}`);
    }
  }

  async createSymlinks(): Promise<void> {
    const { onSkipped } = this.#options;
    for (const [at, { name, target }] of this.#symlinks) {
      if (!this.#staysInside(at, target)) {
        const quoted = JSON.stringify(toText(target));
        onSkipped(toText(name), `it is a link to ${quoted}, which may be outside the copied tree`);
      } else if (!this.#tree.createSymlink(at, target)) {
        onSkipped(toText(name), NAME_IS_USED);
      }
      await nextTurn();
    }
  }

  #localPathOf(name: string): string {
    const parts = name.split('/').filter((part) => part !== '' && part !== '.');
    const isRequested = this.#from === '.' || parts.shift() === this.#from;
    const escapes = name.startsWith('/') || parts.some((part) => part === '..' || part.includes(path.sep));
    if (!isRequested || escapes || name.includes('\0'))
      throw rejected(`it contains ${JSON.stringify(toText(name))}`);
    return parts.length === 0 ? this.#root : this.#prefix + parts.join(path.sep);
  }

  async #addFile(at: string, { name, mode, size, content }: TarEntry): Promise<void> {
    this.#options.onFile?.(size);
    const file = this.#tree.createFile(at, mode & 0o777);
    if (file === undefined) return this.#skip(at, name, NAME_IS_USED);
    try {
      for await (const chunk of content) {
        this.#options.onBytes(chunk.length);
        const written = size <= SMALL_FILE_BYTES ? writeSync(file, chunk) : 0;
        if (written < chunk.length) await append(file, chunk.subarray(written));
      }
    } finally {
      closeSync(file);
    }
  }

  /** Extracts a hard link as a copy of an earlier entry. */
  async #addHardLink(at: string, entry: TarEntry): Promise<void> {
    const first = this.#localPathOf(entry.target);
    if (this.#skipped.has(first)) return this.#skip(at, entry.name, 'it is a hard link to a skipped file');
    const symlink = this.#symlinks.get(first);
    if (symlink) return this.#addSymlink(at, entry.name, symlink.target);
    const found = this.#tree.createdFile(first);
    if (!found) throw rejected(`hard link ${JSON.stringify(toText(entry.name))} has no target file`);
    await this.#addFile(at, {
      ...entry,
      mode: Number(found.mode),
      size: Number(found.size),
      content: contentOf(first),
    });
  }

  #addSymlink(at: string, name: string, target: string): void {
    this.#hold(at.length + name.length + target.length);
    if (this.#symlinks.has(at)) this.#skip(at, name, NAME_IS_USED);
    else this.#symlinks.set(at, { name, target });
  }

  /** No parent of `at` is a symlink, so the leading `..` of a target can be resolved as text. */
  #staysInside(at: string, target: string): boolean {
    if (at === this.#root || path.isAbsolute(target)) return false;
    // A name in the target may itself be a link, so a `..` after it can lead anywhere.
    const goesBack = target
      .replace(/^(\.{0,2}\/)*(\.\.$)?/, '')
      .split('/')
      .includes('..');
    return !goesBack && (path.resolve(path.dirname(at), target) + path.sep).startsWith(this.#prefix);
  }

  #skip(at: string, name: string, reason: string): void {
    this.#hold(at.length);
    this.#skipped.add(at);
    this.#options.onSkipped(toText(name), reason);
  }

  #hold(bytes: number): void {
    this.#heldBytes += bytes;
    if (this.#heldBytes > MAX_HELD_BYTES) throw rejected('it has too many symlinks and skipped files');
  }
}

/** Opens the file only if the content is read. */
async function* contentOf(file: string): AsyncGenerator<Uint8Array> {
  yield* createReadStream(toPath(file));
}
