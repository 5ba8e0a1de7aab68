// Checks the folders of `--mount`, in the container of a cluster in Docker. A mount keeps the folder that it started
// with, even if a program deletes that and creates another of the same name.

import { type Check, type ComputerProbe, warning } from '../../daemon/checks/check.ts';
import { directoryFlag } from '../../daemon/printed-command.ts';
import { inDocker } from '../../drivers/network/in-docker.ts';
import { visibleMounts } from '../../messaging/system/mount-table.ts';

/** One warning for each folder that was deleted. */
export async function mountChecks(probe: Pick<ComputerProbe, 'read'>, directory: string): Promise<Check[]> {
  const { mounts = [] } = inDocker() ?? {};
  if (mounts.length === 0) return [];
  const table = visibleMounts((await probe.read('/proc/self/mountinfo')) ?? '');
  const location = directoryFlag(directory);
  return mounts
    .filter(({ path }) => table.some(({ point, isDeleted }) => isDeleted && point === path))
    .map(({ local, path }) =>
      warning(
        'mounts',
        `${local} was deleted after the start, so the node has an empty folder at ${path}`,
        `run "troupe stop${location}" and "troupe up --detach${location}"; ` +
          'if a build replaces the folder, mount its parent',
      ),
    );
}
