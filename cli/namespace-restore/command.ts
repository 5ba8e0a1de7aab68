// `troupe restore BACKUP -n NAME`: restores one namespace into the running cluster, and says what it leaves out.
import { defaultStateDirectory } from '../../daemon/context.ts';
import { readKeyFile, storeKey } from '../../daemon/nats-server/encryption.ts';
import { readPlan, type StateDirectory, statePaths } from '../../daemon/state/state-directory.ts';
import { isStandalone } from '../../daemon/store/snapshot.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { labelErrors } from '../../schemas/names.ts';
import { UsageError } from '../errors.ts';
import type { Session } from '../session.ts';
import { checkNoGaps, type OpenBackup, openBackup } from '../up/backup-source.ts';
import { STREAMS } from '../volumes/consumers.ts';
import { removeOldLookups } from '../volumes/import-snapshot.ts';
import { refusal } from '../volumes/objects.ts';
import { checkHasSameUsers } from './owners.ts';
import { NamespaceRestore, type Outcome } from './restore.ts';
import { SavedNamespace } from './saved-namespace.ts';
import { restoreStreams, streamsOf } from './streams.ts';

export interface NamespaceFlags {
  readonly directory?: string;
  readonly encryptionKeyFile?: string;
  readonly repositoryConfig?: string;
  readonly streams?: boolean;
  readonly replaceStreams?: boolean;
  readonly dryRun?: boolean;
}

export async function restoreNamespace(
  session: Session,
  wanted: string,
  flags: NamespaceFlags,
): Promise<void> {
  const { namespace = '' } = session.globals;
  const { dryRun = false } = flags;
  if (labelErrors(namespace).length > 0)
    throw new UsageError(`--namespace: "${namespace}" is not the name of a namespace`, 'restore');
  if (flags.replaceStreams)
    throw new UsageError(
      '--replace-streams cannot be used with --namespace, which restores no stream that is in use',
      'restore',
    );
  const { client } = await session.connection(flags.directory).catch((error: unknown) => {
    throw hasCode(error, 'SETUP') ? refusal(`--namespace needs a running cluster: ${error.message}`) : error;
  });
  const paths = statePaths(flags.directory ?? defaultStateDirectory(session.cluster, session.io.env));
  await using source = await openSource(session, wanted, paths, flags);
  const backup = namespaceIn(session, source);
  const streams = streamsOf(source.backup, namespace);
  if (flags.streams && streams.length === 0)
    session.warn(`Warning: ${source.name} has no stream or bucket of namespace "${namespace}"`);
  const kinds = await client.kinds.refresh();
  await checkHasSameUsers(session, backup);
  if (!dryRun) await removeOldLookups(session);
  const hasStreams = backup.objects.some(({ plural }) => plural === STREAMS || plural === 'natsbuckets');
  const gaps = hasStreams && flags.streams !== false ? [...source.gaps] : [];
  const outcome = await new NamespaceRestore(session, client, kinds, backup, dryRun).run(async () => {
    if (flags.streams === false || streams.length === 0) return;
    const context = await session.context(flags.directory);
    const signer = readPlan(paths)?.natsSigner;
    await restoreStreams(session, streams, { context, signer, dryRun, onGap: (gap) => gaps.push(gap) });
  });
  session.print('Left out:');
  for (const { plural, count, reason } of backup.omissions)
    session.print(`  ${plural.replaceAll('_', '.')} (${count}): ${reason}`);
  if (flags.streams === false) session.print('  the messages of streams and buckets');
  session.print('  objects without a namespace, such as ClusterRoles and CustomResourceDefinitions');
  const created = `${outcome.created} ${dryRun ? 'to create' : 'created'}`;
  session.print(`Objects of namespace "${namespace}": ${created}, ${outcome.existing} existing`);
  checkComplete(namespace, outcome);
  checkNoGaps(`the streams of namespace "${namespace}" may be incomplete`, gaps);
}

async function openSource(
  session: Session,
  wanted: string,
  paths: StateDirectory,
  { encryptionKeyFile, repositoryConfig }: NamespaceFlags,
): Promise<OpenBackup> {
  const key = encryptionKeyFile === undefined ? storeKey(paths.nats) : readKeyFile(encryptionKeyFile);
  const liveRevision = wanted === 'latest' ? await currentRevision(session) : undefined;
  return openBackup(session, wanted, { repositoryConfig, key, paths, liveRevision });
}

function namespaceIn(session: Session, { name, backup }: OpenBackup): SavedNamespace {
  if (isStandalone(backup))
    throw refusal(`${name} has only actors, which a restore with --namespace leaves out`);
  if (backup.cluster !== session.cluster)
    throw refusal(`${name} is a backup of cluster "${backup.cluster}", not "${session.cluster}"`);
  return new SavedNamespace(backup, session.namespace);
}

async function currentRevision(session: Session): Promise<number> {
  const client = await session.client();
  const { metadata } = await client.list('serviceaccounts', { namespace: session.namespace });
  return Number(metadata.resourceVersion);
}

function checkComplete(namespace: string, { failed, waiting }: Outcome): void {
  const problems: string[] = [];
  if (failed.size > 0) problems.push(`${failed.size} of its objects failed.`);
  if (waiting.length > 0)
    problems.push(
      `These claims have no data, so their pods wait: ${waiting.join(', ')}.`,
      `See "troupe volume snapshots -n ${namespace}".`,
      'To start one empty, delete it and its pods, and apply its manifest.',
    );
  if (problems.length === 0) return;
  const next = 'Once the cause is fixed, run the command again';
  throw new TroupeError('SETUP', `namespace "${namespace}" is incomplete. ${problems.join(' ')} ${next}`);
}
