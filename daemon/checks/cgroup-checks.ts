// Checks the control groups: their version, that one can be created, and the memory controller.
import { CGROUP_ROOT } from '../../drivers/runtime/cgroups/cgroups.ts';
import { HIDE_UNIFIED_TRIAL } from '../../drivers/runtime/cgroups/hybrid-cgroups.ts';
import { visibleMounts } from '../../messaging/system/mount-table.ts';
import { type Check, type ComputerProbe, failureOf, missing, ok, warning } from './check.ts';

/** A name that began with "troupe" would pass for the cgroup of a node. */
const CREATE_SCRIPT = 'group=$(mktemp -d "$1/trial-troupe-XXXXXX"); rmdir "$group"';

/** Only root can run the trials. For other users it reads the mounts. */
export async function cgroupCheck(probe: ComputerProbe, isRoot: boolean): Promise<Check> {
  const mounts = visibleMounts((await probe.read('/proc/self/mountinfo')) ?? '');
  const typeAt = (path: string) => mounts.find(({ point }) => point === `${CGROUP_ROOT}${path}`)?.type;
  const isV2 = typeAt('') === 'cgroup2';
  const isHybrid = typeAt('/unified') === 'cgroup2';
  const v1 = mounts.filter(({ point, type }) => type === 'cgroup' && point.startsWith(`${CGROUP_ROOT}/`));
  const tree = isV2 ? CGROUP_ROOT : (v1.find(({ point }) => /\bcpu\b/.test(point)) ?? v1[0])?.point;
  if (tree === undefined)
    return missing('cgroups', `no control groups below ${CGROUP_ROOT}`, 'mount them, or boot with systemd');
  const failure = isRoot && (await tryCgroups(probe, tree, isHybrid));
  if (failure) return failure;
  const version = isV2 ? 'version 2' : 'version 1';
  const hasMemory = isV2
    ? /\bmemory\b/.test((await probe.read(`${CGROUP_ROOT}/cgroup.controllers`)) ?? '')
    : typeAt('/memory') === 'cgroup';
  if (!hasMemory)
    return warning(
      'cgroups',
      `${version} without the memory controller: pods with a memory limit cannot start`,
      `boot with cgroup_enable=memory${isV2 ? ', or delegate the controller to this container' : ''}`,
    );
  // crun rejects the hybrid layout, so a private containerd runs in a mount namespace without the version 2 tree.
  return ok('cgroups', isHybrid ? `${version} with an idle version 2 tree, hidden from crun` : version);
}

async function tryCgroups(probe: ComputerProbe, tree: string, isHybrid: boolean): Promise<Check | undefined> {
  const notCreated = failureOf(await probe.run('sh', ['-ec', CREATE_SCRIPT, 'sh', tree]));
  if (notCreated)
    return missing(
      'cgroups',
      `cannot create a cgroup in ${tree} (${notCreated.split(': ').at(-1)}): no pod can start`,
      'mount the control groups read-write; a container needs --privileged',
    );
  const notHidden = isHybrid && failureOf(await probe.run('unshare', HIDE_UNIFIED_TRIAL));
  if (!notHidden) return undefined;
  const found = `the version 2 tree cannot be hidden from crun: ${notHidden}`;
  return missing('cgroups', found, 'boot with systemd.unified_cgroup_hierarchy=1');
}
