// The error for an invalid command line or conflicting settings.

/** The command line is invalid. If `command` is set, the message points to that command's help. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  readonly command: string | undefined;
  /** The word that was not recognized, for which the command line suggests similar ones. */
  readonly unknown: { readonly flag?: string; readonly verb?: string };

  constructor(message: string, command?: string, unknown: UsageError['unknown'] = {}) {
    super(message);
    this.command = command;
    this.unknown = unknown;
  }
}
