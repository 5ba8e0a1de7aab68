// The agent's volume checkpoints: one private file per volume, written before the first attach step and removed after
// the last detach step. A restarted agent uses them to resume or undo attachments.
import { decode, encode } from '../../../../messaging/envelope.ts';
import type { Files } from '../../ports/machine.ts';
import type { MachineVolume } from '../../ports/storage.ts';

export interface VolumeUseRecord {
  readonly uid: string;
  readonly namespace: string;
  readonly name: string;
  /** The path at which the volume is published for the pod. */
  readonly path: string;
  readonly isReadOnly: boolean;
  /** The PersistentVolume has granted this use. */
  readonly isGranted: boolean;
  /** The volume is unpublished, but the PersistentVolume has not been notified yet. */
  readonly isOver: boolean;
}

export interface VolumeCheckpoint {
  readonly volume: MachineVolume;
  readonly uses: readonly VolumeUseRecord[];
}

const FOLDER = 'storage';
const fileOf = (name: string) => `${FOLDER}/${name}`;

export async function writeVolumeCheckpoint(files: Files, kept: VolumeCheckpoint): Promise<void> {
  const file = fileOf(kept.volume.name);
  if (kept.uses.length === 0) await files.remove(file);
  else await files.write(file, encode(kept));
}

/** Reads all checkpoints into `kept`. Files that cannot be parsed are listed in `broken` and left in place. */
export async function readVolumeCheckpoints(
  files: Files,
): Promise<{ kept: VolumeCheckpoint[]; broken: string[] }> {
  const kept: VolumeCheckpoint[] = [];
  const broken: string[] = [];
  for (const name of await files.list(FOLDER)) {
    const content = await files.read(fileOf(name));
    const read = content && parse(content);
    if (read?.volume.name === name) kept.push(read);
    else broken.push(name);
  }
  return { kept, broken };
}

function parse(content: Uint8Array): VolumeCheckpoint | undefined {
  try {
    const value = decode(content) as VolumeCheckpoint | undefined;
    const isValid = typeof value?.volume?.source === 'object' && Array.isArray(value.uses);
    return isValid ? value : undefined;
  } catch {
    return undefined;
  }
}
