// Checks a member's replicas without the other members. A clustered server serves no reads without a quorum, and could
// be elected once it has one. So a temporary standalone server reads a copy of each stream's files.
import { constants, existsSync } from 'node:fs';
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Replica } from '../../messaging/nats/replica-reader.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { issueTrust, startNatsServer } from '../nats-server/index.ts';
import { checkCanOpen } from '../nats-server/nats-server.ts';
import { type Checkpoint, usableCheckpoint } from '../store/checkpoint.ts';
import { countUnreadable, withApplied } from '../store/comparison.ts';
import { type PrivateStore, streamFolder } from '../store/maintenance.ts';
import { streamName } from '../store/object-stream.ts';
import { checkAlone, type Damage } from '../store/replica-damage.ts';
import { withScratchDirectory } from '../store/scratch-directory.ts';
import type { Membership } from './list.ts';
import { connectAdmin, listStream } from './list-store.ts';

export interface StoppedReplica {
  readonly stream: string;
  /** Empty if the stream's folder is missing. */
  readonly replica: Replica;
  readonly isMissing: boolean;
  readonly damage: Damage | undefined;
  /** False if it may lack a current record. */
  readonly hasAllObjects: boolean;
  readonly checkpoint: Pick<Checkpoint, 'revision' | 'syncedRevision' | 'keys'> | undefined;
}

/** The streams whose replicas are checked: the objects, and the member list. */
export const checkedStreams = (cluster: string): string[] => [streamName(cluster), listStream(cluster)];

/**
 * Nothing may write to the store meanwhile: its server is stopped, or has no quorum. It is not changed. `objectsFolder`
 * is read in place of the replica of the objects.
 */
export async function readStoppedReplicas(
  store: PrivateStore,
  { revision }: Membership,
  objectsFolder?: string,
): Promise<StoppedReplica[]> {
  const { directory, cluster } = store;
  const found = await readCopies(store, objectsFolder);
  const checkpoints = [
    await usableCheckpoint(directory, cluster),
    { revision, syncedRevision: 0, keys: revision > 0 ? [['list', revision] as const] : [] },
  ];
  return checkedStreams(cluster).map((stream, index) => {
    const checkpoint = checkpoints[index];
    const empty = { server: '', last: 0, revisions: new Map(), newest: new Map(), writtenAt: undefined };
    const { replica = empty, unreadable = 0 } = found.get(stream) ?? {};
    // The Raft log or the leader supplies the newest writes, unless the replica has nothing at all.
    const applied = replica.last === 0 && index === 0 ? checkpoint?.revision : checkpoint?.syncedRevision;
    return {
      stream,
      replica,
      isMissing: !found.has(stream),
      checkpoint,
      ...checkAlone(replica, unreadable, checkpoint, applied),
    };
  });
}

type Copies = Map<string, { readonly replica: Replica; readonly unreadable: number }>;

async function readCopies(store: PrivateStore, objectsFolder: string | undefined): Promise<Copies> {
  const { directory: nats, cluster, clock, environment } = store;
  const folders = new Map<string, string>();
  for (const stream of checkedStreams(cluster)) {
    const folder = (stream === streamName(cluster) && objectsFolder) || (await streamFolder(store, stream));
    if (folder && existsSync(join(folder, 'msgs'))) folders.set(stream, folder);
  }
  const copies: Copies = new Map();
  if (folders.size === 0) return copies;
  await checkCanOpen(nats, environment);
  return withScratchDirectory(store, async (directory) => {
    const start = () =>
      startNatsServer({ directory, clock, environment, trust: 'issued', maintenance: true });
    await issueTrust(nats, [{ directory, host: '127.0.0.1' }], cluster, clock.now());
    const empty = await start();
    {
      // A standalone server refuses the configuration of a replicated stream.
      await using admin = await connectAdmin(store, [empty.url]);
      for (const name of folders.keys()) {
        const subjects = [`$KV.${name.slice('KV_'.length)}.>`];
        const limits = { max_msgs_per_subject: -1, max_age: 0 };
        await admin.create({ name, subjects, storage: 'file', num_replicas: 1, ...limits });
      }
    }
    await empty.stop();
    for (const [stream, folder] of folders) {
      const target = join((await streamFolder({ directory, cluster }, stream))!, 'msgs');
      await rm(target, { recursive: true });
      await cp(join(folder, 'msgs'), target, { recursive: true, mode: constants.COPYFILE_FICLONE });
    }
    await using admin = await connectAdmin(store, [(await start()).url]);
    // The server omits a stream that it cannot open, such as one with a damaged key file.
    for (const stream of await admin.streamNames()) {
      const { state } = await admin.info(stream);
      const [read] = await admin.replicas(stream);
      if (!read) throw new TroupeError('TIMEOUT', `the copy of stream ${stream} could not be read`);
      const replica = withApplied(read, state);
      copies.set(stream, { replica, unreadable: countUnreadable(replica, (await admin.info(stream)).state) });
    }
    return copies;
  });
}
