// Checks that this process can listen on a loopback port, and that the state directory's path is short enough for Unix
// sockets.
import { createServer } from 'node:net';
import { type Check, missing, ok, warning } from '../../daemon/checks/check.ts';
import {
  MAX_CONTAINERD_DIRECTORY_BYTES,
  MAX_DIRECTORY_BYTES,
  statePaths,
} from '../../daemon/state/state-directory.ts';

export async function socketCheck(directory: string): Promise<Check> {
  const bytes = Buffer.byteLength(statePaths(directory).directory);
  const excess = bytes - MAX_CONTAINERD_DIRECTORY_BYTES;
  const fix = 'choose a shorter --directory';
  if (bytes > MAX_DIRECTORY_BYTES)
    return missing('sockets', `${directory} is too long by ${excess} bytes`, fix);
  const problem = await listenProblem();
  if (problem !== undefined) return missing('sockets', problem, 'free some ports on 127.0.0.1');
  if (excess > 0)
    return warning('sockets', `${directory} is too long for containerd by ${excess} bytes`, fix);
  return ok('sockets', 'a port on 127.0.0.1 is free, and paths are short enough');
}

function listenProblem(): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', (error) => resolve(error.message));
    server.listen(0, '127.0.0.1', () => server.close(() => resolve(undefined)));
  });
}
