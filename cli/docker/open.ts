// Finds the cluster in Docker that a command line selects, or creates it for `--docker`.

import { DEFAULT_CLUSTER } from '../../daemon/context.ts';
import { logWarnings } from '../../daemon/reporting.ts';
import { parseClusterName } from '../cluster-name.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';
import { Progress } from '../up/progress.ts';
import { DockerCluster } from './cluster.ts';
import { checkFlags } from './flags.ts';
import type { DockerInvocation } from './locations.ts';
import { readRecord } from './record.ts';

/** If `work` fails on a cluster that this call created, nothing of it remains but the image. */
export async function withCluster<T>(
  { io, clock }: Session,
  { command, directory, globals, env, options: flags }: DockerInvocation,
  work: (cluster: DockerCluster) => Promise<T>,
  mounts = readRecord(directory)?.mounts,
): Promise<T> {
  checkFlags(command, flags, mounts);
  const options = { directory, env, clock, progress: new Progress(io.stderr, clock), signal: io.signal };
  const existing = await DockerCluster.open(options);
  if (existing) {
    const { cluster } = existing.record;
    if ((globals.cluster ?? cluster) === cluster) return work(existing);
    throw new UsageError(`${directory} belongs to cluster "${cluster}", not "${globals.cluster}"`);
  }
  const name = parseClusterName(globals.cluster ?? env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER, command);
  if (/^\.+$/.test(name))
    throw new UsageError(`invalid --cluster "${name}": it must name a directory`, command);
  const created = await DockerCluster.create(options, name);
  try {
    return await work(created);
  } catch (error) {
    await created.remove().catch(({ message }: Error) => logWarnings(options.progress, [message]));
    throw error;
  }
}
