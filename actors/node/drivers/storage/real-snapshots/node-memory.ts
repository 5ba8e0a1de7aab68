// What a node remembers about itself, for the snapshots of a volume of which it has no memory: one that it has deleted,
// one from 0.9, or that of another node.
import { readFileSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { writeDurably } from '../../../../../messaging/nats-server/durable-file.ts';
import type { Clock } from '../../../../../messaging/ports.ts';
import { sha256 } from '../../../../../messaging/system/digest.ts';
import { orElse } from '../../../../../schemas/errors.ts';
import { isCopy, type WriterOrigin } from '../../../ports/writer-memory.ts';
import { FOLDERS, provisionedVolumes } from '../real-locations.ts';
import { originOf, originTime, predatesOrigin } from './writer-origin.ts';

const VERSION = 1;
const FILE = 'snapshot-writer.json';

interface Stored extends WriterOrigin {
  /** A snapshot from before this time is that of the node's original. */
  readonly inheritedBefore: number;
  /** Limits `inheritedBefore` to these volumes, since a node can also have joined after the snapshots of others. */
  readonly volumes?: readonly string[];
  /** By the hash of a repository in which the cluster has recorded a twin: the time of its newest snapshot then. */
  readonly adopted?: Readonly<Record<string, number>>;
}

export class NodeMemory {
  private readonly file: string;
  private readonly clock: Clock;
  private readonly openedAt: number;
  private saved: Stored | undefined;
  private current: Stored;
  /** The time of this process's last snapshot of each volume that it has, and of any volume that it has deleted. */
  private readonly takenAt = new Map<string, number>();
  private forgottenAt = 0;

  /** `directory` has the entries of the node's volumes. */
  constructor(directory: string, clock: Clock) {
    this.file = join(directory, FILE);
    this.clock = clock;
    this.openedAt = clock.monotonic();
    const { version, ...saved } = orElse({}, () => ({ ...JSON.parse(readFileSync(this.file, 'utf8')) }));
    this.saved = version === VERSION ? saved : undefined;
    this.current = recallNode(this.saved, directory, clock.now());
  }

  /** Call at each start. Only what was saved before a copy was made can show that copy. */
  async save(memory = this.current): Promise<void> {
    if (!isDeepStrictEqual(memory, this.saved))
      await writeDurably(this.file, JSON.stringify({ version: VERSION, ...memory }));
    this.saved = memory;
    this.current = memory;
  }

  /** Whether the node is a copy, and a snapshot from this time is that of its original. */
  isInherited(volume: string | undefined, takenAt: number): boolean {
    const { inheritedBefore, volumes } = this.current;
    return takenAt < inheritedBefore && (!volumes || (volume !== undefined && volumes.includes(volume)));
  }

  /** Undefined unless the cluster has recorded a twin in the repository. */
  adoptedUntil(repository: string): number | undefined {
    return this.current.adopted?.[sha256(repository)];
  }

  adopt(repository: string, until: number): Promise<void> {
    return this.save({ ...this.current, adopted: { ...this.current.adopted, [sha256(repository)]: until } });
  }

  recordTake(volume: string, takenAt: number): void {
    this.takenAt.set(volume, takenAt);
  }

  forgetVolume(volume: string): void {
    this.forgottenAt = Math.max(this.forgottenAt, this.takenAt.get(volume) ?? 0);
    this.takenAt.delete(volume);
  }

  /** The node has taken no snapshot of the volume after this time. */
  idleSince(volume: string | undefined): number {
    // A computer without a battery can get the time only after the start.
    const startedAt = this.clock.now() - (this.clock.monotonic() - this.openedAt);
    return Math.max(startedAt, this.takenAt.get(volume ?? '') ?? this.forgottenAt);
  }
}

function recallNode(saved: Stored | undefined, directory: string, nowMs: number): Stored {
  const origin: WriterOrigin = JSON.parse(JSON.stringify(originOf(directory)));
  if (saved) return isCopy(saved, origin) ? { ...origin, inheritedBefore: nowMs } : { ...saved, ...origin };
  // COMPAT(0.9.0): it leaves no memory that would show a copy, but its folders are then older than their origin.
  const times = FOLDERS.flatMap((folder) => orElse([], () => [statSync(join(directory, folder)).mtimeMs]));
  const memory = { ...origin, inheritedBefore: originTime(directory) };
  if (predatesOrigin(directory, times)) return memory;
  return { ...memory, volumes: provisionedVolumes(directory).map((path) => basename(path)) };
}
