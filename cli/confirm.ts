// Asks the user a yes or no question on the terminal, and has the rule for commands that need the user's consent.
import { TroupeError } from '../schemas/errors.ts';
import { UsageError } from './errors.ts';
import type { Io } from './io.ts';

export function isInteractive({ stdin, stdout, stderr }: Io): boolean {
  return stdin.isTty && Boolean(stdout.isTty && stderr.isTty);
}

/** A terminal delivers one line per read. End of input and Ctrl-C mean no. */
export async function confirm({ stdin, stderr, signal }: Io, question: string): Promise<boolean> {
  stderr.write(`${question} [y/N] `);
  for await (const line of stdin.read(signal)) return /^y(es)?$/i.test(Buffer.from(line).toString().trim());
  return false;
}

export interface ConsentRequest {
  /** The command whose help describes `--yes`. */
  readonly command: string;
  readonly yes: boolean | undefined;
  /** Lines that name what is destroyed or changed. They are printed first, also with `--yes`. */
  readonly details?: readonly string[];
  /** A clause, such as `this erases cluster "dev"`. */
  readonly effect: string;
  /** The error after a no. Default: `nothing was changed`. */
  readonly declined?: string;
}

/**
 * Returns only if the user has passed `--yes` or answers yes, so a command without a terminal needs the flag. Call it
 * before the first change. Resolves to true if it has asked.
 * Errors: a UsageError without a terminal; `SETUP` for a no.
 */
export async function requireConsent(io: Io, request: ConsentRequest): Promise<boolean> {
  const { command, yes, details = [], effect, declined = 'nothing was changed' } = request;
  for (const line of details) io.stderr.write(`${line}\n`);
  if (yes) return false;
  if (!isInteractive(io)) throw new UsageError(`${effect}: pass --yes`, command);
  if (await confirm(io, `Warning: ${effect}. Continue?`)) return true;
  throw new TroupeError('SETUP', declined);
}
