// The files of one deleted pod's kept logs: a folder like that of a running pod, and a record that says whose they are.

import { decode, encode } from '../../../../messaging/envelope.ts';
import { KeptPod } from '../../../../schemas/protocols/kept-logs.ts';
import type { Files } from '../../ports/computer.ts';
import { listLogParts, partPath } from './log-parts.ts';

export interface KeptRecord {
  readonly namespace: string;
  readonly namespaceUid: string;
  readonly pod: KeptPod;
  /** The pod was evicted, and is not deleted yet. Until it is, `deletedAt` is the time of the eviction. */
  readonly podExists?: boolean;
}

/** It is outside the folder that log collectors read. */
export const KEPT_LOGS = 'kept-logs';

export const keptFolderOf = (uid: string) => `${KEPT_LOGS}/${uid}`;
export const recordFileOf = (uid: string) => `${KEPT_LOGS}/${uid}.json`;

/** Undefined if the file is damaged. */
export async function readRecord(files: Files, uid: string): Promise<KeptRecord | undefined> {
  const content = await files.read(recordFileOf(uid));
  try {
    const record = decode(content!) as KeptRecord;
    const hasNamespace = typeof record.namespace === 'string' && typeof record.namespaceUid === 'string';
    return hasNamespace && KeptPod.is(record.pod) && record.pod.uid === uid ? record : undefined;
  } catch {
    return undefined;
  }
}

/** The size of the record and of all logs. */
export async function measure(files: Files, record: KeptRecord): Promise<number> {
  let bytes = encode(record).length;
  for (const { name } of record.pod.containers) {
    const folder = `${keptFolderOf(record.pod.uid)}/${name}`;
    for (const file of await files.list(folder)) bytes += (await files.sizeBytes(`${folder}/${file}`)) ?? 0;
  }
  return bytes;
}

/** Leaves two files of each run, since a rotation may just have started the newest. */
export async function removeOldParts(files: Files, { uid, containers }: KeptPod): Promise<void> {
  for (const { name, runs } of containers) {
    for (const { run } of runs) {
      const path = `${keptFolderOf(uid)}/${name}/${run}.log`;
      const parts = await listLogParts(files, path);
      for (const number of parts.numbers.slice(0, -2)) await files.remove(partPath(path, parts, number));
    }
  }
}
