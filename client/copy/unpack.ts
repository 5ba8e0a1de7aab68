// Extracts an untrusted tar archive from a container into one local directory. An entry name that escapes the directory
// is rejected. A symlink that points outside it is skipped and reported. Nothing is written through a symlink: the
// archive's symlinks are created last, and existing symlinks are rejected as parent directories.
import { copyFile, lstat, mkdir, open, rm, symlink } from 'node:fs/promises';
import path from 'node:path';
import { type Extract, extract as newExtract } from 'tar-stream';
import { TroupeError } from '../../schemas/errors.ts';

/** The most that is held in memory: of the headers of one entry, and of all symlinks. */
const MAX_HELD_BYTES = 16 * 2 ** 20;
/** PATH_MAX of Linux. It also bounds the errors and warnings that quote a name. */
const MAX_NAME_LENGTH = 4_096;

export interface UnpackOptions {
  /** Name of the requested top-level entry in the archive. */
  readonly from: string;
  /** The local destination. Its parent directory must exist. */
  readonly to: string;
  readonly onBytes: (count: number) => void;
  readonly onSkipped: (name: string, reason: string) => void;
  readonly onEntry?: () => void;
}

interface Header {
  readonly name: string;
  readonly type?: string | null;
  readonly mode?: number;
  readonly size?: number;
  readonly linkname?: string | null;
}

/** Resolves to the number of entries written. Errors: `BAD_REQUEST` for a name that escapes the destination. */
export async function unpackTree(
  archive: AsyncIterable<Uint8Array>,
  options: UnpackOptions,
): Promise<number> {
  const extract = newExtract();
  const allowed = { bytes: MAX_HELD_BYTES };
  let linkBytes = 0;
  const reading = feed(archive, extract, allowed);
  reading.catch((error: Error) => extract.destroy(error));
  const links: { readonly at: string; readonly target: string; readonly name: string }[] = [];
  let count = 0;
  for await (const entry of extract) {
    const header = entry.header as Header;
    allowed.bytes = MAX_HELD_BYTES + (header.type?.endsWith('file') ? (header.size ?? 0) : 0);
    options.onEntry?.();
    if (Math.max(header.name.length, header.linkname?.length ?? 0) > MAX_NAME_LENGTH)
      throw rejected('a name is too long');
    const at = localPathOf(options, header.name);
    switch (header.type) {
      case 'directory':
        await ensureDirectory(options.to, at);
        count += 1;
        break;
      case 'file':
      case 'contiguous-file':
        await writeFile(options, at, header.mode ?? 0o644, entry);
        count += 1;
        break;
      case 'symlink':
        linkBytes += at.length + header.name.length + (header.linkname?.length ?? 0);
        if (linkBytes > MAX_HELD_BYTES) throw rejected('it has too many symlinks');
        links.push({ at, target: header.linkname ?? '', name: header.name });
        break;
      case 'link':
        await copyHardLink(options, at, header);
        count += 1;
        break;
      default:
        options.onSkipped(header.name, `it is a ${header.type}`);
    }
    entry.resume();
  }
  await reading;
  for (const link of links) count += await createSymlink(options, link);
  return count;
}

/** The local path of an entry. */
function localPathOf({ from, to }: UnpackOptions, name: string): string {
  const parts = name.split('/').filter((part) => part !== '' && part !== '.');
  const isUnsafe = name.startsWith('/') || parts.includes('..') || parts[0] !== from || name.includes('\0');
  if (isUnsafe) {
    throw rejected(`it contains ${JSON.stringify(name)}`);
  }
  return path.join(to, ...parts.slice(1));
}

/** Creates the missing directories between the destination and `at`. Existing ones must not be symlinks. */
async function ensureDirectory(to: string, at: string): Promise<void> {
  const below = path.relative(to, at).split(path.sep).filter(Boolean);
  let folder = to;
  for (const part of ['', ...below]) {
    folder = path.join(folder, part);
    const found = await lstat(folder).catch(() => undefined);
    // The user named the destination itself, so it may be a symlink.
    if (found?.isDirectory() || (part === '' && found?.isSymbolicLink())) continue;
    if (found?.isSymbolicLink()) {
      throw new TroupeError('BAD_REQUEST', `${folder} is a symlink: refusing to write through it`);
    }
    if (found) throw new TroupeError('BAD_REQUEST', `${folder} is not a directory`);
    await mkdir(folder, { mode: 0o755 });
  }
}

function rejected(reason: string): TroupeError {
  return new TroupeError('BAD_REQUEST', `rejected the archive from the container: ${reason}`);
}

/** `allowed` counts the bytes that may come before the next entry, because tar-stream buffers a whole header. */
async function feed(
  archive: AsyncIterable<Uint8Array>,
  extract: Extract,
  allowed: { bytes: number },
): Promise<void> {
  for await (const chunk of archive) {
    if (extract.destroyed) return;
    if (allowed.bytes < 0) throw rejected('a header is too long');
    allowed.bytes -= chunk.length;
    if (extract.write(chunk)) continue;
    await new Promise<void>((resolve) => {
      const done = () => {
        extract.off('drain', done);
        extract.off('close', done);
        resolve();
      };
      extract.on('drain', done);
      extract.on('close', done);
    });
  }
  extract.end();
}

async function writeFile(
  options: UnpackOptions,
  at: string,
  mode: number,
  content: AsyncIterable<Uint8Array>,
): Promise<void> {
  await preparePath(options, at);
  const file = await open(at, 'wx', mode & 0o777);
  try {
    for await (const chunk of content) {
      options.onBytes(chunk.length);
      await file.appendFile(chunk);
    }
    await file.chmod(mode & 0o777);
  } finally {
    await file.close();
  }
}

/** Extracts a hard link as a copy of a file that was already extracted. */
async function copyHardLink(options: UnpackOptions, at: string, { name, linkname }: Header): Promise<void> {
  const first = localPathOf(options, linkname ?? '');
  const found = await lstat(first).catch(() => undefined);
  if (!found?.isFile()) {
    throw rejected(`hard link ${JSON.stringify(name)} has no target file`);
  }
  // The target must not be read through a symlink either.
  if (first !== options.to) await ensureDirectory(options.to, path.dirname(first));
  options.onBytes(found.size);
  await preparePath(options, at);
  await copyFile(first, at);
}

async function createSymlink(
  options: UnpackOptions,
  { at, target, name }: { readonly at: string; readonly target: string; readonly name: string },
): Promise<number> {
  const resolved = path.resolve(path.dirname(at), target);
  const isWithin = resolved === options.to || resolved.startsWith(options.to + path.sep);
  // A name in the target may itself be a link, so a `..` after it can lead anywhere.
  const goesBack = target
    .replace(/^(\.{0,2}\/)*(\.\.$)?/, '')
    .split('/')
    .includes('..');
  if (path.isAbsolute(target) || !isWithin || goesBack || at === options.to) {
    options.onSkipped(
      name,
      `it is a link to ${JSON.stringify(target)}, which may be outside the copied tree`,
    );
    return 0;
  }
  await preparePath(options, at);
  await symlink(target, at);
  return 1;
}

/** Prepares the path of a new entry: creates its parents and removes an existing file. Throws if it is a directory. */
async function preparePath({ to }: UnpackOptions, at: string): Promise<void> {
  if (at !== to) await ensureDirectory(to, path.dirname(at));
  const found = await lstat(at).catch(() => undefined);
  if (found?.isDirectory()) throw new TroupeError('BAD_REQUEST', `${at} is a directory`);
  if (found) await rm(at);
}
