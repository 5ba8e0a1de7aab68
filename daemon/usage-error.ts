// The error for an invalid command line or conflicting settings.

/** The command line is invalid. If `command` is set, the message points to that command's help. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  readonly command: string | undefined;

  constructor(message: string, command?: string) {
    super(message);
    this.command = command;
  }
}
