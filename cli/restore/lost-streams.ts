// Finds the declared streams that a whole restore cannot bring back, such as those of a backup that has only objects.
import { targetOf } from '../../actors/cluster/jetstream/targets.ts';
import { BackupAccounts } from '../../daemon/store/backup-accounts.ts';
import type { Backup } from '../../daemon/store/backup-file.ts';
import { infoIfExists } from '../../daemon/store/restore-streams.ts';
import { savedObjects } from '../../daemon/store/saved-objects.ts';
import { nameList, type StreamName } from '../../daemon/store/saved-stream.ts';
import type { Clock } from '../../messaging/ports.ts';
import { DATA_LOST } from '../../schemas/jetstream/conditions.ts';
import type { JetStreamObject } from '../../schemas/jetstream/kinds.ts';
import type { RestoreTarget } from './target.ts';

interface DeclaredStream extends StreamName {
  /** As of the backup. */
  readonly lastSequence: number;
}

/** `backup` has only the streams that are restored. */
export async function lostStreamWarnings(
  backup: Backup,
  target: RestoreTarget,
  clock: Clock,
): Promise<string[]> {
  const unsaved = unsavedStreams(backup);
  if (unsaved.length === 0) return [];
  const lost = await notInTarget(unsaved, backup, target, clock).catch(() => undefined);
  const names = nameList((lost ?? unsaved).map(({ name }) => name));
  if (!names) return [];
  const outcome = lost
    ? `and the store no longer has them: ${names}. Their objects will be ${DATA_LOST}`
    : `and they could not be looked for in the store: ${names}. The objects of missing ones will be ${DATA_LOST}`;
  return [`WARNING: this restore does not bring back the messages of these streams, ${outcome}.`];
}

/** An object without an account has never had a stream. */
function unsavedStreams(backup: Backup): DeclaredStream[] {
  return ['natsstreams', 'natsbuckets']
    .flatMap((plural) => savedObjects<JetStreamObject>(backup, plural))
    .flatMap((object) => {
      const { account, last_seq: lastSequence = 0 } = (object.status ?? {}) as Partial<StreamName> & {
        last_seq?: number;
      };
      const { stream: name, config } = targetOf(object);
      const isRestored = backup.streams?.some((one) => one.account === account && one.name === name);
      return !account || isRestored || config.storage === 'memory' ? [] : { account, name, lastSequence };
    });
}

async function notInTarget(
  streams: DeclaredStream[],
  { cluster }: Backup,
  target: RestoreTarget,
  clock: Clock,
): Promise<DeclaredStream[]> {
  // Your own servers can have streams without a store.
  if (!target.isExternal && (await target.isEmpty())) return streams;
  return target.open(async (servers) => {
    await using accounts = new BackupAccounts({ cluster, clock }, servers, target.signer);
    const lost: DeclaredStream[] = [];
    for (const stream of streams) {
      const live = await infoIfExists(await accounts.admin(stream.account), stream.name);
      if (!live || live.state.last_seq < stream.lastSequence) lost.push(stream);
    }
    return lost;
  });
}
