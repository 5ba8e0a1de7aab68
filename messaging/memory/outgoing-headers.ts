// Validates an outgoing message, and returns a copy of its headers as a NATS receiver would see them.
import { checkHeaders, checkSize } from '../checks.ts';
import type { Headers } from '../ports.ts';

const NO_HEADERS: Headers = Object.freeze({});

export function prepareHeaders(
  data: Uint8Array,
  headers: Headers | undefined,
  limitBytes: number,
  subject: string,
): Headers {
  if (headers) checkHeaders(headers);
  checkSize(data, headers, limitBytes, subject);
  if (!headers) return NO_HEADERS;
  const copy: Record<string, string> = {};
  for (const name in headers) copy[name] = headers[name]!.trim();
  return copy;
}
