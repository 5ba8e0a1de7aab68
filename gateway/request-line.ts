// The method and URL of a request, parsed once for authorization, audit, routing and metrics.
import type { Attributes } from '../schemas/access/attributes.ts';
import { requestAttributes } from './attributes.ts';
import type { IncomingMessage } from './server.ts';
import { withoutWatchPath } from './watch-path.ts';

const lines = new WeakMap<IncomingMessage, RequestLine>();

export function lineOf(request: IncomingMessage): RequestLine {
  let line = lines.get(request);
  if (!line) {
    line = new RequestLine(request);
    lines.set(request, line);
  }
  return line;
}

class RequestLine {
  readonly method: string;
  /** A deprecated watch path is replaced by its equivalent. */
  readonly url: string;
  readonly path: string;
  readonly query: URLSearchParams;
  #attributes: Attributes | undefined;

  constructor({ method = 'GET', url: given = '/' }: IncomingMessage) {
    const url = method === 'GET' ? withoutWatchPath(given) : given;
    const at = url.indexOf('?');
    this.method = method;
    this.url = url;
    this.path = at < 0 ? url : url.slice(0, at);
    this.query = new URLSearchParams(at < 0 ? undefined : url.slice(at + 1));
  }

  /** Errors: `BAD_REQUEST` for an ambiguous path. */
  get attributes(): Attributes {
    this.#attributes ??= requestAttributes(this.method, this.path, this.query);
    return this.#attributes;
  }
}
