// Writes a directory as a reproducible tar archive: owner 0, time 0, entries in byte order. It depends only on names,
// modes, links and contents, so the same directory gives the same digest on every computer. Symlinks are not followed.
import { lstat, readdir, readFile, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { type Headers, pack } from 'tar-stream';

type Entry = Headers & { readonly body?: Uint8Array };

/** A file in memory. */
export interface TarFile {
  readonly name: string;
  readonly body: Uint8Array;
}

/**
 * The tar archive of the files, directories and symbolic links under `root`. Sockets, devices and FIFOs are skipped,
 * since an image must not contain them.
 */
export async function tarOfDirectory(root: string): Promise<Buffer> {
  const entries: Entry[] = [];
  await addDirectory(root, '', entries);
  return archive(entries);
}

/** The tar archive of the given files, in the given order. */
export function tarOfFiles(files: readonly TarFile[]): Promise<Buffer> {
  return archive(files.map(({ name, body }) => ({ name, type: 'file', mode: 0o644, body })));
}

async function addDirectory(root: string, prefix: string, entries: Entry[]): Promise<void> {
  const names = (await readdir(join(root, prefix))).sort((a, b) =>
    Buffer.compare(Buffer.from(a), Buffer.from(b)),
  );
  for (const child of names) {
    const name = prefix + child;
    const path = join(root, name);
    const stat = await lstat(path);
    // The file type bits stay in: tar-stream masks them, but replaces a mode of 0 with its default.
    const { mode } = stat;
    if (stat.isSymbolicLink()) {
      entries.push({ name, type: 'symlink', mode: 0o777, linkname: await readlink(path) });
    } else if (stat.isDirectory()) {
      entries.push({ name: `${name}/`, type: 'directory', mode });
      await addDirectory(root, `${name}/`, entries);
    } else if (stat.isFile()) {
      entries.push({ name, type: 'file', mode, body: await readFile(path) });
    }
  }
}

function archive(entries: readonly Entry[]): Promise<Buffer> {
  const stream = pack();
  for (const { body, ...header } of entries) {
    const content = body && Buffer.from(body.buffer, body.byteOffset, body.byteLength);
    stream.entry({ ...header, uid: 0, gid: 0, mtime: new Date(0) }, content);
  }
  stream.finalize();
  return buffer(stream);
}
