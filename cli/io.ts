// A command's access to everything outside the cluster: standard streams, environment, files and time zone. main.ts
// passes the real implementation. Specs pass their own, so that every command can run in-process.
import type { Output } from '../daemon/reporting.ts';

export interface TerminalSize {
  readonly columns: number;
  readonly rows: number;
}

/** Standard input: a terminal, a pipe or a file. */
export interface Input {
  /** True if the input is a terminal. */
  readonly isTty: boolean;
  /** Yields the input until it ends or `signal` is aborted. Only a terminal can be read again. */
  read(signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Sets raw mode, in which the reader receives every key, including Ctrl-C. Applies only to a terminal. */
  setRawMode(isRaw: boolean): void;
  /** Returns undefined if there is no terminal. */
  size(): TerminalSize | undefined;
  /** Calls `listener` whenever the terminal is resized. Returns a function that unsubscribes. */
  onResize(listener: () => void): () => void;
}

/** The contents of a manifest file. */
export interface SourceText {
  /** The name shown in errors; `STDIN` for `-`. */
  readonly name: string;
  readonly text: string;
}

export interface Io {
  /** On both output streams, control characters are escaped in strings but not in bytes. */
  readonly stdout: Output;
  readonly stderr: Output;
  readonly stdin: Input;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Reads the argument of `-f`: a file, `-`, or the YAML and JSON files of a directory. Errors: `BAD_REQUEST`. */
  readonly sources: (path: string, recursive: boolean) => Promise<SourceText[]>;
  /** Reads a file, or the regular files of a directory in name order. Errors: a UsageError. */
  readonly files: (path: string) => Promise<{ readonly name: string; readonly bytes: Uint8Array }[]>;
  /** Aborted on Ctrl-C, and when the reader of the output closes its pipe. */
  readonly signal: AbortSignal;
  /** Returns the local time zone's offset from UTC in minutes, at a time given in epoch milliseconds. */
  readonly utcOffsetMinutes: (ms: number) => number;
}
