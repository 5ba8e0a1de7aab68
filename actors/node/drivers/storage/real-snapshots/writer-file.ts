// Stores the memory of a writer of backups or volume snapshots in a file.
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname } from 'node:path';
import { writeDurably } from '../../../../../messaging/nats-server/durable-file.ts';
import { orElse } from '../../../../../schemas/errors.ts';
import { recall, type WriterMemory } from '../../../ports/writer-memory.ts';
import { originOf } from './writer-origin.ts';

const VERSION = 1;

/** Undefined if the file is missing or unreadable. */
export function readWriter(file: string): WriterMemory | undefined {
  const { version, ...saved } = orElse({}, () => ({ ...JSON.parse(readFileSync(file, 'utf8')) }));
  return version === VERSION && Array.isArray(saved.made) ? saved : undefined;
}

/** See {@link recall}. */
export function recallWriter(file: string, place: string, present: readonly string[]): WriterMemory {
  return recall(readWriter(file), { place, ...originOf(dirname(file)) }, present);
}

export function saveWriter(file: string, memory: WriterMemory): Promise<void> {
  return writeDurably(file, JSON.stringify({ version: VERSION, ...memory }));
}

/** Call when the writer has found a twin. */
export function withTwin(memory: WriterMemory): WriterMemory {
  return { ...memory, twinName: memory.twinName ?? `${hostname()}-${randomBytes(2).toString('hex')}` };
}
