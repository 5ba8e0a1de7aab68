// `troupe down --volumes` after the cluster's image was removed. A build would need the network, and without an image
// nothing can erase single files of a volume. So the files that `down` keeps are copied out, and the volume is removed.
import { createWriteStream } from 'node:fs';
import { copyFile, mkdir } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { extract, type Headers } from 'tar-stream';
import { isClusterFile } from '../../daemon/state/state-files.ts';
import { syncTree } from '../../messaging/nats-server/durable-file.ts';
import type { DockerCluster } from './cluster.ts';
import { NODE_ROOT, VOLUME_PATH } from './locations.ts';
import { isWithin } from './mounts.ts';

/** A tar archive without entries. */
const EMPTY_ARCHIVE = Buffer.alloc(1_024);

/** Copies backups, and files that Troupe did not create. Resolves to their folder, if any. Errors: `SETUP`. */
export async function copyKeptFiles(cluster: DockerCluster): Promise<string | undefined> {
  const { engine, name, taskName, options } = cluster;
  const folder = join(options.directory, name);
  // The engine reads a volume only through a container, but that need never start.
  const image = `localhost/troupe:${taskName}`;
  const cleanUp = async () => {
    if ((await cluster.status(taskName)) === 'created') await engine.call(['rm', taskName]);
    if (await engine.inspect('image', image)) await engine.call(['image', 'rm', image]);
  };
  let count = 0;
  const stdout = async (archive: Readable) => {
    const entries = extract();
    const saveAll = async () => {
      for await (const entry of entries) if (await save(cluster, folder, entry.header, entry)) count += 1;
    };
    await Promise.all([pipeline(archive, entries), saveAll()]);
  };
  const step = options.progress.step(`looking for files to keep in the volume ${name}`);
  try {
    await cleanUp();
    await engine.call(['import', '-', image], { input: Readable.from([EMPTY_ARCHIVE]) });
    await engine.call(['create', ...cluster.containerFlags(taskName), image, 'none']);
    await engine.call(['cp', `${taskName}:${VOLUME_PATH}`, '-'], { stdout, signal: options.signal });
  } finally {
    step.done();
    await cleanUp();
  }
  if (count === 0) return undefined;
  await syncTree(folder);
  return folder;
}

/** Resolves to true if the entry is a file to keep. */
async function save(cluster: DockerCluster, folder: string, header: Headers, content: Readable) {
  // Names start with the last part of the volume's path.
  const innerPath = (name: string) => join(VOLUME_PATH, join('/', name.replace(/^[^/]*/, '')));
  const copyOf = (name: string) => join(folder, relative(VOLUME_PATH, innerPath(name)));
  const hasData = header.type === 'file' || header.type === 'link';
  const path = innerPath(header.name);
  const isKept =
    hasData && !isWithin(path, NODE_ROOT) && !isClusterFile(relative(cluster.innerDirectory, path));
  if (isKept) await mkdir(dirname(copyOf(header.name)), { recursive: true, mode: 0o700 });
  if (isKept && header.type === 'link') await copyFile(copyOf(header.linkname!), copyOf(header.name));
  if (isKept && header.type === 'file')
    await pipeline(content, createWriteStream(copyOf(header.name), { mode: 0o600 }));
  else content.resume();
  return isKept;
}
