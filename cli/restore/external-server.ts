// Finds the NATS servers of a whole restore, if they are not the private nats-server of the state directory.
import { existsSync } from 'node:fs';
import { chooseContext } from '../../daemon/context.ts';
import { type NatsServer, serverPaths } from '../../daemon/nats-server/index.ts';
import { readPlan, type StateDirectory } from '../../daemon/state/state-directory.ts';
import type { Backup } from '../../daemon/store/backup-file.ts';
import { isStandalone } from '../../daemon/store/snapshot.ts';
import { isLocalStore } from '../../messaging/nats-server/local-directory.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';

export type ExternalServer = Pick<NatsServer, 'url' | 'credentials'> & {
  readonly cluster: string;
  readonly isEmbedded?: true;
};

/** Undefined if the target is the private server of the directory. */
export async function externalServer(
  session: Session,
  paths: StateDirectory,
  backup: Backup,
): Promise<ExternalServer | undefined> {
  const { globals, io } = session;
  if (isLocalStore(globals.contextFile ?? paths.directory)) {
    if (!isStandalone(backup))
      throw new UsageError('this is a backup of a cluster, which a local store cannot run', 'restore');
    const { cluster, server, ...credentials } = await session.context(paths.directory);
    return { cluster, url: server, credentials };
  }
  const plan = readPlan(paths);
  let choice = globals;
  if (!globals.server && !globals.context && !globals.contextFile && !io.env.TROUPE_SERVER) {
    if (!plan || plan.privateServer) return undefined;
    if (plan.servers) {
      const credentials = { creds: serverPaths(paths.nats).creds('admin'), ca: plan.servers.ca };
      return { cluster: plan.cluster, url: plan.servers.url, credentials };
    }
    if (!existsSync(paths.context))
      throw new UsageError('this cluster uses your own NATS: pass --server and --cluster', 'restore');
    choice = { ...globals, contextFile: paths.context };
  }
  const { cluster, server, ...credentials } = await chooseContext(choice, io.env);
  return { cluster, url: server, credentials };
}
