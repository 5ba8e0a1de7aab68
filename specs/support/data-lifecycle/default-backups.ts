// The default backups of each machine stay, and open with the current key of its store.
import { join } from 'node:path';
import { DEFAULT_BACKUPS, namesIn } from '../../../daemon/state/state-files.ts';
import type { Machine } from '../members/machine.ts';
import type { Data } from './data.ts';
import { eventually, type Site, TODAY } from './site.ts';

/** The first one is taken a minute after a start. */
const FIRST_BACKUP_MS = 180_000;

function filesOf({ directory }: Machine): string[] {
  const folder = join(directory, DEFAULT_BACKUPS);
  return namesIn(folder).flatMap((name) => (name.endsWith('.backup') ? join(folder, name) : []));
}

export function defaultBackups(site: Site): Data {
  const saved = new Map<Machine, string[]>();
  return {
    needsCluster: true,
    async write() {
      if (site.ownUrl || site.checkout !== TODAY) return;
      if (saved.size === 0)
        await eventually(async () => expect(site.machines.flatMap(filesOf)).not.toEqual([]), FIRST_BACKUP_MS);
      for (const machine of site.machines) saved.set(machine, filesOf(machine));
    },
    async compare() {
      for (const machine of site.machines)
        for (const file of saved.get(machine) ?? []) await machine.must(['backup', 'verify', file]);
    },
  };
}
