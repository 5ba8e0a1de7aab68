// Reads one run's log across all its files, oldest first, and follows rotations so that each line is sent once and in
// order. The position is a part number and an offset. A part's file name can change during a read, and is then looked
// up again.

import type { Files } from '../../ports/machine.ts';
import type { AgentLimits } from '../limits.ts';
import type { PodWorker } from '../pod/worker.ts';
import { type LogFormat, LogView, tailStart } from './log-lines.ts';
import { type LogParts, logPartsOf, partPath } from './log-parts.ts';
import type { LogNames } from './log-rotation.ts';
import type { LogSource } from './log-source.ts';

/** `send` resolves when the client can accept more data. */
export interface Sender {
  send(bytes: Uint8Array): Promise<void>;
}

export interface LogReaderOptions {
  readonly files: Files;
  readonly limits: AgentLimits;
  readonly names: LogNames;
  readonly source: LogSource;
  readonly format: LogFormat;
  readonly sender: Sender;
}

const NOTHING: LogParts = { numbers: [], newest: 1, hasNewest: false };

export class LogReader {
  private readonly options: LogReaderOptions;
  private readonly view: LogView;
  private parts = NOTHING;
  private generation = -1;
  private part = 0;
  private offset = 0;

  constructor(options: LogReaderOptions) {
    this.options = options;
    this.view = new LogView(options.format);
  }

  /** Seeks to the last `tailLines` lines. */
  async begin(tailLines: number | undefined): Promise<void> {
    if (tailLines === undefined) return;
    for (;;) {
      await this.lookUp();
      const { generation } = this;
      const start = await this.tailStart(tailLines);
      if (this.generationNow() !== generation) continue;
      this.part = start.part;
      this.offset = start.offset;
      return;
    }
  }

  /** Sends the log up to its current end. */
  async read(signal: AbortSignal): Promise<void> {
    const { names, source, sender } = this.options;
    while (!signal.aborted && !this.view.isFull) {
      const piece = await this.piece();
      if (piece.length > 0) {
        this.offset += piece.length;
        await sender.send(this.view.show(piece));
        continue;
      }
      if (this.next() === undefined) await this.lookUp();
      if (this.next() === undefined) return;
      await names.settled(source.path);
      // Lines written to this part during its rotation come before the next part.
      const rest = await this.piece();
      if (rest.length > 0) {
        this.offset += rest.length;
        await sender.send(this.view.show(rest));
        continue;
      }
      this.part = this.next() ?? this.part;
      this.offset = 0;
    }
  }

  /** Sends the log and follows it until the container exits. */
  async follow(worker: PodWorker, signal: AbortSignal): Promise<void> {
    const { files, source } = this.options;
    const watching = new AbortController();
    const look = () => {
      if (signal.aborted || !source.isLive()) watching.abort();
    };
    worker.listeners.add(look);
    signal.addEventListener('abort', look);
    look();
    try {
      for await (const _ of files.changes(source.path, watching.signal)) {
        await this.read(signal);
        if (this.view.isFull) return;
      }
      await this.read(signal);
    } finally {
      worker.listeners.delete(look);
      signal.removeEventListener('abort', look);
    }
  }

  private generationNow(): number {
    return this.options.names.generation(this.options.source.path);
  }

  private async lookUp(): Promise<void> {
    const { files, source } = this.options;
    do {
      this.generation = this.generationNow();
      this.parts = await logPartsOf(files, source.path);
    } while (this.generation !== this.generationNow());
    this.part ||= this.parts.numbers[0] ?? this.parts.newest;
  }

  /** Reads the next chunk of the current part. Retries if a rotation renamed files during the read. */
  private async piece(): Promise<Uint8Array> {
    const { files, limits, source } = this.options;
    for (;;) {
      if (this.generation !== this.generationNow()) await this.lookUp();
      const { generation } = this;
      const path = partPath(source.path, this.parts, this.part);
      const piece = await files.readRange(path, this.offset, limits.logChunkBytes);
      if (generation === this.generationNow()) return piece;
    }
  }

  private next(): number | undefined {
    return this.parts.numbers.find((number) => number > this.part);
  }

  private async tailStart(lines: number): Promise<{ part: number; offset: number }> {
    const { files, source } = this.options;
    const { numbers, newest } = this.parts;
    let left = lines;
    for (const part of numbers.toReversed()) {
      const path = partPath(source.path, this.parts, part);
      const sizeBytes = (await files.sizeBytes(path)) ?? 0;
      const start = await tailStart(sizeBytes, left, (offset, most) => files.readRange(path, offset, most));
      if (start.lines >= left) return { part, offset: start.offset };
      left -= start.lines;
    }
    return { part: numbers[0] ?? newest, offset: 0 };
  }
}
