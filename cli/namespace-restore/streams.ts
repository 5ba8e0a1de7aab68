// Restores the streams and buckets that the objects of a namespace manage, if that deletes no message.
import type { Context } from '../../daemon/context.ts';
import type { ClusterPlan } from '../../daemon/state/state-directory.ts';
import { BackupAccounts } from '../../daemon/store/backup-accounts.ts';
import type { Backup } from '../../daemon/store/backup-file.ts';
import { describeStream } from '../../daemon/store/inventory.ts';
import { infoIfExists, replacesUnused, restoreMissingStreams } from '../../daemon/store/restore-streams.ts';
import { type SavedStream, streamSummary } from '../../daemon/store/saved-stream.ts';
import { idOfKey } from '../../messaging/identity.ts';
import { retry } from '../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { ownerIn } from '../../schemas/jetstream/ownership.ts';
import { sameJson } from '../../schemas/json.ts';
import type { Session } from '../session.ts';
import { withTransfer } from '../up/transfer.ts';

/** An object that exists can create its stream again before the snapshot is loaded. */
const AFTER_CONFLICT = { delayMs: 6_000, maxAttempts: 2 };

export function streamsOf({ cluster, streams = [] }: Backup, namespace: string): SavedStream[] {
  return streams.filter(({ config }) => {
    const owner = ownerIn(config.description);
    return owner?.cluster === cluster && idOfKey(owner.key).namespace === namespace;
  });
}

export interface StreamTarget {
  readonly context: Context;
  readonly signer: ClusterPlan['natsSigner'];
  readonly dryRun: boolean;
  /** Gets a sentence about each stream that is restored without some of its messages. */
  readonly onGap: (gap: string) => void;
}

/** Prints a line for each stream. Errors: `SETUP` if one that is missing cannot be restored. */
export async function restoreStreams(
  session: Session,
  streams: readonly SavedStream[],
  { context: { cluster, server, ...credentials }, signer, dryRun, onGap }: StreamTarget,
): Promise<void> {
  const { clock, io } = session;
  await using accounts = new BackupAccounts({ cluster, clock }, { url: server, credentials }, signer);
  // Mirrors were saved first.
  for (const stream of streams.toReversed()) {
    const attempt = async (): Promise<string> => {
      const kept = await reasonToKeep(accounts, stream);
      if (kept) return `exists: ${kept}`;
      if (!dryRun) for (const gap of await restore(session, accounts, cluster, stream)) onGap(gap);
      return `restored${dryRun ? ' (dry run)' : ''}: ${streamSummary([stream]).replace(/^1 stream /, '')}`;
    };
    const retryIf = (error: unknown) => hasCode(error, 'SETUP');
    const outcome = await retry({ ...AFTER_CONFLICT, clock, retryIf }, io.signal, attempt).catch((cause) => {
      if (!hasCode(cause, 'FORBIDDEN')) throw cause;
      const problem = `cannot restore ${describeStream(stream)}: ${cause.message}`;
      throw new TroupeError('SETUP', `${problem}. Run the command on a member, or pass --no-streams`, {
        cause,
      });
    });
    session.print(`${describeStream(stream)} ${outcome}`);
  }
}

async function reasonToKeep(accounts: BackupAccounts, stream: SavedStream): Promise<string | undefined> {
  const live = await infoIfExists(await accounts.admin(stream.account), stream.name);
  if (!live) return undefined;
  if (!sameJson(ownerIn(live.config.description), ownerIn(stream.config.description)))
    return 'it is kept, because its object does not manage it';
  if (replacesUnused(stream, live)) return undefined;
  return `it is kept, and ends at sequence ${live.state.last_seq}, and the backup's at ${stream.state.last_seq}`;
}

/**
 * The actors do not go back to the backup, so the stream keeps the messages that they published during it.
 * Resolves to sentences about the messages that it lacks.
 */
async function restore(session: Session, accounts: BackupAccounts, cluster: string, stream: SavedStream) {
  const backup = { cluster, revision: 0, records: [], streams: [{ ...stream, later: undefined }] };
  const gaps: string[] = [];
  const { streams = [] } = await withTransfer(session, 'restoring', (transfer) =>
    restoreMissingStreams(accounts, backup, { ...transfer, onGap: (gap) => gaps.push(gap) }),
  );
  if (streams.length > 0) return gaps;
  const problem = gaps[0] ?? `${describeStream(stream)} was not restored`;
  throw new TroupeError('SETUP', `${problem}; --no-streams restores only the objects`);
}
