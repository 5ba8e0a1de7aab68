// Tells the snapshots that this node has taken from those of a twin. The node remembers the snapshots of each of its
// volumes, also once that is deleted. For any other volume it goes by their times.
import { lstatSync } from 'node:fs';
import { mkdir, readdir, rm, rmdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Clock } from '../../../../../messaging/ports.ts';
import { serialQueue } from '../../../../../messaging/serial-queue.ts';
import { orElse } from '../../../../../schemas/errors.ts';
import type { RemoveSnapshot } from '../../../../../schemas/protocols/snapshot.ts';
import { parseHandle, repositoryKey } from '../../../../../schemas/volume/restic.ts';
import {
  type Catalogue,
  type StoredSnapshot,
  tagValue,
} from '../../../../../schemas/volume/snapshot-tags.ts';
import {
  adoptSnapshots,
  checkIdleVolume,
  checkSoleWriter,
  foundTwin,
  marksOf,
  matching,
  newestTime,
  type VolumeWriter,
  volumesOf,
} from '../../../ports/snapshot-rules.ts';
import { LOCAL_PATH } from '../../../ports/storage.ts';
import { entryOf, TAKEN_PREFIX, takenSnapshotsOf } from '../real-locations.ts';
import { hashOf, NodeMemory } from './node-memory.ts';
import { readWriter, recallWriter, saveWriter } from './writer-file.ts';

/** A memory that is this old is not that of an upload which a listing lacks. */
const UNUSED_MS = 86_400_000;

const exists = (path: string): boolean => lstatSync(path, { throwIfNoEntry: false }) !== undefined;

export class VolumeWriters {
  private readonly directory: string;
  private readonly clock: Clock;
  private readonly openedAt: number;
  private readonly node: NodeMemory;
  private readonly nodeWrites = serialQueue();

  /** `directory` has the entries of the node's volumes. */
  constructor(directory: string, clock: Clock) {
    this.directory = directory;
    this.clock = clock;
    this.openedAt = clock.monotonic();
    this.node = new NodeMemory(directory, clock.now());
  }

  open(): Promise<void> {
    return this.node.save();
  }

  /** Call with a listing before each snapshot or deletion. What fails here, as on a full disk, is done later. */
  async update(repository: string, catalogue: Catalogue): Promise<void> {
    // A computer without a battery may not know the time yet.
    const until = Math.max(this.clock.now(), newestTime(catalogue) + 1);
    await this.nodeWrites(() => this.node.endInheritance(until)).catch(() => {});
    if (catalogue.unreadable.length === 0) await this.forgetDeleted(repository, catalogue).catch(() => {});
  }

  /** One caller at a time may save it. */
  writerOf(volume: string, repository: string, catalogue: Catalogue): VolumeWriter {
    const file = this.fileOf(volume, repository);
    const present = marksOf(catalogue, volume);
    const isInherited =
      !readWriter(file) &&
      matching(catalogue, `volume=${volume}`).some(({ takenAt }) => this.node.isInherited(volume, takenAt));
    const memory = recallWriter(file, repositoryKey(repository), isInherited ? [] : present);
    return { memory, present, save: (changed) => saveWriter(file, changed) };
  }

  /** The folder's creation time is a part of the memory, so call this before the `writerOf` that is saved. */
  async createFolder(volume: string): Promise<void> {
    await mkdir(takenSnapshotsOf(this.entryOf(volume)), { recursive: true });
  }

  /** Call before a deletion. Errors: as {@link checkSoleWriter}. */
  check(
    { tags, takenAt }: StoredSnapshot,
    { handle, idleSince, isVolumeNode }: RemoveSnapshot,
    catalogue: Catalogue,
  ): void {
    const { repository } = parseHandle(handle);
    const volume = tagValue(tags, 'volume');
    const adoptedUntil = this.node.adoptedUntil(repository);
    if (this.remembers(volume)) {
      checkSoleWriter(this.writerOf(volume, repository, catalogue));
      if (readWriter(this.fileOf(volume, repository))) return;
    } else if (adoptedUntil === undefined && this.node.isInherited(volume, takenAt))
      throw foundTwin('this node was copied after the snapshot was taken');
    if (volume === undefined || idleSince === undefined) return;
    // The clock may have been set since the start.
    const startedAt = this.clock.now() - (this.clock.monotonic() - this.openedAt);
    checkIdleVolume(catalogue, volume, Math.max(idleSince, isVolumeNode ? startedAt : 0, adoptedUntil ?? 0));
  }

  /** Call once the cluster has recorded the twin, and not during a snapshot. That record is for all volumes. */
  async adopt(repository: string, catalogue: Catalogue): Promise<void> {
    for (const volume of volumesOf(catalogue)) {
      // Another program's tag may be no volume name.
      if (!orElse(false, () => this.remembers(volume))) continue;
      await this.createFolder(volume);
      await adoptSnapshots(this.writerOf(volume, repository, catalogue));
    }
    await this.nodeWrites(() => this.node.adopt(repository, newestTime(catalogue)));
  }

  private remembers(volume: string | undefined): volume is string {
    return !!volume && [this.entryOf(volume), takenSnapshotsOf(this.entryOf(volume))].some(exists);
  }

  /** Forgets the deleted volumes of which the repository has no more snapshots. */
  private async forgetDeleted(repository: string, catalogue: Catalogue): Promise<void> {
    const stored = volumesOf(catalogue);
    for (const name of await readdir(join(this.directory, 'local-path'))) {
      const volume = name.slice(TAKEN_PREFIX.length);
      if (!name.startsWith(TAKEN_PREFIX) || stored.has(volume) || exists(this.entryOf(volume))) continue;
      const file = this.fileOf(volume, repository);
      if (exists(file) && (await stat(file)).mtimeMs < this.clock.now() - UNUSED_MS) await rm(file);
      if ((await readdir(dirname(file))).length === 0) await rmdir(dirname(file));
    }
  }

  private fileOf(volume: string, repository: string): string {
    return join(takenSnapshotsOf(this.entryOf(volume)), `${hashOf(repository)}.json`);
  }

  private entryOf(name: string): string {
    return entryOf(this.directory, { name, provisioner: LOCAL_PATH });
  }
}
