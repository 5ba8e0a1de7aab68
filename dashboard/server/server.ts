// The dashboard's HTTP server on the loopback interface: the prebuilt page, and the data behind a token.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { asTroupeError } from '../../messaging/envelope.ts';
import { packageFile } from '../../messaging/system/package-files.ts';
import { ERRORS, TroupeError } from '../../schemas/errors.ts';
import type { Route } from '../model/route.ts';
import { checkRequest, checkToken, SECURITY_HEADERS } from './guards.ts';
import { namespaceIn, QUERIES } from './queries.ts';
import type { Source } from './source.ts';

export interface Dashboard extends AsyncDisposable {
  /** The link to open. It contains the token, so anyone on this computer who has it can use the page as you. */
  readonly url: string;
  close(): Promise<void>;
}

interface ServeOptions {
  /** Default: a free port. */
  readonly port?: number;
  /** The view that the link opens. */
  readonly view?: Route['view'];
  /** Also called if the server does not start. */
  readonly onClose?: () => void;
}

const ADDRESS = '127.0.0.1';
const MAX_BODY_BYTES = 256 * 1024;
const MAX_STREAMS = 16;
const MAX_CONNECTIONS = 128;

const FILES = new Map([
  ['/', ['index.html', 'text/html; charset=utf-8']],
  ['/main.js', ['main.js', 'text/javascript; charset=utf-8']],
  ['/main.css', ['main.css', 'text/css; charset=utf-8']],
  ['/icon.svg', ['icon.svg', 'image/svg+xml']],
]);

/** Errors: `SETUP` if the port cannot be used. */
export async function serveDashboard(
  source: Source,
  { port = 0, view = 'map', onClose }: ServeOptions = {},
): Promise<Dashboard> {
  const site = new Site(source);
  const server = createServer((request, response) => {
    site.serve(request, response).catch((error: unknown) => sendError(response, asTroupeError(error)));
  });
  server.maxConnections = MAX_CONNECTIONS;
  await once(server.listen(port, ADDRESS), 'listening').catch((cause: NodeJS.ErrnoException) => {
    onClose?.();
    const reason = cause.code === 'EADDRINUSE' ? 'the port is in use' : cause.code;
    throw new TroupeError('SETUP', `cannot listen on ${ADDRESS}:${port}: ${reason}`, { cause });
  });
  let closed: Promise<void> | undefined;
  const close = (): Promise<void> => {
    closed ??= new Promise((resolve) => {
      onClose?.();
      server.close(() => resolve());
      server.closeAllConnections();
    });
    return closed;
  };
  // Browsers do not send the fragment, so the token appears in no request line.
  const url = `http://${ADDRESS}:${(server.address() as AddressInfo).port}/#/${view}?token=${site.token}`;
  return { url, close, [Symbol.asyncDispose]: close };
}

class Site {
  readonly token = randomBytes(24).toString('base64url');
  readonly #source: Source;
  #streams = 0;

  constructor(source: Source) {
    this.#source = source;
  }

  async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [, path = '', query] = /^([^?]*)\??(.*)$/s.exec(request.url ?? '')!;
    const name = path.startsWith('/api/') ? path.slice('/api/'.length) : '';
    const write = this.#source.writes?.get(name);
    checkRequest(request, write ? 'POST' : 'GET');
    const file = FILES.get(path);
    if (file) return send(response, 200, file[1]!, await readFile(packageFile(`dist/web/${file[0]}`)));
    checkToken(request, this.token);
    const params = new URLSearchParams(query);
    if (path === '/api/watch') return this.#stream(namespaceIn(params), response);
    if (write)
      return send(
        response,
        200,
        'application/json',
        JSON.stringify(await write(params, await bodyOf(request))),
      );
    const run = QUERIES.get(name);
    if (!run) throw new TroupeError('NOT_FOUND', 'no such page');
    send(response, 200, 'application/json', JSON.stringify(await run(this.#source, params)));
  }

  /** One JSON line for each update. For a slow reader, changes are merged instead of queued. */
  async #stream(namespace: string, response: ServerResponse): Promise<void> {
    if (this.#streams >= MAX_STREAMS)
      throw new TroupeError('TOO_MANY_REQUESTS', `the dashboard is open in ${MAX_STREAMS} pages already`);
    const left = new AbortController();
    response.on('close', () => left.abort());
    response.writeHead(200, { ...SECURITY_HEADERS, 'content-type': 'application/x-ndjson' });
    this.#streams += 1;
    try {
      for await (const update of this.#source.follow(namespace, left.signal)) {
        if (!response.write(`${JSON.stringify(update)}\n`))
          await once(response, 'drain', { signal: left.signal });
      }
    } finally {
      this.#streams -= 1;
      left.abort();
      response.end();
    }
  }
}

/** Errors: `TOO_LARGE`, `BAD_REQUEST`. */
async function bodyOf(request: IncomingMessage): Promise<unknown> {
  if (!(Number(request.headers['content-length']) <= MAX_BODY_BYTES))
    throw new TroupeError('TOO_LARGE', `a request needs a Content-Length of at most ${MAX_BODY_BYTES}`);
  return json(request).catch((cause: Error) => {
    throw new TroupeError('BAD_REQUEST', `the request is not valid JSON: ${cause.message}`);
  });
}

function send(response: ServerResponse, status: number, type: string, body: string | Buffer): void {
  response.writeHead(status, { ...SECURITY_HEADERS, 'content-type': type }).end(body);
}

function sendError(response: ServerResponse, { code, message, details }: TroupeError): void {
  if (response.headersSent) return;
  const problem = { code: details.kind === 'token' ? 'NO_TOKEN' : code, message };
  send(response, ERRORS[code].http, 'application/json', JSON.stringify(problem));
}
