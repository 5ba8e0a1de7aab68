// A program of the simulated runtime is a function that reads and writes through streams.
import type { TerminalSize } from '../../actors/node/ports/runtime.ts';

export interface ProgramStreams {
  readonly input: AsyncIterable<Uint8Array>;
  /** Resolves when the pipe has room. */
  write(text: string | Uint8Array, to?: 'stdout' | 'stderr'): Promise<void>;
  readonly tty: boolean;
  /** Returns undefined until the first resize. */
  size(): TerminalSize | undefined;
  /** Resolves at the next change of size. */
  resized(): Promise<void>;
  /** Aborted when the client closes the streams. */
  readonly signal: AbortSignal;
}

/** Resolves to the exit code. */
export type SimulatedProgram = (streams: ProgramStreams) => Promise<number>;
