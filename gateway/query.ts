// Parses query parameters by kube-apiserver's rules. Authorization, audit and handlers share these parsers, so a
// request is authorized as what it then does. Of a repeated parameter, the first value counts.
import type { Options } from '../messaging/verb-options.ts';
import { TroupeError } from '../schemas/errors.ts';

/** An empty value counts as absent. */
export function textParam(query: URLSearchParams, name: string): string | undefined {
  return query.get(name) || undefined;
}

/** `0`, and `false` in any case, are false. Every other value is true, also an empty one. */
export function booleanParam(query: URLSearchParams, name: string): boolean | undefined {
  const text = query.get(name);
  return text === null ? undefined : !/^(0|false)$/i.test(text);
}

/** A value beyond the safe integers becomes the nearest one. Errors: `BAD_REQUEST`. */
export function integerParam(query: URLSearchParams, name: string): number | undefined {
  const text = textParam(query, name);
  if (text === undefined) return undefined;
  if (!/^[-+]?\d+$/.test(text)) throw invalid(name, text, 'an integer');
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number(text), Number.MAX_SAFE_INTEGER));
}

/** Errors: `BAD_REQUEST`. */
export function resourceVersionOf(query: URLSearchParams): number | undefined {
  const text = textParam(query, 'resourceVersion');
  if (text === undefined) return undefined;
  if (!/^\d{1,16}$/.test(text)) throw invalid('resourceVersion', text, 'a whole number');
  return Number(text);
}

/** The parameter applies only to a GET of a collection. */
export function isWatch(query: URLSearchParams): boolean {
  return booleanParam(query, 'watch') ?? false;
}

export function selectorsOf(query: URLSearchParams): { labelSelector?: string; fieldSelector?: string } {
  return {
    labelSelector: textParam(query, 'labelSelector'),
    fieldSelector: textParam(query, 'fieldSelector'),
  };
}

/** Errors: `BAD_REQUEST`. */
export function listOptionsOf(query: URLSearchParams): Options {
  const limit = integerParam(query, 'limit');
  return {
    ...selectorsOf(query),
    // A negative limit means none, as 0 does.
    limit: limit && Math.max(limit, 0),
    continue: textParam(query, 'continue'),
    resourceVersion: resourceVersionOf(query),
    resourceVersionMatch: textParam(query, 'resourceVersionMatch'),
  };
}

/**
 * `timeout` is a Go duration, or seconds. It is only validated, because a client enforces its own timeout. Errors:
 * `BAD_REQUEST`.
 */
export function checkTimeout(query: URLSearchParams): void {
  const timeout = textParam(query, 'timeout');
  if (timeout && !/^[-+]?(\d+|((\d+(\.\d*)?|\.\d+)([nuµμm]?s|m|h))+)$/.test(timeout))
    throw new TroupeError('BAD_REQUEST', 'invalid timeout specified in the request URL');
}

function invalid(name: string, text: string, expected: string): TroupeError {
  return new TroupeError(
    'BAD_REQUEST',
    `${name}: Invalid value: ${JSON.stringify(text)}: must be ${expected}`,
  );
}
