// The Unix sockets in a state directory on which the supervisor and the host take requests. Only the directory's owner
// can connect. A connection has one request, and then the lines of its progress and its outcome, each as JSON.
import { addAbortListener, once } from 'node:events';
import { chmod, mkdtemp, rename, rm } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { linesOf } from '../../drivers/dns/real-framing.ts';
import { type ErrorCode, TroupeError } from '../../schemas/errors.ts';

type Progress = (line: string) => void;

interface Reply {
  readonly line?: string;
  readonly error?: { readonly code: ErrorCode; readonly message: string };
}

/** A request is carried out even if its sender disconnects. Errors: those of listening. */
export async function serveControl<Request>(
  path: string,
  handle: (request: Request, progress: Progress) => Promise<void>,
): Promise<AsyncDisposable> {
  const answer = async (socket: Socket) => {
    const send = (reply: Reply) => void socket.write(`${JSON.stringify(reply)}\n`);
    const { value } = await linesOf(socket.on('error', () => {}).unref()).next();
    try {
      if (value) await handle(JSON.parse(value), (line) => send({ line }));
      send({});
    } catch (error) {
      const code = error instanceof TroupeError ? error.code : 'SETUP';
      send({ error: { code, message: (error as Error).message } });
    }
    socket.destroySoon();
  };
  const server = createServer((socket) => void answer(socket)).unref();
  // The socket gets its mode in a private folder, so that no other user can connect before that.
  const folder = await mkdtemp(`${path}.`);
  try {
    const draft = join(folder, 's');
    await once(server.listen(draft), 'listening');
    await chmod(draft, 0o600);
    await rename(draft, path);
  } finally {
    await rm(folder, { recursive: true });
  }
  server.on('error', () => {});
  return {
    async [Symbol.asyncDispose]() {
      server.close();
      await rm(path, { force: true });
    },
  };
}

/**
 * Resolves to false if nothing listens. Errors: the handler's; `UNAVAILABLE` if the process exits or `signal` is
 * aborted before the outcome; `SETUP` for another user.
 */
export async function askControl(
  path: string,
  request: unknown,
  signal: AbortSignal,
  progress: Progress = () => {},
): Promise<boolean> {
  const socket = connect(path).on('error', () => {});
  // The option `signal` would leave a listener for each connection that fails.
  using _abort = addAbortListener(signal, () => socket.destroy(new Error('aborted')));
  const failure = await once(socket, 'connect').then(
    () => undefined,
    (error: NodeJS.ErrnoException) => error,
  );
  if (failure?.code === 'EACCES') throw new TroupeError('SETUP', `only the owner of ${path} can use it`);
  if (failure) return false;
  socket.write(`${JSON.stringify(request)}\n`);
  for await (const text of linesOf(socket)) {
    const { line, error } = JSON.parse(text) as Reply;
    if (error) throw new TroupeError(error.code, error.message);
    if (line === undefined) return true;
    progress(line);
  }
  throw new TroupeError('UNAVAILABLE', `${path} was closed before the reply`);
}
