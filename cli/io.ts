// What a command may touch of the world outside the cluster: its streams, its environment, files by name, the
// time zone. main.ts hands in the real one; specs hand in one of their own, so that every command runs
// in-process.
import type { Output } from '../daemon/reporting.ts';

export interface TerminalSize {
  readonly columns: number;
  readonly rows: number;
}

/** What is typed, or piped in. */
export interface Input {
  /** True on a terminal. */
  readonly isTty: boolean;
  /** What comes, to its end or until `signal` is aborted. Can be read once. */
  read(signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Raw: every key goes to the reader, Ctrl-C too. Only on a terminal. */
  raw(isRaw: boolean): void;
  /** Undefined when it is no terminal. */
  size(): TerminalSize | undefined;
  /** Calls at every change of size; returns the way to stop. */
  onResize(listener: () => void): () => void;
}

/** A file to read manifests from. */
export interface SourceText {
  /** As shown in errors; `STDIN` for `-`. */
  readonly name: string;
  readonly text: string;
}

export interface Io {
  /** Commands get both streams with control characters escaped in strings, but not in bytes. */
  readonly stdout: Output;
  readonly stderr: Output;
  readonly stdin: Input;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The texts behind `-f`: a file, `-`, or the YAML and JSON files of a directory. Errors: `BAD_REQUEST`. */
  readonly sources: (path: string, recursive: boolean) => Promise<SourceText[]>;
  /** The file, or the plain files of a directory, in order. Errors: a UsageError. */
  readonly files: (path: string) => Promise<{ readonly name: string; readonly bytes: Uint8Array }[]>;
  /** Aborted on Ctrl-C, and when nobody reads what is printed any more. */
  readonly signal: AbortSignal;
  /** Minutes by which local time is ahead of UTC at an instant, in epoch milliseconds. */
  readonly zoneMinutes: (ms: number) => number;
}
