// The files that one copy creates below its local root. All paths are raw names.
//
// Nothing is written through a symlink: each directory from the root down is checked before its first use, and other
// entries are created exclusively. No copy removes a directory, so a check holds unless another program does.
//
// The calls are synchronous, because for a small file the thread pool costs several times as much as the system calls.
import {
  type BigIntStats,
  closeSync,
  fchmodSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  symlinkSync,
  unlinkSync,
} from 'node:fs';
import { dirname, sep } from 'node:path';
import { LocalError } from '../local-error.ts';
import { toPath, toText } from './raw-names.ts';

export class LocalTree {
  readonly #root: string;
  /** The inodes of new files and links. Names would not do, because a file system can take two names for one. */
  readonly #created = new Set<bigint>();
  /** The directory that was checked last, with a final separator. */
  #checked = '';
  #hasReplaced = false;

  constructor(root: string) {
    this.#root = root;
  }

  /** Creates the missing directories from the root down to `at`. */
  ensureDirectory(at: string): void {
    if (this.#checked.startsWith(at + sep)) return;
    this.#ensureParent(at);
    const found = find(at);
    if (found?.isSymbolicLink())
      throw new LocalError(`${toText(at)} is a symlink: refusing to write through it`);
    if (!found) mkdirSync(toPath(at), 0o755);
    else if (!found.isDirectory()) throw new LocalError(`${toText(at)} is not a directory`);
    this.#checked = at + sep;
  }

  /** Returns the descriptor of an empty file, or undefined if this copy has already used the name. */
  createFile(at: string, mode: number): number | undefined {
    const file = this.#create(at, () => openSync(toPath(at), 'wx', mode));
    if (file === undefined) return undefined;
    try {
      const found = fstatSync(file, { bigint: true });
      this.#created.add(identityOf(found));
      if ((Number(found.mode) & 0o777) !== mode) fchmodSync(file, mode);
      return file;
    } catch (error) {
      closeSync(file);
      throw error;
    }
  }

  /** Returns false if this copy has already used the name. */
  createSymlink(at: string, target: string): boolean {
    const link = this.#create(at, () => {
      symlinkSync(toPath(target), toPath(at));
      return lstatSync(toPath(at), { bigint: true });
    });
    if (link) this.#created.add(identityOf(link));
    return link !== undefined;
  }

  /** The file at `at`, if this copy has created it. */
  createdFile(at: string): BigIntStats | undefined {
    this.#ensureParent(at);
    const found = find(at);
    return found?.isFile() && this.#created.has(identityOf(found)) ? found : undefined;
  }

  /** Replaces a file or link that is older than this copy. `create` must fail if the name exists. */
  #create<T>(at: string, create: () => T): T | undefined {
    this.#ensureParent(at);
    try {
      // An exception costs more than a check, so only a copy that has met no old file tries first.
      if (!this.#hasReplaced) return create();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    }
    this.#hasReplaced = true;
    const found = find(at);
    if (found?.isDirectory()) throw new LocalError(`${toText(at)} is a directory`);
    if (found && this.#created.has(identityOf(found))) return undefined;
    if (found) unlinkSync(toPath(at));
    return create();
  }

  #ensureParent(at: string): void {
    if (at !== this.#root) this.ensureDirectory(dirname(at));
  }
}

function find(at: string): BigIntStats | undefined {
  return lstatSync(toPath(at), { bigint: true, throwIfNoEntry: false });
}

/** An inode number has 64 bits, and is unique only on its device. */
function identityOf({ dev, ino }: BigIntStats): bigint {
  return (dev << 64n) + ino;
}
