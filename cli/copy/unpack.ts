// Writes a tar archive that comes from a container, and may be hostile, below one local directory. A name that leads
// out of it is refused; a link out of it is left out and told; nothing is ever written through a link, since links are
// made when all else is written and links that were there before are refused as directories.
import { copyFile, lstat, mkdir, open, rm, symlink } from 'node:fs/promises';
import path from 'node:path';
import { type Extract, extract as newExtract } from 'tar-stream';
import { TroupeError } from '../../schemas/errors.ts';

export interface UnpackOptions {
  /** The entry that is asked for, as the archive calls it. */
  readonly from: string;
  /** Where it goes; its parent directory must exist. */
  readonly to: string;
  readonly onBytes: (count: number) => void;
  readonly onSkipped: (name: string, why: string) => void;
}

interface Header {
  readonly name: string;
  readonly type?: string | null;
  readonly mode?: number;
  readonly linkname?: string | null;
}

/** Resolves to the number of entries that were written. Errors: `BAD_REQUEST` for a name that leads out. */
export async function unpackTree(
  archive: AsyncIterable<Uint8Array>,
  options: UnpackOptions,
): Promise<number> {
  const extract = newExtract();
  const reading = feed(archive, extract);
  reading.catch((error: Error) => extract.destroy(error));
  const links: { readonly at: string; readonly target: string; readonly name: string }[] = [];
  let count = 0;
  for await (const entry of extract) {
    const header = entry.header as Header;
    const at = placeIn(options, header.name);
    switch (header.type) {
      case 'directory':
        await makeDirectory(options.to, at);
        count += 1;
        break;
      case 'file':
      case 'contiguous-file':
        await writeFile(options, at, header.mode ?? 0o644, entry);
        count += 1;
        break;
      case 'symlink':
        links.push({ at, target: header.linkname ?? '', name: header.name });
        break;
      case 'link':
        await copyLinked(options, at, header);
        count += 1;
        break;
      default:
        options.onSkipped(header.name, `it is a ${header.type}`);
    }
    entry.resume();
  }
  await reading;
  for (const link of links) count += await makeLink(options, link);
  return count;
}

/** The local path of an entry. */
function placeIn({ from, to }: UnpackOptions, name: string): string {
  const parts = name.split('/').filter((part) => part !== '' && part !== '.');
  const wrong = name.startsWith('/') || parts.includes('..') || parts[0] !== from || name.includes('\0');
  if (wrong) {
    throw new TroupeError('BAD_REQUEST', `rejected the archive from the container: it contains "${name}"`);
  }
  return path.join(to, ...parts.slice(1));
}

/** Makes what is missing between the target and `at`; what is there must be a directory and no link. */
async function makeDirectory(to: string, at: string): Promise<void> {
  const below = path.relative(to, at).split(path.sep).filter(Boolean);
  let folder = to;
  for (const part of ['', ...below]) {
    folder = path.join(folder, part);
    const found = await lstat(folder).catch(() => undefined);
    // The target itself was named by the user, who may mean where a link leads.
    if (found?.isDirectory() || (part === '' && found?.isSymbolicLink())) continue;
    if (found?.isSymbolicLink()) {
      throw new TroupeError('BAD_REQUEST', `${folder} is a symlink: refusing to write through it`);
    }
    if (found) throw new TroupeError('BAD_REQUEST', `${folder} is not a directory`);
    await mkdir(folder, { mode: 0o755 });
  }
}

async function feed(archive: AsyncIterable<Uint8Array>, extract: Extract): Promise<void> {
  for await (const piece of archive) {
    if (extract.destroyed) return;
    if (extract.write(piece)) continue;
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
  await clear(options, at);
  const file = await open(at, 'wx', mode & 0o777);
  try {
    for await (const piece of content) {
      options.onBytes(piece.length);
      await file.appendFile(piece);
    }
    await file.chmod(mode & 0o777);
  } finally {
    await file.close();
  }
}

/** The second name of a file that is in the archive already. */
async function copyLinked(options: UnpackOptions, at: string, { name, linkname }: Header): Promise<void> {
  const first = placeIn(options, linkname ?? '');
  const found = await lstat(first).catch(() => undefined);
  if (!found?.isFile()) {
    throw new TroupeError(
      'BAD_REQUEST',
      `rejected the archive from the container: hard link "${name}" has no target file`,
    );
  }
  await clear(options, at);
  await copyFile(first, at);
}

async function makeLink(
  options: UnpackOptions,
  { at, target, name }: { readonly at: string; readonly target: string; readonly name: string },
): Promise<number> {
  const leadsTo = path.resolve(path.dirname(at), target);
  const isWithin = leadsTo === options.to || leadsTo.startsWith(options.to + path.sep);
  if (path.isAbsolute(target) || !isWithin || at === options.to) {
    options.onSkipped(name, `it is a link to ${JSON.stringify(target)}, which is outside the copied tree`);
    return 0;
  }
  await clear(options, at);
  await symlink(target, at);
  return 1;
}

/** Room for a new entry: its parents exist, and what had its name is gone, unless it is a directory. */
async function clear({ to }: UnpackOptions, at: string): Promise<void> {
  if (at !== to) await makeDirectory(to, path.dirname(at));
  const found = await lstat(at).catch(() => undefined);
  if (found?.isDirectory()) throw new TroupeError('BAD_REQUEST', `${at} is a directory`);
  if (found) await rm(at);
}
