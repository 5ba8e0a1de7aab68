// Updates a directory of files atomically. The files are written to a hidden directory that the link `..data` points
// to, and the visible entries are links through `..data`. Renaming a new link over `..data` is the only step that
// readers can observe. A tree left by a crash is unreferenced, and the next update removes it.
import {
  chmod,
  chown,
  lstat,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  readlink,
  rename,
  rm,
  symlink,
  writeFile,
} from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { directoryMode, fileMode } from '../../actors/node/ports/volume-ownership.ts';
import { checkPayloadPath, topNames } from '../../actors/node/ports/volume-paths.ts';
import type { Payload } from '../../actors/node/ports/volumes.ts';

const DATA = '..data';
const NEXT_DATA = '..data_tmp';
const DIRECTORY_MODE = 0o755;

/** Returns true if anything changed. The directory must exist. */
export async function publishTree(
  root: string,
  payload: Payload,
  group?: number,
  mountPoints: readonly string[] = [],
): Promise<boolean> {
  for (const path of payload.keys()) checkPayloadPath(path);
  const current = await readlink(join(root, DATA)).catch(() => undefined);
  const isNew = current === undefined || !(await matchesPayload(join(root, current), payload, group));
  if (isNew) {
    const tree = await writeTree(root, payload, group);
    await rm(join(root, NEXT_DATA), { force: true, recursive: true });
    await symlink(tree, join(root, NEXT_DATA));
    await rename(join(root, NEXT_DATA), join(root, DATA));
  }
  const isRelinked = await syncLinks({ root, group, mountPoints }, '', [...payload.keys()]);
  await removeStaleTrees(root);
  return isNew || isRelinked;
}

/** Returns the name of the directory that holds the files. */
async function writeTree(root: string, payload: Payload, group: number | undefined): Promise<string> {
  const stamp = new Date().toISOString().replaceAll(/[-:T]/g, '_').replace('Z', '');
  const tree = await mkdtemp(join(root, `..${stamp}.`));
  await setOwnership(tree, directoryMode(DIRECTORY_MODE, group), group);
  for (const [path, { content, mode, user }] of payload) {
    const parts = path.split('/');
    for (let depth = 1; depth < parts.length; depth += 1) {
      const folder = join(tree, ...parts.slice(0, depth));
      await mkdir(folder, { recursive: true });
      await setOwnership(folder, directoryMode(DIRECTORY_MODE, group), group);
    }
    const file = join(tree, path);
    await writeFile(file, content, { mode: 0o600, flag: 'wx' });
    await setOwnership(file, fileMode(mode, group), group, user);
  }
  return tree.slice(root.length + 1);
}

async function setOwnership(path: string, mode: number, group?: number, user?: number): Promise<void> {
  if (group !== undefined || user !== undefined) await chown(path, user ?? 0, group ?? 0);
  await chmod(path, mode);
}

/** Whether the tree matches the payload, including each file's mode, owner and group. */
async function matchesPayload(tree: string, payload: Payload, group: number | undefined): Promise<boolean> {
  const found = await filesBelow(tree).catch(() => undefined);
  if (found?.length !== payload.size) return false;
  for (const [path, { content, mode, user }] of payload) {
    const status = await lstat(join(tree, path)).catch(() => undefined);
    if (!status?.isFile() || (status.mode & 0o7777) !== fileMode(mode, group)) return false;
    if (group !== undefined && status.gid !== group) return false;
    if (status.uid !== (user ?? process.getuid!())) return false;
    if (!(await readFile(join(tree, path))).equals(content)) return false;
  }
  return true;
}

async function filesBelow(folder: string): Promise<string[]> {
  const entries = await readdir(folder, { withFileTypes: true, recursive: true });
  return entries.filter((entry) => !entry.isDirectory()).map((entry) => join(entry.parentPath, entry.name));
}

interface Layout {
  readonly root: string;
  readonly group: number | undefined;
  readonly mountPoints: readonly string[];
}

/**
 * Reconciles the visible links in `folder` with `paths`, which are relative to it. True if a link changed.
 *
 * Only links are removed. Any other entry is a mount point or the parent of one, and removing it would detach the mount
 * from running containers. For the same reason, a payload directory that contains a mount point is a real directory of
 * links: a link would put the mount point inside the tree that the next update replaces.
 */
async function syncLinks(layout: Layout, folder: string, paths: readonly string[]): Promise<boolean> {
  const { root, group, mountPoints } = layout;
  const directory = join(root, folder);
  const listed = await readdir(directory, { withFileTypes: true });
  const entries = new Map(listed.map((entry) => [entry.name, entry]));
  const desired = new Set(topNames(paths));
  let isChanged = false;
  for (const name of new Set([...desired, ...entries.keys()])) {
    const path = join(folder, name);
    if (path.startsWith('..')) continue;
    const [entry, absolute] = [entries.get(name), join(root, path)];
    const children = () =>
      paths.filter((one) => one.startsWith(`${name}/`)).map((one) => one.slice(name.length + 1));
    const needsDirectory =
      !entry && mountPoints.some((point) => `${point}/`.startsWith(`${path}/`)) && children().length > 0;
    if (needsDirectory) {
      await mkdir(absolute);
      await setOwnership(absolute, directoryMode(DIRECTORY_MODE, group), group);
    }
    if (needsDirectory || entry?.isDirectory()) {
      isChanged = (await syncLinks(layout, path, children())) || isChanged;
    } else if (!entry) {
      await symlink(relative(directory, join(root, DATA, path)), absolute);
      isChanged = true;
    } else if (entry.isSymbolicLink() && !desired.has(name)) {
      await rm(absolute, { force: true });
      isChanged = true;
    }
  }
  return isChanged;
}

/** Removes the trees that `..data` does not point to. */
async function removeStaleTrees(root: string): Promise<void> {
  const current = await readlink(join(root, DATA));
  for (const name of await readdir(root)) {
    const isStale = name.startsWith('..') && name !== DATA && name !== dirname(`${current}/x`);
    if (isStale) await rm(join(root, name), { recursive: true, force: true });
  }
}
