// `troupe restore FILE --dry-run`: prints what the question of a whole restore would. It also reads a running cluster.
import { existsSync } from 'node:fs';
import { readMembership } from '../../daemon/members/list.ts';
import { hasUnfinishedChange } from '../../daemon/members/store-change.ts';
import { isServing } from '../../daemon/nats-server/nats-server.ts';
import { lockDirectory } from '../../daemon/state/directory-lock.ts';
import { readPlan, type StateDirectory } from '../../daemon/state/state-directory.ts';
import type { Backup } from '../../daemon/store/backup-file.ts';
import { storedCluster } from '../../daemon/store/checkpoint.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { embeddedClusterIn } from '../embedded-cluster.ts';
import type { Session } from '../session.ts';
import { openEmbeddedTarget } from './embedded.ts';
import { type ExternalServer, externalServer } from './external-server.ts';
import { Replacement, type ReplacementOptions } from './replacement.ts';
import { restoreTarget } from './target.ts';

/** It only warns if the target cannot be read, because a dry run also verifies a file where there is no cluster. */
export async function previewRestore(
  session: Session,
  paths: StateDirectory,
  backup: Backup,
  options: ReplacementOptions,
): Promise<void> {
  await printLosses(session, paths, backup, options).catch(({ message }: Error) => {
    if (session.io.signal.aborted) throw session.interrupted();
    session.warn(`The losses of a restore cannot be listed: ${message}`);
  });
}

async function printLosses(
  session: Session,
  paths: StateDirectory,
  backup: Backup,
  options: ReplacementOptions,
): Promise<void> {
  const isEmbedded = embeddedClusterIn(paths.directory) !== undefined;
  // While its program runs, an embedded cluster is read as any other that runs.
  await using embedded = isEmbedded
    ? await openEmbeddedTarget(session, paths, backup, options).catch((error: unknown) => {
        if (!hasCode(error, 'SETUP')) throw error;
        return undefined;
      })
    : undefined;
  const plan = readPlan(paths);
  const membership = readMembership(paths.nats);
  const isRunning = isEmbedded || isServing(paths.nats) || (!plan && existsSync(paths.context));
  const external =
    embedded ??
    (await externalServer(session, paths, backup)) ??
    (isRunning && !membership?.replicated ? await runningServer(session, paths) : undefined);
  const cluster = external?.cluster ?? plan?.cluster ?? (await storedCluster(paths.nats)) ?? backup.cluster;
  if (cluster !== backup.cluster) throw new TroupeError('SETUP', `the target is cluster "${cluster}"`);
  const target = restoreTarget(session, paths, cluster, { external, membership });
  const replacement = new Replacement(session, target, backup, options);
  if (await target.isEmpty()) return replacement.warnOfLostStreams();
  const isStopped = !external && !target.isRunning;
  using _lock = isStopped ? await lockDirectory(paths.directory) : undefined;
  if (isStopped && hasUnfinishedChange(paths.nats))
    throw new TroupeError('SETUP', 'a change of the store was interrupted: start the cluster first');
  await replacement.preview();
}

async function runningServer(session: Session, { directory }: StateDirectory): Promise<ExternalServer> {
  const { cluster, server, ...credentials } = await session.context(directory);
  return { cluster, url: server, credentials };
}
