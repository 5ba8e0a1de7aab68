// Recognizes a state directory that was copied or moved. Its PersistentVolumes still have the former absolute paths,
// and its plan names the bridge and cgroups of the original.
import { existsSync } from 'node:fs';
import { realNodePaths } from '../../drivers/computer/real-paths.ts';
import { containerdPaths } from '../../drivers/runtime/containerd/containerd-config.ts';
import { shimsOf } from '../../drivers/runtime/containerd/containerd-processes.ts';
import { provisionedVolumes } from '../../drivers/storage/real-locations.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { isSameFile } from './former-path.ts';
import { type ClusterPlan, nodeResourceNames, type StateDirectory, statePaths } from './state-directory.ts';

/** The path at which the node last ran, unless that still names this directory. */
function originOf(paths: StateDirectory, plan: ClusterPlan | undefined): StateDirectory | undefined {
  if (plan?.runtime !== 'containerd' || plan.bridge === nodeResourceNames(paths.directory).bridge)
    return undefined;
  const { location } = plan;
  return location && !isSameFile(location, paths.directory) ? statePaths(location) : undefined;
}

/** True if the containers, the network and the linked volumes that the directory names belong to its original. */
export function isCopy(paths: StateDirectory, plan: ClusterPlan | undefined): boolean {
  const origin = originOf(paths, plan);
  return origin !== undefined && existsSync(origin.node);
}

/** Call before the plan is replaced. Errors: `SETUP` if a start would use the former path's volumes or pods. */
export function checkLocation(
  paths: StateDirectory,
  plan: ClusterPlan | undefined,
  { isEphemeral = false } = {},
): void {
  const origin = originOf(paths, plan);
  if (!origin) return;
  const isCopied = existsSync(origin.node);
  // The volumes in `--volume-directory` keep their paths in a move. A store in memory knows no earlier volume.
  const hasVolumes = provisionedVolumes(realNodePaths(paths.node).persistent).some((path) =>
    path.startsWith(`${paths.node}/`) ? !isEphemeral : isCopied,
  );
  const hasContainers = plan?.criSocket
    ? isCopied
    : shimsOf(containerdPaths(realNodePaths(origin.node).containerd).socket).length > 0;
  if (!hasVolumes && !hasContainers) return;
  const shared = hasVolumes ? 'volumes' : 'containers';
  throw new TroupeError(
    'SETUP',
    isCopied
      ? `${paths.directory} is a copy of ${origin.directory}, and would use the original's ${shared}: ` +
          `start it as ${origin.directory}, on another machine or in place of the original`
      : `${paths.directory} was moved from ${origin.directory}, and its ${shared} need that path: ` +
          `move it back or mount it there, and start it as ${origin.directory}`,
  );
}
