// What an agent keeps on disk of a volume that is on its machine: one private file per volume, written before the
// first step is taken and removed after the last. With it a restarted agent knows what it has to take away, or to go
// on with.
import { decode, encode } from '../../../../messaging/envelope.ts';
import type { Files } from '../../ports/machine.ts';
import type { MachineVolume } from '../../ports/storage.ts';

export interface KeptUse {
  readonly uid: string;
  readonly namespace: string;
  readonly name: string;
  /** Where the pod has the volume. */
  readonly path: string;
  readonly isReadOnly: boolean;
  /** Its PersistentVolume has let the pod have it. */
  readonly isGranted: boolean;
  /** The pod has nothing of it any more; its PersistentVolume has yet to hear that. */
  readonly isOver: boolean;
}

export interface KeptVolume {
  readonly volume: MachineVolume;
  readonly uses: readonly KeptUse[];
}

const FOLDER = 'storage';
const fileOf = (name: string) => `${FOLDER}/${name}`;

export async function writeKeptVolume(files: Files, kept: KeptVolume): Promise<void> {
  const file = fileOf(kept.volume.name);
  if (kept.uses.length === 0) await files.remove(file);
  else await files.write(file, encode(kept));
}

/** Reads all files; one that cannot be understood is named in `broken` and left alone. */
export async function readKeptVolumes(files: Files): Promise<{ kept: KeptVolume[]; broken: string[] }> {
  const kept: KeptVolume[] = [];
  const broken: string[] = [];
  for (const name of await files.list(FOLDER)) {
    const content = await files.read(fileOf(name));
    const read = content && parse(content);
    if (read?.volume.name === name) kept.push(read);
    else broken.push(name);
  }
  return { kept, broken };
}

function parse(content: Uint8Array): KeptVolume | undefined {
  try {
    const value = decode(content) as KeptVolume | undefined;
    const isWhole = typeof value?.volume?.source === 'object' && Array.isArray(value.uses);
    return isWhole ? value : undefined;
  } catch {
    return undefined;
  }
}
