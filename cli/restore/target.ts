// The store that a whole restore replaces, in each of its forms: how to read it, and how a printed command names it.
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { type Membership, serverUrls } from '../../daemon/members/list.ts';
import { credentialsFor } from '../../daemon/members/list-store.ts';
import { type EncryptionKey, storeKey } from '../../daemon/nats-server/encryption.ts';
import { type NatsServer, readSeeds } from '../../daemon/nats-server/index.ts';
import { isServing } from '../../daemon/nats-server/nats-server.ts';
import { clusterFlags, contextFlag, shellWord } from '../../daemon/printed-command.ts';
import { type ClusterPlan, readPlan, type StateDirectory } from '../../daemon/state/state-directory.ts';
import { FIRST_RESTORE } from '../../daemon/state/state-files.ts';
import { checkpointPath } from '../../daemon/store/checkpoint.ts';
import { startMaintenanceServer, streamFolder, withConnection } from '../../daemon/store/maintenance.ts';
import { existingBucket } from '../../daemon/store/object-stream.ts';
import { localStoreFolder } from '../../messaging/nats-server/local-directory.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import { printedConnectionFlags } from '../connection-flags.ts';
import type { Session } from '../session.ts';

type Servers = Pick<NatsServer, 'url' | 'credentials'>;

export interface RestoreTarget {
  /** The directory in which the replaced store is saved. */
  readonly directory: string;
  readonly storeKey: EncryptionKey | undefined;
  /** True for servers that the restore does not start itself, other than members. */
  readonly isExternal?: boolean;
  readonly signer?: ClusterPlan['natsSigner'];
  /** True for members, which are not stopped for a restore. */
  readonly isRunning?: boolean;
  /** The flags that select it in another restore. */
  readonly restoreFlags: string;
  /** The flags that select it in a command for the running cluster. */
  readonly clientFlags: string;
  /** True if there is no store to replace. */
  isEmpty(): Promise<boolean>;
  open<T>(work: (servers: Servers) => Promise<T>): Promise<T>;
}

/** Without `external` or a replicated `membership`, the target is the stopped private nats-server. */
export function restoreTarget(
  { io, clock, globals, localStore }: Session,
  paths: StateDirectory,
  cluster: string,
  { external, membership }: { readonly external?: Servers; readonly membership?: Membership },
): RestoreTarget {
  const store = { directory: paths.nats, cluster, clock };
  const named = {
    directory: paths.directory,
    storeKey: orElse(undefined, () => storeKey(paths.nats)),
    restoreFlags: clusterFlags(cluster, paths.directory, io.env),
    clientFlags: contextFlag(paths.directory, io.env),
  };
  if (external) {
    const context = globals.contextFile ? ` --context-file ${shellWord(resolve(globals.contextFile))}` : '';
    return {
      ...named,
      isExternal: true,
      signer: localStore ? undefined : readPlan(paths)?.natsSigner,
      directory: localStore
        ? localStoreFolder(resolve(globals.contextFile ?? paths.directory))
        : paths.directory,
      restoreFlags:
        (context ? `${context} --cluster ${cluster}` : named.restoreFlags) + printedConnectionFlags(globals),
      isEmpty: () =>
        withConnection(
          store,
          external,
          async (access) => !(await (await existingBucket(access))?.lastRevision()),
        ),
      open: (work) => work(external),
    };
  }
  if (membership?.replicated) {
    const urls = serverUrls(membership);
    const servers = { url: urls.join(','), credentials: credentialsFor(paths.nats, urls, 'admin') };
    return { ...named, isRunning: true, isEmpty: async () => false, open: (work) => work(servers) };
  }
  return {
    ...named,
    async isEmpty() {
      if (!readPlan(paths) && existsSync(join(paths.directory, FIRST_RESTORE))) return true;
      return !existsSync(checkpointPath(paths.nats)) && !(await streamFolder(store));
    },
    async open(work) {
      // A server would create new keys, and those of the backup would then not be restored.
      if (!readSeeds(paths.nats)) throw new TroupeError('SETUP', `its keys are not in ${paths.nats}`);
      if (isServing(paths.nats)) throw new TroupeError('SETUP', 'its nats-server is running');
      const server = await startMaintenanceServer(store);
      return work(server).finally(() => server.stop());
    },
  };
}
