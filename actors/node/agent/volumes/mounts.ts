// Builds a container's volume mounts in spec order, with their paths, modes and propagation. A subPath is bind-mounted
// through the Volumes port. An invalid mount throws a `ConfigProblem`.
import { posix } from 'node:path';
import type { Container, VolumeMount } from '../../../../schemas/pod/container.ts';
import { containersOf } from '../../../../schemas/pod/containers.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Volume } from '../../../../schemas/pod/volume.ts';
import type { Device, Mount } from '../../ports/runtime.ts';
import { subPathComponents } from '../../ports/volume-paths.ts';
import { VolumeProblem, type Volumes } from '../../ports/volumes.ts';
import { expandVariables } from '../container/environment.ts';
import { ConfigProblem } from '../container/security.ts';
import { volumeUseOf } from '../storage/claims.ts';
import { isAttached, isProjectedVolume, podFolder, volumeFolderOf } from './sources.ts';

const PROPAGATION = {
  None: 'private',
  HostToContainer: 'hostToContainer',
  Bidirectional: 'bidirectional',
} as const;

export interface MountContext {
  readonly pod: Pod;
  readonly container: Container;
  readonly env: ReadonlyMap<string, string>;
}

export async function volumeMounts(volumes: Volumes, context: MountContext): Promise<Mount[]> {
  const { pod, container } = context;
  const mounts: Mount[] = [];
  for (const [index, mount] of (container.volumeMounts ?? []).entries()) {
    const volume = volumeNamed(pod, container, mount.name);
    const { path } = volume.hostPath ?? {};
    const hostPath = path && (volumes.hostPaths?.resolve(path) ?? path);
    const source = hostPath ?? volumes.absolute(volumeFolderOf(pod.metadata.uid!, volume));
    // A share can hang after the pod has started, and the runtime would block on it.
    if (path || isAttached(volume)) await volumes.checkHostPath(path ?? source, '');
    mounts.push({
      containerPath: absolutePath(mount.mountPath),
      hostPath: await resolveHostPath(volumes, context, { mount, volume, source, index }),
      readonly: mount.readOnly === true || isProjectedVolume(volume) || volumeUseOf(pod, volume).isReadOnly,
      propagation: PROPAGATION[mount.mountPropagation ?? 'None'],
    });
  }
  await createMountPoints(volumes, pod, mounts);
  return [...mounts, ...(await nestedHostMounts(volumes, mounts))];
}

/** The node's own log directories inside a mount of the computer's, unless the container mounts over them. */
async function nestedHostMounts({ hostPaths }: Volumes, mounts: readonly Mount[]): Promise<Mount[]> {
  const nested: Mount[] = [];
  for (const outer of mounts) {
    for (const { name, source } of (await hostPaths?.nestedIn(outer.hostPath)) ?? []) {
      const containerPath = posix.join(outer.containerPath, name);
      const isTaken = mounts.some((one) => posix.relative(one.containerPath, containerPath) === '');
      if (!isTaken) nested.push({ ...outer, containerPath, hostPath: source, propagation: 'private' });
    }
  }
  return nested;
}

/** Projected volumes are read-only, so runc cannot create the mount points of nested volumes in them. */
async function createMountPoints(volumes: Volumes, pod: Pod, mounts: readonly Mount[]): Promise<void> {
  if (mounts.length < 2) return;
  const folders = (pod.spec?.volumes ?? [])
    .filter(isProjectedVolume)
    .map((one) => volumeFolderOf(pod.metadata.uid!, one));
  for (const inner of mounts) {
    const [nearest] = mounts
      .map((outer) => ({ outer, path: posix.relative(outer.containerPath, inner.containerPath) }))
      .filter(({ path }) => isBelow(path))
      .sort((left, right) => left.path.length - right.path.length);
    const folder = folders.find((one) => volumes.absolute(one) === nearest?.outer.hostPath);
    if (folder) await volumes.createMountPoint(`${folder}/${nearest!.path}`, inner.hostPath);
  }
}

const isBelow = (relativePath: string): boolean => relativePath !== '' && !relativePath.startsWith('..');

/** Paths inside the volume at which the pod's containers mount other volumes. */
export function nestedMountPoints({ spec }: Pod, { name }: Volume): string[] {
  return containersOf(spec).flatMap(({ volumeMounts: mounts = [] }) =>
    mounts
      .filter((outer) => outer.name === name && !outer.subPath && !outer.subPathExpr)
      .flatMap((outer) =>
        mounts
          .filter((inner) => inner !== outer)
          .map((inner) => posix.relative(absolutePath(outer.mountPath), absolutePath(inner.mountPath))),
      )
      .filter(isBelow),
  );
}

/** The raw block devices of a container. */
export function volumeDevices(volumes: Volumes, pod: Pod, container: Container): Device[] {
  return (container.volumeDevices ?? []).map(({ name, devicePath }) => {
    const volume = volumeNamed(pod, container, name);
    return {
      containerPath: devicePath,
      hostPath: volumes.absolute(volumeFolderOf(pod.metadata.uid!, volume)),
      permissions: volume.persistentVolumeClaim?.readOnly ? 'r' : 'mrw',
    };
  });
}

function volumeNamed(pod: Pod, container: Container, wanted: string): Volume {
  const volume = pod.spec?.volumes?.find(({ name }) => name === wanted);
  if (volume) return volume;
  throw new ConfigProblem(`cannot find volume "${wanted}" to mount into container "${container.name}"`);
}

/** As in Kubernetes, a relative path is resolved from the root. */
const absolutePath = (path: string) => (path.startsWith('/') ? path : `/${path}`);

interface MountSource {
  readonly mount: VolumeMount;
  readonly volume: Volume;
  readonly source: string;
  readonly index: number;
}

async function resolveHostPath(
  volumes: Volumes,
  context: MountContext,
  mountSource: MountSource,
): Promise<string> {
  const { mount, source, index } = mountSource;
  const { pod, container } = context;
  const subPath = subPathOf(mount, context.env);
  if (subPath === '') return source;
  const target = `${podFolder(pod.metadata.uid!)}/parts/${container.name}/${index}`;
  try {
    // A subPath such as `.` refers to the volume itself.
    return subPathComponents(subPath).length === 0 ? source : await volumes.bind(source, subPath, target);
  } catch (error) {
    const message = `failed to prepare subPath for volumeMount "${mount.name}" of container "${container.name}"`;
    throw new ConfigProblem(error instanceof VolumeProblem ? `${message}: ${error.message}` : message, {
      cause: error,
    });
  }
}

function subPathOf({ subPath, subPathExpr }: VolumeMount, env: ReadonlyMap<string, string>): string {
  if (!subPathExpr) return subPath ?? '';
  for (const [whole, name] of subPathExpr.matchAll(/\$(?:\$|\(([^)]*)\))/g)) {
    if (whole !== '$$' && !env.has(name!)) throw new ConfigProblem(`missing value for "${name}"`);
  }
  return expandVariables(subPathExpr, env);
}
