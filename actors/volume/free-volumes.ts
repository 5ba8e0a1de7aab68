// Index of the available volumes by class, in the order in which claims match them: smallest first, then fewest access
// modes. It stays sorted on every change, so a claim inspects only the candidates that it needs.
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import { capacityNanos } from './fit.ts';

interface Entry {
  readonly volume: PersistentVolume;
  readonly storageClass: string;
  readonly size: bigint;
}

export class FreeVolumes {
  private readonly classes = new Map<string, Entry[]>();
  private readonly entries = new Map<string, Entry>();

  /** Yields the volumes of the class with at least this capacity, in billionths of a byte. */
  *atLeast(storageClass: string, size: bigint): Iterable<PersistentVolume> {
    const all = this.classes.get(storageClass) ?? [];
    const first = lowerBound(all, (entry) => entry.size >= size);
    for (let index = first; index < all.length; index += 1) yield all[index]!.volume;
  }

  /** Pass undefined for a volume that is no longer available. */
  put(name: string, volume: PersistentVolume | undefined): void {
    const before = this.entries.get(name);
    if (before) this.remove(before);
    this.entries.delete(name);
    if (!volume) return;
    const { storageClassName: storageClass = '' } = volume.spec ?? {};
    const entry = { volume, storageClass, size: capacityNanos(volume.spec ?? {}) };
    const all = this.classes.get(storageClass) ?? [];
    all.splice(sortedIndex(entry, all), 0, entry);
    this.classes.set(storageClass, all);
    this.entries.set(name, entry);
  }

  private remove(entry: Entry): void {
    const all = this.classes.get(entry.storageClass)!;
    all.splice(sortedIndex(entry, all), 1);
    if (all.length === 0) this.classes.delete(entry.storageClass);
  }
}

/** Returns the entry's index, or the index at which to insert it. */
function sortedIndex(entry: Entry, all: readonly Entry[]): number {
  return lowerBound(all, (other) => !isBefore(other, entry));
}

function isBefore(left: Entry, right: Entry): boolean {
  if (left.size !== right.size) return left.size < right.size;
  const difference = accessModeCount(left) - accessModeCount(right);
  return difference !== 0 ? difference < 0 : left.volume.metadata.name < right.volume.metadata.name;
}

const accessModeCount = ({ volume }: Entry) => volume.spec?.accessModes?.length ?? 0;

/** Binary search for the first entry that satisfies the predicate. All later entries must satisfy it too. */
function lowerBound(all: readonly Entry[], predicate: (entry: Entry) => boolean): number {
  let [from, to] = [0, all.length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if (predicate(all[middle]!)) to = middle;
    else from = middle + 1;
  }
  return from;
}
