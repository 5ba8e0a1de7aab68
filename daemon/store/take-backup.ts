// Takes a backup of a running cluster: its records, and its streams unless they are left out.

import { dirname } from 'node:path';
import { targetOf } from '../../actors/cluster/jetstream/targets.ts';
import { imageStreamOf } from '../../messaging/subjects.ts';
import { systemClock, systemRandom } from '../../messaging/system/index.ts';
import type { JetStreamObject } from '../../schemas/jetstream/kinds.ts';
import { ImageStore } from '../images/store.ts';
import type { EncryptionKey } from '../nats-server/encryption.ts';
import { type NatsServer, serverPaths } from '../nats-server/index.ts';
import type { ClusterPlan } from '../state/state-directory.ts';
import { BackupAccounts, type ListedStream } from './backup-accounts.ts';
import { BackupCommits } from './backup-commits.ts';
import { type Backup, type FramedContents, writeBackup, writeFramedBackup } from './backup-file.ts';
import type { BackupKeys } from './backup-keys.ts';
import { leavingRoom } from './backup-room.ts';
import { saveStreams, streamsToSave } from './backup-streams.ts';
import { usableCheckpoint } from './checkpoint.ts';
import { withConnection } from './maintenance.ts';
import { savedObjects } from './saved-objects.ts';
import { nameList, streamList, type Transfer } from './saved-stream.ts';
import { type Snapshot, takeSnapshot } from './snapshot.ts';
import { takeVerifiedSnapshot } from './verified-snapshot.ts';

export interface BackupOptions extends Transfer {
  readonly cluster: string;
  readonly servers: Pick<NatsServer, 'url' | 'credentials'>;
  readonly withStreams: boolean;
  /** Default: all. */
  readonly selectStreams?: (streams: readonly ListedStream[]) => ListedStream[];
  /** Saves the readable records of a damaged store, with a warning. */
  readonly acceptsDamage?: boolean;
  readonly signer?: ClusterPlan['natsSigner'];
  readonly embedded?: Backup['embedded'];
  readonly expiry?: Backup['expiry'];
  readonly keys?: BackupKeys;
  readonly encryptionKey?: EncryptionKey;
  /** Called when the complete file has replaced an earlier backup. */
  readonly onReplaced?: () => void;
}

/** The file records what it lacks. Errors: those of `onGap`, {@link takeVerifiedSnapshot} and {@link writeBackup}. */
export async function takeBackup(path: string, options: BackupOptions): Promise<FramedContents> {
  const { cluster, servers, withStreams, keys, encryptionKey, warn, onReplaced, expiry } = options;
  const omissions: string[] = [];
  const gaps: string[] = [];
  const onOmission = (omission: string) => {
    omissions.push(omission);
    warn(omission);
  };
  const onGap = (gap: string) => {
    gaps.push(gap);
    (options.onGap ?? warn)(gap);
  };
  const { creds } = servers.credentials;
  const store = creds && serverPaths(dirname(creds)).store;
  const takeRecords = async () => {
    options.step?.update('saving the records');
    const expected = creds ? await usableCheckpoint(dirname(creds), cluster) : undefined;
    const { snapshot, warnings } = await takeVerifiedSnapshot(options, servers, expected).catch(
      async (error: Error) => {
        const readable = options.acceptsDamage && (await withConnection(options, servers, takeSnapshot));
        if (!readable) throw error;
        return { snapshot: readable, warnings: ['it failed verification, so the file may lack records'] };
      },
    );
    for (const warning of warnings) warn(warning);
    const denied = withStreams ? declaredStreams(snapshot).filter((name) => accounts.denied.has(name)) : [];
    if (denied.length > 0)
      onGap(
        `the backup lacks these declared streams, which this NATS user may not read: ${nameList(denied)}`,
      );
    // The lists still grow while the streams are saved, and the records are written after those.
    return { ...snapshot, keys, images, embedded: options.embedded, omissions, gaps, expiry };
  };
  await using accounts = new BackupAccounts(options, servers, options.signer);
  // This fails at once if no server responds.
  await accounts.admin('Cluster');
  const images = await importedImages(accounts, options).catch(() => undefined);
  const report = withStreams ? { warn: onOmission, onGap } : { warn: () => {}, onGap: () => {} };
  const listed = await streamsToSave(accounts, { ...options, ...report });
  const streams = options.selectStreams?.(listed) ?? listed;
  if (withStreams && streams.length > 0)
    return await withConnection(options, servers, async (access) => {
      using commits = new BackupCommits(access, streams);
      return await writeFramedBackup(
        path,
        encryptionKey,
        (unlimited) => {
          const append = leavingRoom(unlimited, dirname(path), store);
          return saveStreams({ ...options, accounts, append, commits, takeRecords, onGap }, streams);
        },
        onReplaced,
        expiry,
      );
    });
  if (streams.length > 0)
    onOmission(`the backup holds only objects, and lacks these streams: ${streamList(streams)}`);
  const backup = await takeRecords();
  await writeBackup(path, backup, encryptionKey, onReplaced);
  return { backup, streams: [] };
}

function declaredStreams(snapshot: Snapshot): string[] {
  return ['natsstreams', 'natsbuckets']
    .flatMap((plural) => savedObjects<JetStreamObject>(snapshot, plural))
    .map((object) => targetOf(object).stream);
}

/** A restore only gives advice from these names, so a backup does not depend on them. */
async function importedImages(
  accounts: BackupAccounts,
  options: BackupOptions,
): Promise<string[] | undefined> {
  const { cluster, servers } = options;
  // NATS logs each request that it denies, and a user who imports no images needs no access to their stream.
  if (!(await (await accounts.admin('Cluster')).streamNames()).includes(imageStreamOf(cluster)))
    return undefined;
  const { images } = await withConnection(options, servers, ({ bus }) =>
    new ImageStore({ bus, clock: systemClock(), random: systemRandom() }, cluster).catalog(),
  );
  return [...new Set(images.map(({ name }) => name))];
}
