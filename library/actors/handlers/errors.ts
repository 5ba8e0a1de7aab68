// The exception of a handler, as a caller in the library gets it.
import { hasCode } from '../../../schemas/errors.ts';

/** Copies the exception's own fields from `details.fields` to the error, except names that it has, such as `code`. */
export function throwWithOwnFields(error: unknown): never {
  if (!hasCode(error, 'STEP_FAILED')) throw error;
  const own = Object.entries(error.details.fields ?? {}).filter(([field]) => !(field in error));
  throw Object.assign(error, Object.fromEntries(own));
}
