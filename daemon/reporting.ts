// The interfaces through which long operations report progress. The CLI implements them and prints the reports.

/** An output stream. Writing never throws, even after the reader has closed it. */
export interface Output {
  write(text: string | Uint8Array): void;
  /** Resolves when the written data has been consumed, which gives backpressure. */
  drained(): Promise<void>;
  /** True on a terminal. */
  readonly isTty: boolean;
}

export interface Step {
  /** Replaces the text of the step. */
  update(text: string): void;
  /** Finishes the step, and prints `text` if it is given. */
  done(text?: string): void;
}

export interface Progress {
  log(line: string): void;
  /** Starts a step. `text` describes what the operation is waiting for. */
  step(text: string): Step;
}

export function logWarnings(progress: Progress, warnings: readonly string[]): void {
  for (const warning of warnings) progress.log(`WARNING: ${warning}`);
}
