// The error for settings that cannot work together.

/** The command line itself is wrong; `usage` adds where to read on. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  readonly command: string | undefined;

  constructor(message: string, command?: string) {
    super(message);
    this.command = command;
  }
}
