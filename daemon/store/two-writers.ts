// What a backup schedule says when it has found a twin, or waits for one.
import { readWriter } from '../../actors/node/drivers/storage/real-snapshots/writer-file.ts';
import type { WriterMemory } from '../../actors/node/ports/writer-memory.ts';
import { timestamp } from '../../schemas/time.ts';
import { shellWord } from '../printed-command.ts';

export function holdNotice(memory: WriterMemory | undefined): string | undefined {
  if (!memory?.hold || memory.twinName !== undefined) return undefined;
  return (
    `the schedule has changed after a reboot or an upgrade, so the earlier backups in ${memory.place} ` +
    `stay until ${timestamp(memory.hold.until)}, in case this machine is a clone`
  );
}

/** Undefined unless the memory in `file` has a twin. Only backups in a repository have their writer's name. */
export function twoWriters(
  file: string,
  location: 'directory' | 'repository',
): { readonly found: string; readonly remedy: string } | undefined {
  const { place, twinName } = readWriter(file) ?? {};
  if (twinName === undefined) return undefined;
  const writer = location === 'repository' ? `this machine (${twinName})` : 'this machine';
  return {
    found:
      `${place} has two writers, so no backup in it is deleted: ${writer} has not made all backups ` +
      'with its cluster and node name, as after a machine or its state directory is cloned, moved or renamed',
    remedy:
      'stop the other machine, or give it another place for its backups. ' +
      `Then delete ${shellWord(file)} to resume rotation, which also deletes the other machine's old backups`,
  };
}
