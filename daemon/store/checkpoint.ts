// The checkpoint lists the keys and revisions that the private store held recently. It lives outside JetStream's
// files, because nats-server drops what it cannot read and then reports a healthy stream.
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import { isReplicated } from '../members/list.ts';
import { clusterKey } from './object-stream.ts';
import type { Snapshot } from './snapshot.ts';

export interface Checkpoint {
  readonly cluster: string;
  readonly revision: number;
  /** Writes up to this revision were on disk. A power cut can lose only later ones. */
  readonly syncedRevision: number;
  /** The cluster record, in base64. Hosts cannot start without it, so a repair restores it. */
  readonly clusterRecord: string;
  /** Each current key with its revision. */
  readonly keys: readonly (readonly [string, number])[];
}

export const REPLICA_CHECKPOINT = 'replica-checkpoint.json';

/** A replica's has a name of its own, because earlier releases would check the replica as a standalone store. */
export function checkpointPath(directory: string): string {
  return join(directory, isReplicated(directory) ? REPLICA_CHECKPOINT : 'checkpoint.json');
}

/** Undefined if there is none for this cluster. */
export async function readCheckpoint(
  directory: string,
  cluster: string,
  path = checkpointPath(directory),
): Promise<Checkpoint | 'unreadable' | undefined> {
  try {
    const found = JSON.parse(await readFile(path, 'utf8')) as Checkpoint;
    const revisions = [found.revision, found.syncedRevision, ...found.keys.map(([, revision]) => revision)];
    if (!revisions.every(Number.isSafeInteger) || typeof found.clusterRecord !== 'string')
      return 'unreadable';
    return found.cluster === cluster ? found : undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT' ? undefined : 'unreadable';
  }
}

/** The cluster whose records the store has. It is known after a restore, before there is a plan. */
export async function storedCluster(directory: string): Promise<string | undefined> {
  try {
    const { cluster } = JSON.parse(await readFile(checkpointPath(directory), 'utf8')) as Checkpoint;
    return typeof cluster === 'string' ? cluster : undefined;
  } catch {
    return undefined;
  }
}

/** Undefined if there is none, or it is unreadable. */
export async function usableCheckpoint(
  ...input: Parameters<typeof readCheckpoint>
): Promise<Checkpoint | undefined> {
  const found = await readCheckpoint(...input);
  return found === 'unreadable' ? undefined : found;
}

export function writeCheckpoint(directory: string, checkpoint: Checkpoint): Promise<void> {
  return writeDurably(checkpointPath(directory), JSON.stringify(checkpoint));
}

/** The checkpoint of a snapshot that is entirely on disk. */
export function checkpointOf({ cluster, revision, records }: Snapshot): Checkpoint {
  const clusterRecordKey = clusterKey(cluster);
  const clusterRecord = Buffer.from(
    records.find(({ key }) => key === clusterRecordKey)?.value ?? [],
  ).toString('base64');
  const keys = records.map((record) => [record.key, record.revision] as const);
  return { cluster, revision, syncedRevision: revision, clusterRecord, keys };
}
