// Recovers the details that hosts of earlier releases state only in the message of an error.
import { type ErrorDetails, TroupeError } from '../schemas/errors.ts';

/** The details of an error from a host of any release. Empty for any other value. */
export function detailsOf(error: unknown): ErrorDetails {
  return error instanceof TroupeError ? { ...detailsInText(error), ...error.details } : {};
}

// COMPAT(0.4.0): its hosts set none of these details.
function detailsInText({ code, message }: TroupeError): ErrorDetails {
  const [, webhook] =
    /^(?:Internal error occurred: )?(?:admission|failed calling) webhook "([^"]*)"/.exec(message) ?? [];
  if (webhook) return { webhook };
  return code === 'GONE'
    ? { isOutsideWindow: message.includes(': it is outside the retention window;') }
    : {};
}
