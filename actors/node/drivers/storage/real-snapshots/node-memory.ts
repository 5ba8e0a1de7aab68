// What a node remembers about itself, for the snapshots of a volume of which it has no memory: one from 0.9, or that of
// another node.
import { readFileSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import * as t from 'io-ts';
import { writeDurably } from '../../../../../messaging/nats-server/durable-file.ts';
import { sha256 } from '../../../../../messaging/system/digest.ts';
import { orElse } from '../../../../../schemas/errors.ts';
import { repositoryKey } from '../../../../../schemas/volume/restic.ts';
import { isCopy, type WriterOrigin } from '../../../ports/writer-memory.ts';
import { FOLDERS, provisionedVolumes } from '../real-locations.ts';
import { originOf, originTime, predatesOrigin } from './writer-origin.ts';

const VERSION = 1;
const FILE = 'snapshot-writer.json';

const Inheritance = t.partial({
  /** A snapshot from before this time is that of the node's original. Without it, every snapshot is. */
  inheritedBefore: t.number,
  /** Limits that to these volumes, since a node can also have joined after the snapshots of others. */
  volumes: t.array(t.string),
  /** By the hash of a repository in which the cluster has recorded a twin: the time of its newest snapshot then. */
  adopted: t.record(t.string, t.number),
});

type Stored = WriterOrigin & t.TypeOf<typeof Inheritance>;

export const hashOf = (repository: string): string => sha256(repositoryKey(repository));

export class NodeMemory {
  private readonly file: string;
  private saved: Stored | undefined;
  private current: Stored;

  /** `directory` has the entries of the node's volumes. */
  constructor(directory: string, nowMs: number) {
    this.file = join(directory, FILE);
    const { version, ...saved } = orElse({}, () => ({ ...JSON.parse(readFileSync(this.file, 'utf8')) }));
    this.saved = version === VERSION && Inheritance.is(saved) ? (saved as Stored) : undefined;
    this.current = recallNode(this.saved, directory, nowMs);
  }

  /** Call at each start. Only what was saved before a copy was made can show that copy. */
  async save(): Promise<void> {
    const memory = this.current;
    if (isDeepStrictEqual(memory, this.saved)) return;
    await writeDurably(this.file, JSON.stringify({ version: VERSION, ...memory }));
    this.saved = memory;
  }

  /** Call before a snapshot is taken or deleted. */
  endInheritance(until: number): Promise<void> {
    this.current = { inheritedBefore: until, ...this.current };
    return this.save();
  }

  /** Whether the node is a copy, and a snapshot from this time is that of its original. */
  isInherited(volume: string | undefined, takenAt: number): boolean {
    const { inheritedBefore = Number.POSITIVE_INFINITY, volumes } = this.current;
    return takenAt < inheritedBefore && (!volumes || (volume !== undefined && volumes.includes(volume)));
  }

  /** Undefined unless the cluster has recorded a twin in the repository. */
  adoptedUntil(repository: string): number | undefined {
    return this.current.adopted?.[hashOf(repository)];
  }

  adopt(repository: string, until: number): Promise<void> {
    this.current = { ...this.current, adopted: { ...this.current.adopted, [hashOf(repository)]: until } };
    return this.save();
  }
}

function recallNode(saved: Stored | undefined, directory: string, nowMs: number): Stored {
  // An identifier that cannot be read now must not replace the saved one.
  const origin: WriterOrigin = JSON.parse(JSON.stringify(originOf(directory)));
  if (saved) return isCopy(saved, origin) ? origin : { ...saved, ...origin };
  // COMPAT(0.9.0): it leaves no memory that would show a copy, but its folders are then older than their origin.
  const times = FOLDERS.flatMap((folder) => orElse([], () => [statSync(join(directory, folder)).mtimeMs]));
  const memory = { ...origin, inheritedBefore: originTime(directory) };
  // The folders of a new node are older than a machine ID from before the clock was set back.
  if (memory.inheritedBefore <= nowMs && predatesOrigin(directory, times)) return memory;
  return {
    ...memory,
    volumes: orElse([], () => provisionedVolumes(directory)).map((path) => basename(path)),
  };
}
