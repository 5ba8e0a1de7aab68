// The disk of a lab's node, which consists of two images.
// - The data image is mounted on the machine's `node` folder, and has the pods' volumes. A power cut discards what is
//   not synced there.
// - The system image has the containers, their images and logs, and the agent's state. A power cut syncs it first.
//
// On one file system, the volumes would keep data that their pods never synced: Linux syncs the whole file system below
// a container that exits, and syncing any file commits the renames and deletions of all others.
//
// The machine's keys, logs and NATS store are on neither image, so no fault of this disk reaches the control plane.
// An exposed member differs: its data image is its whole state directory, except for containerd's root on the system
// image, and a power cut syncs neither.
// A node has a plain folder instead if the computer cannot mount images, or if its lab predates them.
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { statePaths } from '../../daemon/state/state-directory.ts';
import type { Clock } from '../../messaging/ports.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import { controlDisk, type Disk, type DiskAction, isDiskMounted } from './disk-control.ts';
import { createImage, hasMount, remountImage, shutDownImage, syncImage, unmountImage } from './disk-image.ts';
import { isExposed, stateDirectoryOf } from './machine-state.ts';
import { runChecked } from './tools.ts';

/** The data image's path in its machine's directory. */
export const DISK_IMAGE = 'disk/troupe-lab.img';
export const SYSTEM_MOUNT_POINT = 'disk/system';
const CONTAINERS = 'containerd/root';
/** The node's folders on the system image. `troupe stop` on a member would unmount these, or fail to remove them. */
const LINKED_FOLDERS = [CONTAINERS, 'cni'];
/** The others, which need real paths. */
const MOUNTED_FOLDERS = ['agent', 'containerd/state'];

export interface DiskFaults {
  /** Every write that needs a new block fails with ENOSPC. */
  readonly isFull: boolean;
  /** Every write waits. */
  readonly isStalled: boolean;
}

/** A file of this name exists for as long as the fault lasts. */
type Marker = 'full' | 'stalled' | 'out-of-space';

const fileOf = (directory: string, name: string) => join(directory, 'disk', name);
const isMarked = (directory: string, marker: Marker) => existsSync(fileOf(directory, marker));

/** The kernel lists mounts and loop devices by their real paths. */
export function imagesOf(directory: string): [data: Disk, system: Disk] {
  const real = realpathSync(directory);
  return [
    {
      image: join(real, DISK_IMAGE),
      mountPoint: isExposed(real) ? stateDirectoryOf(real) : statePaths(real).node,
    },
    { image: fileOf(real, 'system.img'), mountPoint: join(real, SYSTEM_MOUNT_POINT) },
  ];
}

export function hasNodeDisk(directory: string): boolean {
  return existsSync(join(directory, DISK_IMAGE));
}

/** Mounts an empty disk. If it cannot, it records why. */
export async function createNodeDisk(directory: string): Promise<void> {
  const [data, system] = imagesOf(directory);
  mkdirSync(fileOf(directory, ''), { recursive: true, mode: 0o700 });
  try {
    await runChecked('perl', ['-e', '1']);
    await createImage(data);
    await createImage(system);
  } catch (error) {
    if (isExposed(directory)) throw error;
    if (hasMount(data)) await unmountImage(data);
    for (const { image } of [system, data]) rmSync(image, { force: true });
    writeFileSync(fileOf(directory, 'error'), (error as Error).message);
    return;
  }
  await mountSystemFolders(directory);
  const { node, ready } = statePaths(stateDirectoryOf(directory));
  for (const folder of isExposed(directory) ? [CONTAINERS] : LINKED_FOLDERS) {
    mkdirSync(join(system.mountPoint, folder), { recursive: true, mode: 0o711 });
    mkdirSync(dirname(join(node, folder)), { recursive: true, mode: 0o700 });
    symlinkSync(join(system.mountPoint, folder), join(node, folder));
  }
  // Without the agent's marker, `troupe up` would take the links for a user's files.
  writeFileSync(ready, '', { mode: 0o600 });
  for (const disk of [data, system]) await syncImage(disk);
}

async function mountSystemFolders(directory: string): Promise<void> {
  const [data, system] = imagesOf(directory);
  for (const folder of isExposed(directory) ? [] : MOUNTED_FOLDERS) {
    const paths = [system, data].map(({ mountPoint }) => join(mountPoint, folder));
    for (const path of paths) mkdirSync(path, { recursive: true, mode: 0o700 });
    await runChecked('mount', ['--bind', ...paths]);
  }
}

/** What to tell the user at a power cut of a node. Undefined if the node loses its unsynced data. */
export function powerCutWarning(directory: string): string | undefined {
  const because = (reason: string) =>
    `a power cut of ${basename(directory)} loses no data, because ${reason}`;
  if (!hasNodeDisk(directory)) return because(whyNoDisk(directory));
  if (isMarked(directory, 'stalled')) return because('its disk was synced when it stalled');
  if (hasLostLinks(directory))
    return because('the layout of its disk was erased with its node: create a new lab');
  return undefined;
}

/** Whether the containers are on the data image. */
function hasLostLinks(directory: string): boolean {
  return orElse(false, () => lstatSync(join(statePaths(directory).node, CONTAINERS)).isDirectory());
}

function whyNoDisk(directory: string): string {
  const error = orElse(undefined, () => readFileSync(fileOf(directory, 'error'), 'utf8'));
  return error === undefined
    ? 'it has no disk image: only the nodes of a lab that Troupe 0.10 or later created have one'
    : `it has no disk image, which needs loop devices, mkfs.ext4 and perl (${error})`;
}

export function diskFaultsOf(directory: string): DiskFaults {
  return {
    isFull: isMarked(directory, 'full') || isMarked(directory, 'out-of-space'),
    isStalled: isMarked(directory, 'stalled'),
  };
}

/** Starts or ends the given faults, which last through power cuts. Idempotent. Errors: `SETUP`. */
export async function setDiskFaults(
  directory: string,
  { isFull, isStalled }: Partial<DiskFaults>,
): Promise<void> {
  if (isFull !== undefined) await (isFull ? startFault : endFault)(directory, 'full');
  if (isStalled !== undefined) await (isStalled ? startFault : endFault)(directory, 'stalled');
}

/** Keeps the disk full while the computer is out of space, whichever faults are healed. Errors: `SETUP`. */
export async function setOutOfSpace(directory: string, isOutOfSpace: boolean): Promise<void> {
  if (isOutOfSpace !== isMarked(directory, 'out-of-space'))
    await (isOutOfSpace ? startFault : endFault)(directory, 'out-of-space');
}

async function startFault(directory: string, marker: Marker): Promise<void> {
  if (!hasNodeDisk(directory)) {
    const problem = `the disk of ${basename(directory)} cannot be ${marker}`;
    throw new TroupeError('SETUP', `${problem}, because ${whyNoDisk(directory)}`);
  }
  // The marker comes first, so that the fault can be healed if this process is killed.
  writeFileSync(fileOf(directory, marker), '');
  try {
    await controlImages(directory, marker === 'stalled' ? 'freeze' : 'fill');
  } catch (error) {
    await endFault(directory, marker).catch(() => rmSync(fileOf(directory, marker), { force: true }));
    throw error;
  }
}

async function endFault(directory: string, marker: Marker): Promise<void> {
  if (!isMarked(directory, marker)) return;
  const staysFull =
    marker !== 'stalled' && isMarked(directory, 'full') && isMarked(directory, 'out-of-space');
  for (const disk of staysFull ? [] : imagesOf(directory)) {
    // An image that is not mounted has no fault, as after an interrupted power cut.
    if (await isDiskMounted(disk)) await controlDisk(disk, marker === 'stalled' ? 'thaw' : 'free');
  }
  rmSync(fileOf(directory, marker), { force: true });
}

async function controlImages(directory: string, action: DiskAction): Promise<void> {
  for (const disk of imagesOf(directory)) await controlDisk(disk, action);
}

/**
 * Like {@link shutDownDisk}, but only the volumes lose data, because a report needs the pods' last logs. An exposed
 * member loses data on both images. The machine's processes must be stopped.
 */
export async function cutDiskPower(directory: string): Promise<void> {
  if (!hasNodeDisk(directory)) return;
  if (isExposed(directory)) return shutDownDisk(directory);
  const [data, system] = imagesOf(directory);
  if (hasLostLinks(directory)) await syncImage(data);
  await shutDownImage(data);
  await syncImage(system);
  await shutDownImage(system);
}

/** Discards what is not synced, and fails all further access. Errors: `SETUP`. */
export async function shutDownDisk(directory: string): Promise<void> {
  if (hasNodeDisk(directory)) for (const disk of imagesOf(directory)) await shutDownImage(disk);
}

/** Unmounts the disk of a machine that is off, in every mount namespace. */
export async function unmountDisk(directory: string): Promise<void> {
  if (hasNodeDisk(directory)) for (const disk of imagesOf(directory)) await unmountImage(disk);
}

/** Mounts a disk that was shut down again, with its faults. The machine must be off. Errors: `SETUP`. */
export async function remountDisk(directory: string, clock: Clock): Promise<void> {
  if (!hasNodeDisk(directory)) return;
  await unmountDisk(directory);
  for (const disk of imagesOf(directory)) await remountImage(disk, clock);
  await mountSystemFolders(directory);
  const { isFull, isStalled } = diskFaultsOf(directory);
  if (isFull) await controlImages(directory, 'fill');
  if (isStalled) await controlImages(directory, 'freeze');
}

/** Whether a machine that is off must have {@link remountDisk} before it boots. */
export function isDiskMissing(directory: string): boolean {
  return hasNodeDisk(directory) && !imagesOf(directory).every(hasMount);
}
