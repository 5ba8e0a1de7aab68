// How long operations report to their caller. The command prints what they report.

/** A stream to print to. Writing never throws, also when nobody reads any more. */
export interface Output {
  write(text: string | Uint8Array): void;
  /** Resolves when what was written has been taken, so that a slow reader slows the writer. */
  drained(): Promise<void>;
  /** True on a terminal. */
  readonly isTty: boolean;
}

export interface Step {
  /** Changes what is shown as being waited for. */
  note(text: string): void;
  /** Ends the step with a line; without text nothing is said. */
  done(text?: string): void;
}

export interface Progress {
  say(line: string): void;
  /** Starts a step; `text` says what is being waited for. */
  step(text: string): Step;
}

export function sayWarnings(progress: Progress, warnings: readonly string[]): void {
  for (const warning of warnings) progress.say(`WARNING: ${warning}`);
}
