// Where the built-in provisioners keep their volumes. Each volume has an entry in the node's own directory: its data,
// or a link to its data in the directory of `--volume-directory`. Only these entries are ever deleted, so a volume
// stays where it was created, and the user's other files in that directory are never touched.
import { randomUUID } from 'node:crypto';
import { existsSync, lstatSync, mkdirSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { readFile, rm, symlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { LOOP } from '../../actors/node/ports/storage.ts';
import { VolumeProblem } from '../../actors/node/ports/volumes.ts';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import { unmountedPointOf } from '../../messaging/system/mount-table.ts';
import { orElse } from '../../schemas/errors.ts';
import { checkPath } from '../files/paths.ts';
import { checkUnmounted, removeUnmounted } from '../files/real-remove-tree.ts';
import { runOnPath } from '../files/real-shares.ts';
import { isPresent, mkdir, rmdir, whenRefused, withFileSystem } from '../files/real-user-paths.ts';
import { detachImage, releaseImage } from './real-images.ts';

export const FOLDERS = ['local-path', 'loop'];
/** Volumes are writable for every user, so the folders above them are private. */
export const PRIVATE_MODE = 0o700;
const OWN_PREFIX = 'troupe-';
const WORK_PREFIX = '.work-';
const COPY_PREFIX = '.troupe-copy-';
/** In the node's own directory. It names the folder that the node has created for new volumes. */
const FOLDER_RECORD = 'volume-folder';

/** The node's own folder in the directory of `--volume-directory`, which other nodes and clusters may share. */
export function dataFolder(
  volumeDirectory: string,
  { cluster, node }: { cluster: string; node: string },
): string {
  return join(volumeDirectory, `${OWN_PREFIX}${cluster}-${node}`.slice(0, 255));
}

export function entryOf(
  directory: string,
  { name, provisioner }: { name: string; provisioner: string },
): string {
  checkPath(name);
  if (name.includes('/')) throw new VolumeProblem(`${name} is not a valid volume name`);
  return join(directory, provisioner === LOOP ? 'loop' : 'local-path', name);
}

const folderAndName = (path: string): string => join(basename(dirname(path)), basename(path));

/** The path of the entry's data. A link that Troupe did not create counts as the data, and is not followed. */
export function dataOf(entry: string): string {
  if (!lstatSync(entry, { throwIfNoEntry: false })?.isSymbolicLink()) return entry;
  const target = readlinkSync(entry);
  const isOwn = basename(dirname(dirname(target))).startsWith(OWN_PREFIX);
  return isOwn && folderAndName(target) === folderAndName(entry) ? target : entry;
}

/**
 * True for the data of a volume that was provisioned for another state directory. A cluster that is restored beside its
 * original has such volumes, and must not write to them.
 */
export async function isForeignVolume(directory: string, path: string): Promise<boolean> {
  const parent = basename(dirname(dirname(path)));
  const isProvisioned =
    basename(path).startsWith('pvc-') &&
    FOLDERS.includes(basename(dirname(path))) &&
    (parent === basename(directory) || parent.startsWith(OWN_PREFIX));
  if (!isProvisioned || lstatSync(join(directory, folderAndName(path)), { throwIfNoEntry: false }))
    return false;
  return isPresent(path);
}

/** Errors: a VolumeProblem for a {@link isForeignVolume foreign volume}. */
export async function checkIsOwn(directory: string, path: string): Promise<void> {
  if (!(await isForeignVolume(directory, path))) return;
  const folder = join(directory, basename(dirname(path)));
  throw new VolumeProblem(
    `${path} is a volume of another state directory: restore its claim from a snapshot. ` +
      `If that directory's cluster is gone, take the volume over with a symbolic link to it in ${folder}`,
  );
}

const readText = (path: string): Promise<string> => readFile(path, 'utf8').catch(() => '');

/**
 * Creates the folder for new volumes, but only once. If it is missing later, its disk is not mounted, and another one
 * would be on the disk of the mount point. Errors: VolumeProblem.
 */
export async function ensureDataFolder(directory: string, folder: string): Promise<void> {
  const record = join(directory, FOLDER_RECORD);
  const isRecorded = existsSync(record) && readFileSync(record, 'utf8') === folder;
  if (!(await isPresent(folder))) {
    if (isRecorded || provisionedVolumes(directory).some((path) => dirname(dirname(path)) === folder))
      throw new VolumeProblem(
        `${folder} is missing: mount its disk, or create the folder if the disk is new`,
      );
    const unmounted = unmountedPointOf(
      folder,
      await readText('/etc/fstab'),
      await readText('/proc/self/mountinfo'),
    );
    if (unmounted)
      throw new VolumeProblem(`${unmounted} is in /etc/fstab, but is not mounted: mount its disk`);
    await createFolder(folder);
    await runOnPath(folder, 'sync', ['--', dirname(folder)]);
  }
  if (!isRecorded) writeDurablySync(record, folder);
}

/** Resolves to the path at which to create the volume: in `folder`, unless it already has a place. */
export async function placeVolume(entry: string, folder: string | undefined): Promise<string> {
  const isNew = !lstatSync(entry, { throwIfNoEntry: false });
  const path = isNew && folder !== undefined ? join(folder, folderAndName(entry)) : dataOf(entry);
  if (path === entry) return path;
  await checkIsOwn(dirname(dirname(entry)), path);
  if (isNew) await ensureDataFolder(dirname(dirname(entry)), folder!);
  else await checkReachable(entry);
  await createFolder(dirname(path));
  // The link comes before the data, so that a crash leaves no data without an entry.
  if (isNew) await symlink(path, entry);
  return path;
}

/**
 * Otherwise a power cut could leave a bound claim without its volume. A failure is ignored, because some network file
 * systems cannot sync a directory.
 */
export async function syncNewVolume(entry: string, path: string): Promise<void> {
  await runOnPath(path, 'sync', ['--', ...new Set([path, dirname(path), dirname(entry)])]);
}

/** Node's recursive `mkdir` never returns if a file system refuses with ENOENT, as /proc does. */
async function createFolder(path: string): Promise<void> {
  if (await isPresent(path)) return;
  await createFolder(dirname(path));
  await mkdir(path, { mode: PRIVATE_MODE }).catch(async ({ code }: NodeJS.ErrnoException) => {
    if (!(await isPresent(path)))
      throw new VolumeProblem(`cannot create ${path} (${code}): check the node's --volume-directory`);
  });
}

/** Errors: a VolumeProblem if the disk with the data is not mounted. Deleting only the entry would lose track of it. */
export async function checkReachable(entry: string): Promise<void> {
  const folder = dirname(dataOf(entry));
  if (!(await isPresent(folder)))
    throw new VolumeProblem(`${folder} is missing: mount its disk, or delete ${entry} if it is lost`);
}

function entriesIn(directory: string, folders = FOLDERS): string[] {
  return folders
    .map((folder) => join(directory, folder))
    .flatMap((folder) => (existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name)) : []));
}

/** True once the provisioners have used this directory, also if it has no volume any more. */
export function hasVolumeFolders(directory: string): boolean {
  return FOLDERS.some((folder) => existsSync(join(directory, folder)));
}

/** The data of the volumes that were provisioned for this directory. */
export function provisionedVolumes(directory: string): string[] {
  return entriesIn(directory)
    .filter((entry) => !basename(entry).startsWith('.'))
    .map(dataOf);
}

/** The file with `NAMESPACE/NAME` of the volume's claim. It outlasts the store, as the volume does. */
export const claimRecordOf = (directory: string, name: string): string => join(directory, 'claims', name);

/** Does nothing for a volume that was not provisioned here. A full disk must not keep a volume from its pod. */
export function recordClaim(directory: string, name: string, claim: string): void {
  const path = claimRecordOf(directory, name);
  if (!FOLDERS.some((folder) => existsSync(join(directory, folder, name)))) return;
  if (orElse('', () => readFileSync(path, 'utf8')) === claim) return;
  orElse(undefined, () => {
    mkdirSync(dirname(path), { recursive: true, mode: PRIVATE_MODE });
    writeDurablySync(path, claim);
  });
}

/** Such as `shop/data (pvc-1)`, or only the volume's name if no claim is recorded. */
export function describeVolumes(directory: string): string[] {
  return provisionedVolumes(directory).map((path) => {
    const name = basename(path);
    return orElse(name, () => `${readFileSync(claimRecordOf(directory, name), 'utf8')} (${name})`);
  });
}

/** The path to which a volume is renamed while it is deleted. */
export const trashOf = (path: string): string => join(dirname(path), `.gone-${basename(path)}`);

/** The temporary folder of a snapshot or restore of the volume, on the same disk. */
export const workOf = (path: string): string => join(dirname(path), `${WORK_PREFIX}${basename(path)}`);

/** In a work folder, the link to its part on another disk. */
const copyLinkOf = (work: string): string => join(work, 'copy');

/** Creates a temporary folder in `directory`, which is deleted with the work folder. Errors: VolumeProblem. */
export async function createCopyFolder(work: string, directory: string): Promise<string> {
  const folder = join(directory, `${COPY_PREFIX}${randomUUID()}`);
  // The link comes first, so that a crash leaves no folder without one.
  await withFileSystem(work, (files) => files.call('symlink', folder, copyLinkOf(work)));
  await mkdir(folder, { mode: PRIVATE_MODE }).catch(({ message, code = message }: NodeJS.ErrnoException) => {
    throw new VolumeProblem(
      `cannot write to the copyDirectory ${directory} (${code}): create it on the node`,
    );
  });
  return folder;
}

export async function removeWorkFolder(work: string): Promise<void> {
  const copy = await withFileSystem(work, (files) => files.call('readlink', copyLinkOf(work))).catch(
    whenRefused(''),
  );
  if (basename(copy).startsWith(COPY_PREFIX) && (await isPresent(copy))) await removeUnmounted(copy);
  await removeUnmounted(work);
}

/** restic's cache. Its leading dot keeps it from counting as a volume. */
export const cacheOf = (directory: string): string => join(directory, 'local-path', '.restic-cache');

/** Deletes the temporary folders that a crash has left. */
export async function removeWorkFolders(directory: string): Promise<void> {
  for (const entry of entriesIn(directory, ['local-path'])) {
    const folder = basename(entry).startsWith(WORK_PREFIX) ? entry : workOf(dataOf(entry));
    if (await isPresent(folder)) await removeWorkFolder(folder);
  }
}

/** Detaches the loop devices of the images that are outside the directory. */
export async function detachLinkedImages(directory: string): Promise<void> {
  for (const entry of entriesIn(directory, ['loop']))
    if (dataOf(entry) !== entry && (await isPresent(entry))) await detachImage(dataOf(entry));
}

/** Errors, before anything is deleted: if something is mounted inside a volume, or its disk is not. */
export async function checkCanErase(directory: string): Promise<void> {
  for (const entry of entriesIn(directory)) await checkReachable(entry);
  for (const entry of entriesIn(directory, ['local-path'])) await checkUnmounted(entry);
}

/** Removes the entries of the volumes that are outside the directory, and keeps their data. */
export async function unlinkVolumes(directory: string): Promise<void> {
  for (const entry of entriesIn(directory)) if (dataOf(entry) !== entry) await rm(entry);
}

/** Deletes the volumes that are outside the directory, and then their folders and `folder` if these are empty. */
export async function eraseLinkedVolumes(directory: string, folder: string | undefined): Promise<void> {
  const folders = new Set(folder === undefined ? [] : [folder]);
  await removeWorkFolders(directory);
  await rm(join(directory, FOLDER_RECORD), { force: true });
  for (const entry of entriesIn(directory)) {
    const path = dataOf(entry);
    if (path === entry) continue;
    if (basename(dirname(path)) === 'loop') await releaseImage(path);
    for (const one of [path, trashOf(path)]) await removeUnmounted(one);
    await rm(entry);
    folders.add(dirname(dirname(path)));
  }
  for (const own of folders)
    for (const one of [...FOLDERS.map((name) => join(own, name)), own])
      await rmdir(one).catch((error: NodeJS.ErrnoException) => {
        if (!['ENOENT', 'ENOTEMPTY', 'EBUSY'].includes(error.code ?? '')) throw error;
      });
}
