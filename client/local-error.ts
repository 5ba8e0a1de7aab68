// The error for a problem that the client finds itself, such as one with a local file.
import { type ErrorCode, TroupeError } from '../schemas/errors.ts';

/** The `troupe` command does not print it as an error from the server. */
export class LocalError extends TroupeError {
  constructor(message: string, code: ErrorCode = 'BAD_REQUEST') {
    super(code, message);
  }
}
