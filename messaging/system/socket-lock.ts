// A lock by name among the processes of one network namespace. It is an abstract socket, which the kernel releases when
// the process exits.
import { once } from 'node:events';
import { createServer } from 'node:net';

/** Idempotent. */
export type Unlock = () => void;

/**
 * Resolves to undefined if the name is locked. Where there are no such sockets, as outside Linux, the lock is always
 * granted. `onUnenforced` gets the error if that is because the socket could not be opened.
 */
export async function tryLock(
  name: string,
  onUnenforced?: (error: Error) => void,
): Promise<Unlock | undefined> {
  if (process.platform !== 'linux') return () => {};
  const server = createServer((socket) => socket.destroy()).unref();
  try {
    await once(server.listen({ path: `\0${name}`, exclusive: true }), 'listening');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') return undefined;
    onUnenforced?.(error as Error);
    return () => {};
  }
  // A connection that cannot be accepted fails only for its client.
  server.on('error', () => {});
  return () => void server.close();
}
