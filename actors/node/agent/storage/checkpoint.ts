// The agent's volume checkpoints: one private file per volume, written before the first attach step and removed after
// the last detach step. A restarted agent uses them to resume or undo attachments.
import { decode, encode } from '../../../../messaging/envelope.ts';
import type { Files } from '../../ports/computer.ts';
import type { NodeVolume } from '../../ports/storage.ts';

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
  readonly volume: NodeVolume;
  readonly uses: readonly VolumeUseRecord[];
}

const FOLDER = 'storage';
const fileOf = (name: string) => `${FOLDER}/${name}`;

export async function writeVolumeCheckpoint(files: Files, checkpoint: VolumeCheckpoint): Promise<void> {
  const file = fileOf(checkpoint.volume.name);
  if (checkpoint.uses.length === 0) await files.remove(file);
  else await files.write(file, encode(checkpoint));
}

/** Reads all checkpoints. Files that cannot be parsed are listed in `unreadable` and left in place. */
export async function readVolumeCheckpoints(
  files: Files,
): Promise<{ checkpoints: VolumeCheckpoint[]; unreadable: string[] }> {
  const checkpoints: VolumeCheckpoint[] = [];
  const unreadable: string[] = [];
  for (const name of await files.list(FOLDER)) {
    const content = await files.read(fileOf(name));
    const read = content && parse(content);
    if (read?.volume.name === name) checkpoints.push(read);
    else unreadable.push(name);
  }
  return { checkpoints, unreadable };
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
