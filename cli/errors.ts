// Formats errors as kubectl does. They are printed on stderr, with exit code 1.

import { LocalError } from '../client/local-error.ts';
import type { Context } from '../daemon/context.ts';
import { UsageError } from '../daemon/usage-error.ts';
import { isStoreFull } from '../messaging/buckets.ts';
import { parseServerUrl } from '../messaging/nats/settings.ts';
import { ERRORS, hasCode, TroupeError } from '../schemas/errors.ts';
import { printableLine } from './print/printable.ts';

export { UsageError };

/** Signals that the error was already printed, and only the exit code remains to be set. */
export class AlreadyReportedError extends Error {
  override readonly name = 'AlreadyReportedError';
}

/** Formats `Error from server (NotFound): pods "x" not found`. `prefix` names the failed operation, as in kubectl. */
export function serverErrorText(error: TroupeError, prefix?: string): string {
  if (error.code === 'UNSUPPORTED' || error instanceof LocalError)
    return `error: ${prefixed(prefix, error.message)}`;
  if (error.code === 'UNAVAILABLE' && error.details.cluster) return error.message;
  if (error.code === 'SETUP' || error.code === 'STREAM_BROKEN')
    return `error: ${prefixed(prefix, error.message)}`;
  if (error.code === 'INVALID' && !prefix) {
    const causes = error.details.causes ?? [];
    const { kind, name } = error.details;
    if (causes.length > 0 && kind) {
      const lines = causes.map(({ field, message }) => (field ? `${field}: ${message}` : message));
      return `The ${kind} "${printableLine(name ?? '')}" is invalid: ${causesText(lines)}`;
    }
  }
  return `Error from server (${ERRORS[error.code].reason}): ${prefixed(prefix, error.message)}`;
}

/** One cause follows on the same line, and several form a list. */
export function causesText(causes: readonly string[]): string {
  const lines = causes.map(printableLine);
  return lines.length === 1 ? lines[0]! : ['', ...lines.map((line) => `* ${line}`)].join('\n');
}

/**
 * For the error of a request, which can quote users' text. A `SETUP` error is local, and can list a log's lines. With
 * `hasOwnLines`, the host says that no line feed is a user's.
 */
export function withOneLine<Thrown>(error: Thrown): Thrown | TroupeError {
  if (!(error instanceof TroupeError) || error.code === 'SETUP' || error.details.hasOwnLines) return error;
  if (error instanceof LocalError) return new LocalError(printableLine(error.message), error.code);
  return new TroupeError(error.code, printableLine(error.message), { details: error.details, cause: error });
}

function prefixed(prefix: string | undefined, message: string): string {
  return prefix ? `${prefix}: ${message}` : message;
}

/** Formats any error that a command can throw. */
export function errorText(error: unknown): string {
  if (error instanceof UsageError) {
    const more = error.command ? `\nSee 'troupe ${error.command} --help' for usage.` : '';
    return `error: ${error.message}${more}`;
  }
  if (error instanceof TroupeError) return serverErrorText(error);
  return `error: ${error instanceof Error ? error.message : String(error)}`;
}

/** Explains an UNAVAILABLE error with the cluster's address and a hint. Returns undefined for other errors. */
export function unreachableText(
  cluster: string,
  server: string,
  error: unknown,
  context?: Context,
): string | undefined {
  if (!hasCode(error, 'UNAVAILABLE') || isStoreFull(error)) return undefined;
  const where = context?.kubeconfig?.where;
  const hint = where ? `can this machine reach it? The address is that of ${where}` : 'is it up? (troupe up)';
  return `The connection to the cluster "${cluster}" at ${withoutSecrets(server)} failed - ${hint}`;
}

/** Removes credentials from a list of server URLs, so that it can be printed. */
export function withoutSecrets(server: string): string {
  return server
    .split(',')
    .map((url) => parseServerUrl(url).address)
    .join(',');
}
