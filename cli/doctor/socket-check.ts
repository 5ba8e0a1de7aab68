// Checks that this process can listen on a loopback port, and that the state directory's path is short enough for Unix
// sockets.
import { createServer } from 'node:net';
import { type Check, missing, ok } from '../../daemon/checks/check.ts';
import { statePaths } from '../../daemon/state-directory.ts';

/** Includes the terminating NUL byte. */
const MAX_SOCKET_PATH_BYTES = 108;

export async function socketCheck(directory: string): Promise<Check> {
  const socket = `${statePaths(directory).node}/containerd/containerd.sock.ttrpc`;
  const excess = Buffer.byteLength(socket) + 1 - MAX_SOCKET_PATH_BYTES;
  if (excess > 0) {
    return missing('sockets', `${directory} is too long by ${excess} bytes`, 'choose a shorter --directory');
  }
  const problem = await listenProblem();
  if (problem !== undefined) return missing('sockets', problem, 'free some ports on 127.0.0.1');
  return ok('sockets', 'a port on 127.0.0.1 is free, and paths are short enough');
}

function listenProblem(): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error) => resolve(error.message));
    server.listen(0, '127.0.0.1', () => server.close(() => resolve(undefined)));
  });
}
