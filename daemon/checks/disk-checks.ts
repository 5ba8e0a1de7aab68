// Checks the file systems of a state directory: their free space, and whether they can hold an overlay.
import { shortagesOf } from '../../actors/node/agent/eviction/thresholds.ts';
import type { NodeConfig } from '../../drivers/computer/node-config.ts';
import { evictionThresholdsOf, type NodeDefaults } from '../../drivers/computer/node-defaults.ts';
import { realNodePaths } from '../../drivers/computer/real-paths.ts';
import { containerdPaths } from '../../drivers/runtime/containerd/containerd-config.ts';
import { statePaths } from '../state/state-directory.ts';
import { type Check, type ComputerProbe, failureOf, missing, ok, warning } from './check.ts';
import { addedChoice, defaultsOf } from './node-choices.ts';

const GIB = 1024 ** 3;
const MIN_FREE_BYTES = GIB / 2;
const RECOMMENDED_FREE_BYTES = 2 * GIB;

/** The exit code of mount(8) when the kernel refuses. */
const MOUNT_REFUSED = 32;

/**
 * Mounts an overlay in the nearest existing ancestor of $1, in a temporary mount namespace. The paths are relative,
 * because mount options cannot hold a comma. Without `volatile`, which needs Linux 5.10, unmounting syncs the disk.
 */
const OVERLAY_SCRIPT = `at=$1
while [ ! -d "$at" ]; do at=$(dirname "$at"); done
trial=$(mktemp -d "$at/.troupe-trial-XXXXXX")
trap 'rm -rf "$trial"' EXIT
trap 'exit 1' HUP INT TERM
cd "$trial"
mkdir lower upper work merged
layers=lowerdir=lower,upperdir=upper,workdir=work
unshare -m mount -n -t overlay -o $layers,volatile overlay merged 2>/dev/null ||
  unshare -m mount -n -t overlay -o $layers overlay merged`;

const imageDirectory = (directory: string): string =>
  containerdPaths(realNodePaths(statePaths(directory).node).containerd).root;

function tryOverlay(probe: ComputerProbe, directory: string): ReturnType<ComputerProbe['run']> {
  return probe.run('sh', ['-ec', OVERLAY_SCRIPT, 'sh', imageDirectory(directory)]);
}

/** The best snapshotter for this state directory. A trial that cannot run, as on a full disk, rules out nothing. */
export async function chooseSnapshotter(
  probe: ComputerProbe,
  directory: string,
): Promise<NodeDefaults['snapshotter']> {
  return (await tryOverlay(probe, directory)).exitCode === MOUNT_REFUSED ? 'native' : 'overlayfs';
}

export async function overlayCheck(
  probe: ComputerProbe,
  directory: string,
  config: NodeConfig,
): Promise<Check> {
  if (config.criSocket !== undefined) return ok('overlayfs', 'the existing runtime has its own snapshotter');
  const added = addedChoice(config, 'snapshotter');
  if (added && added !== 'overlayfs') return ok('overlayfs', `pods use the ${added} snapshotter`);
  const snapshotter = added ?? (await defaultsOf(probe, directory)).snapshotter;
  const result = await tryOverlay(probe, directory);
  const slower = 'pods use the native snapshotter, which is slower and copies the image for each container';
  if (result.exitCode === 0)
    return ok(
      'overlayfs',
      snapshotter === 'native' ? `an overlay can be mounted, but ${slower}` : 'an overlay can be mounted',
    );
  if (result.exitCode !== MOUNT_REFUSED)
    return warning('overlayfs', `mounting an overlay could not be tried: ${failureOf(result)}`);
  const isInKernel = /\boverlay$/m.test((await probe.read('/proc/filesystems')) ?? '');
  const found = isInKernel
    ? `the file system of ${directory} cannot hold an overlay`
    : 'the kernel has no overlayfs';
  const fix = isInKernel
    ? 'put the state directory on ext4 or XFS; in a container, use a volume'
    : 'modprobe overlay';
  return added === 'overlayfs'
    ? missing('overlayfs', `${found}, which this node's snapshotter needs: no pod can start`, fix)
    : warning('overlayfs', `${found}: ${slower}`, fix);
}

export async function diskCheck(probe: ComputerProbe, directory: string): Promise<Check> {
  const free = (await probe.disk(directory)).bytes?.available;
  if (free === undefined) return warning('disk', `free space at ${directory} is not known`);
  const text = `${(free / GIB).toFixed(1)} GiB free at ${directory}`;
  if (free < MIN_FREE_BYTES) return missing('disk', text, 'free some space: images need it');
  return free < RECOMMENDED_FREE_BYTES
    ? warning('disk', text, 'larger images will not fit')
    : ok('disk', text);
}

/** Compares the disks with the thresholds as the node does. An existing runtime keeps its images elsewhere. */
export async function evictionProblem(
  probe: ComputerProbe,
  directory: string,
  config: NodeConfig,
): Promise<string | undefined> {
  const nodefs = await probe.disk(realNodePaths(statePaths(directory).node).files);
  const imagefs = config.criSocket === undefined ? await probe.disk(imageDirectory(directory)) : {};
  const levels = {
    'nodefs.available': nodefs.bytes,
    'nodefs.inodesFree': nodefs.inodes,
    'imagefs.available': imagefs.bytes,
    'imagefs.inodesFree': imagefs.inodes,
  };
  const thresholds = evictionThresholdsOf(
    config,
    await defaultsOf(probe, directory),
    nodefs.bytes?.capacity ?? 0,
  );
  const [worst] = shortagesOf(levels, thresholds).sort((left, right) => right.threshold - left.threshold);
  if (!worst) return undefined;
  const { resource, signal, available, threshold } = worst;
  const amount = (count: number) =>
    resource === 'inodes' ? `${count} inodes` : `${(count / GIB).toFixed(2)} GiB`;
  const free = `the disk of ${directory} has ${amount(available)} free`;
  return `${free}, and the threshold of ${signal} is ${amount(threshold)}`;
}
