// A local HTTP server that answers every request with one error text, in place of a page that cannot be served.
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { TroupeError } from '../../schemas/errors.ts';

const ADDRESS = '127.0.0.1';

interface NoticeServer extends AsyncDisposable {
  readonly url: string;
  close(): Promise<void>;
}

/** Errors: `SETUP` if the port cannot be used. */
export async function serveNotice(text: string, port = 0): Promise<NoticeServer> {
  const { createServer } = await import('node:http');
  const server = createServer((_request, response) => response.writeHead(500).end(text));
  await once(server.listen(port, ADDRESS), 'listening').catch((cause: NodeJS.ErrnoException) => {
    throw new TroupeError('SETUP', `cannot listen on ${ADDRESS}:${port}: ${cause.code}`, { cause });
  });
  const close = () => new Promise<void>((resolve) => server.close(() => resolve()).closeAllConnections());
  const url = `http://${ADDRESS}:${(server.address() as AddressInfo).port}/`;
  return { url, close, [Symbol.asyncDispose]: close };
}
