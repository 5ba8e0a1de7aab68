// Reads one run's log across all its files, oldest first, and follows rotations so that each line is sent once and in
// order. The position is a part number and an offset. A part's file name can change during a read, and is then looked
// up again.

import type { Semaphore } from '../../../../messaging/semaphore.ts';
import type { AgentLimits } from '../limits.ts';
import type { PodWorker } from '../pod/worker.ts';
import { type LogFormat, LogFormatter, tailStart } from './log-lines.ts';
import { type LogParts, listLogParts, partPath } from './log-parts.ts';
import type { LogRotationState } from './log-rotation.ts';
import type { LogFiles, LogSource } from './log-source.ts';

/** `send` resolves when the client can accept more data. */
export interface LogSink {
  send(bytes: Uint8Array): Promise<void>;
}

export interface LogReaderOptions {
  readonly files: LogFiles;
  /** Shared by all readers of the node. */
  readonly reads: Semaphore;
  readonly limits: AgentLimits;
  readonly rotations: LogRotationState;
  readonly source: LogSource;
  readonly format: LogFormat;
  readonly sender: LogSink;
}

const NO_PARTS: LogParts = { numbers: [], newest: 1, hasNewest: false };

export class LogReader {
  private readonly options: LogReaderOptions;
  private readonly formatter: LogFormatter;
  private parts = NO_PARTS;
  private generation = -1;
  private part = 0;
  private offset = 0;

  constructor(options: LogReaderOptions) {
    this.options = options;
    this.formatter = new LogFormatter(options.format);
  }

  /** Seeks to the last `tailLines` lines. */
  async seekTail(tailLines: number | undefined): Promise<void> {
    if (tailLines === undefined) return;
    for (;;) {
      await this.refreshParts();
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
    const { rotations, source, sender } = this.options;
    while (!signal.aborted && !this.formatter.isFull) {
      const chunk = await this.readChunk();
      if (chunk.length > 0) {
        this.offset += chunk.length;
        await sender.send(this.formatter.render(chunk));
        continue;
      }
      if (this.nextPart() === undefined) await this.refreshParts();
      if (this.nextPart() === undefined) return;
      await rotations.settled(source.path);
      // Lines written to this part during its rotation come before the next part.
      const rest = await this.readChunk();
      if (rest.length > 0) {
        this.offset += rest.length;
        await sender.send(this.formatter.render(rest));
        continue;
      }
      this.part = this.nextPart() ?? this.part;
      this.offset = 0;
    }
  }

  /** Sends the log and follows it until the container exits. */
  async follow(worker: PodWorker, signal: AbortSignal): Promise<void> {
    const { files, source } = this.options;
    // The folder of a pod that is being removed cannot be watched.
    if (!source.isLive()) return this.read(signal);
    const watching = new AbortController();
    const abortIfDone = () => {
      if (signal.aborted || !source.isLive()) watching.abort();
    };
    worker.listeners.add(abortIfDone);
    signal.addEventListener('abort', abortIfDone);
    abortIfDone();
    try {
      for await (const _ of files.changes(source.path, watching.signal)) {
        await this.read(signal);
        if (this.formatter.isFull) return;
      }
      await this.read(signal);
    } finally {
      worker.listeners.delete(abortIfDone);
      signal.removeEventListener('abort', abortIfDone);
    }
  }

  private generationNow(): number {
    return this.options.rotations.generation(this.options.source.path);
  }

  private async refreshParts(): Promise<void> {
    const { files, source } = this.options;
    do {
      this.generation = this.generationNow();
      this.parts = await listLogParts(files, source.path);
    } while (this.generation !== this.generationNow());
    this.part ||= this.parts.numbers[0] ?? this.parts.newest;
  }

  /** Reads the next chunk of the current part. Retries if a rotation renamed files during the read. */
  private async readChunk(): Promise<Uint8Array> {
    const { files, reads, limits, source } = this.options;
    for (;;) {
      if (this.generation !== this.generationNow()) await this.refreshParts();
      const { generation } = this;
      const path = partPath(source.path, this.parts, this.part);
      const chunk = await reads.run(() => files.readRange(path, this.offset, limits.logChunkBytes));
      if (generation === this.generationNow()) return chunk;
    }
  }

  private nextPart(): number | undefined {
    return this.parts.numbers.find((number) => number > this.part);
  }

  private async tailStart(lines: number): Promise<{ part: number; offset: number }> {
    const { files, reads, source } = this.options;
    const { numbers, newest } = this.parts;
    let remaining = lines;
    for (const part of numbers.toReversed()) {
      const path = partPath(source.path, this.parts, part);
      const sizeBytes = (await files.sizeBytes(path)) ?? 0;
      const start = await tailStart(sizeBytes, remaining, (offset, maxBytes) =>
        reads.run(() => files.readRange(path, offset, maxBytes)),
      );
      if (start.lines >= remaining) return { part, offset: start.offset };
      remaining -= start.lines;
    }
    return { part: numbers[0] ?? newest, offset: 0 };
  }
}
