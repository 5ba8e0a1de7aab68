// Opens the store of an embedded cluster for a restore, with the locks and the nats-server that its program would use.
import { openEmbeddedStore } from '../../daemon/embedded-store.ts';
import type { NatsServer } from '../../daemon/nats-server/index.ts';
import { checkLocation } from '../../daemon/state/relocation.ts';
import { createStateDirectory, readPlan, type StateDirectory } from '../../daemon/state/state-directory.ts';
import { checkNamesAreFree, namesIn } from '../../daemon/state/state-files.ts';
import type { Backup } from '../../daemon/store/backup-file.ts';
import { serverPaths } from '../../messaging/nats-server/configuration.ts';
import { syncTree } from '../../messaging/nats-server/durable-file.ts';
import { isLocalStore } from '../../messaging/nats-server/local-directory.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { type EmbeddedCluster, embeddedClusterIn } from '../embedded-cluster.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';

export interface EmbeddedTarget extends Pick<NatsServer, 'url' | 'credentials'>, AsyncDisposable {
  readonly cluster: string;
  readonly isEmbedded: true;
}

/** Undefined if the restore has another target. Errors: `SETUP` if the cluster's program runs; a UsageError. */
export async function openEmbeddedTarget(
  { globals, io, clock }: Session,
  paths: StateDirectory,
  backup: Backup,
  { directory, replaceStreams }: { readonly directory?: string; readonly replaceStreams?: boolean },
): Promise<EmbeddedTarget | undefined> {
  if (globals.server || globals.context || globals.contextFile || io.env.TROUPE_SERVER) return undefined;
  if (isLocalStore(paths.directory)) return undefined;
  const found = embeddedClusterIn(paths.directory) ?? (directory ? newCluster(paths, backup) : undefined);
  if (!found) return undefined;
  if (replaceStreams)
    throw new UsageError('--replace-streams does not apply to an embedded cluster', 'restore');
  const cluster = globals.cluster ?? found.cluster;
  if (cluster !== backup.cluster)
    throw new UsageError(`this is a backup of cluster "${backup.cluster}", not "${cluster}"`, 'restore');
  if (found.runtime === 'containerd') {
    const plan = readPlan(paths);
    checkLocation(paths, plan);
    if (!plan) checkNamesAreFree(paths.directory, {});
    createStateDirectory(paths.directory);
  }
  const { natsDirectory } = found;
  const store = await openEmbeddedStore({ directory: natsDirectory, cluster, clock, trace: silentTrace });
  const close = () => store.close().then(() => syncTree(serverPaths(natsDirectory).store));
  const { url, credentials } = store;
  return { cluster, url, credentials, isEmbedded: true, [Symbol.asyncDispose]: close };
}

/** A directory without a store gets the sort of cluster that its plan names, or else that of the backup. */
function newCluster(paths: StateDirectory, backup: Backup): EmbeddedCluster | undefined {
  const plan = readPlan(paths);
  const runtime = plan ? plan.embedded && plan.runtime : backup.embedded;
  if (!runtime || namesIn(paths.nats).length > 0) return undefined;
  const natsDirectory = runtime === 'containerd' ? paths.nats : paths.directory;
  return { runtime, natsDirectory, cluster: plan?.cluster ?? backup.cluster };
}
