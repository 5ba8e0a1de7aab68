// Keeps a lab from filling the computer's disk. Each sparse image is as large as the free space, so that any one node
// can use all of it. Together they could take more, and the kernel would then fail writes that it has already accepted.
// So one process for each lab makes the nodes' disks full while the computer is almost out of space.
import { spawn } from 'node:child_process';
import { existsSync, statfsSync, statSync } from 'node:fs';
import { programPath } from '../../daemon/supervision/roles.ts';
import type { Clock } from '../../messaging/ports.ts';
import { systemPath } from '../../messaging/system/processes.ts';
import type { Disk } from './disk-control.ts';
import { hasMount } from './disk-image.ts';
import { hasNodeDisk, imagesOf, setOutOfSpace } from './node-disk.ts';
import { type LabPlan, labPaths, namespaceOf, SWITCH } from './plan.ts';
import { namespacePath } from './tools.ts';

const POLL_MS = 200;
/** More than pods can write between two checks. */
const MAX_RESERVE_BYTES = 2 * 2 ** 30;
/** A node without an image evicts its pods at this share of the computer's disk. */
const RESERVE_SHARE = 0.05;

const nodesWithDisks = ({ directory, machines }: LabPlan): string[] =>
  machines.map(({ name }) => labPaths(directory).machine(name)).filter(hasNodeDisk);

/** The process needs the computer's mounts. It runs in the switch's network namespace, and is removed with that. */
export function startSpaceMonitor(plan: LabPlan): void {
  if (nodesWithDisks(plan).length === 0) return;
  const { name, directory } = plan;
  const command = [
    process.execPath,
    programPath(),
    'lab',
    'serve-disks',
    '--name',
    name,
    '--directory',
    directory,
  ];
  spawn('nsenter', [`--net=${namespacePath(namespaceOf(name, SWITCH))}`, '--', ...command], {
    detached: true,
    cwd: '/',
    stdio: 'ignore',
    env: { PATH: systemPath() },
  }).unref();
}

/** Runs until the lab is removed. */
export async function monitorSpace(plan: LabPlan, clock: Clock, signal: AbortSignal): Promise<void> {
  const paths = labPaths(plan.directory);
  while (!signal.aborted && existsSync(paths.plan)) {
    // A check can fail while a power cut unmounts an image.
    if (existsSync(paths.completeMarker)) await checkSpace(plan).catch(() => {});
    await clock.sleep(POLL_MS, signal);
  }
}

async function checkSpace(plan: LabPlan): Promise<void> {
  const nodes = nodesWithDisks(plan);
  const { bavail, blocks, bsize } = statfsSync(plan.directory);
  const images = nodes.flatMap(imagesOf).filter(hasMount);
  const freeBytes = images.reduce((bytes, disk) => bytes - unwrittenBytes(disk), bavail * bsize);
  const isOutOfSpace = freeBytes < Math.min(MAX_RESERVE_BYTES, blocks * bsize * RESERVE_SHARE);
  await Promise.allSettled(nodes.map((node) => setOutOfSpace(node, isOutOfSpace)));
}

/** The cached writes and preallocated files, which take no space in the image yet. */
function unwrittenBytes({ image, mountPoint }: Disk): number {
  const { blocks, bfree, bsize } = statfsSync(mountPoint);
  return Math.max(0, (blocks - bfree) * bsize - statSync(image).blocks * 512);
}
