// COMPAT(0.9.0): its schedule has no memory of its backups, and the trial of an upgrade runs on a copy. The first start
// of a later release therefore leaves each writer a memory without a place, which has the schedule of 0.9.
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import {
  readWriter,
  recallWriter,
  saveWriter,
} from '../../actors/node/drivers/storage/real-snapshots/writer-file.ts';
import { predatesOrigin } from '../../actors/node/drivers/storage/real-snapshots/writer-origin.ts';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import type { ClusterPlan, StateDirectory } from '../state/state-directory.ts';

const VERSION = 1;
const NO_PLACE = '';
/** It stays when a user deletes a memory to resume rotation. */
const MARKER = 'backup-writer.json';

export const memoryFilesOf = ({ directory }: StateDirectory): { backups: string; uploads: string } => ({
  backups: join(directory, 'made-backups.json'),
  uploads: join(directory, 'made-uploads.json'),
});

/** Call at each start, with the plan that `plan` replaces. */
export async function recordFormerSchedule(
  paths: StateDirectory,
  plan: ClusterPlan | undefined,
  previous: ClusterPlan | undefined,
): Promise<void> {
  const marker = join(paths.directory, MARKER);
  const former = previous?.backups;
  if (!(former ?? plan?.backups) || existsSync(marker)) return;
  for (const file of Object.values(memoryFilesOf(paths))) {
    if (!former || existsSync(file)) continue;
    const schedule = { bootId: '', intervalMs: former.intervalMs, retention: former.retention };
    await saveWriter(file, { ...recallWriter(file, NO_PLACE, []), schedule });
  }
  await writeDurably(marker, JSON.stringify({ version: VERSION }));
}

/** Whether no later release than 0.9 has run the schedule with the memory in `file`, or none could write there. */
export const isUnrecorded = (file: string): boolean =>
  !existsSync(file) && !existsSync(join(dirname(file), MARKER));

/** Whether the directory of the memory in `file` is a copy from 0.9, whose original took backups at these times. */
export function isInherited(file: string, times: readonly number[]): boolean {
  const isFirst = isUnrecorded(file) || readWriter(file)?.place === NO_PLACE;
  return isFirst && predatesOrigin(dirname(file), times);
}
