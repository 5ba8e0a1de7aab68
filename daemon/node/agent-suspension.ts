// The local socket on which `troupe stop` suspends the agent while it terminates the pods. The agent stays suspended
// for as long as a connection is open, so the pods of a command that was killed start again. A request is the
// name of a group of pods, and the reply says that Services have dropped them.
import { once } from 'node:events';
import { chmod, rm } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { SHUTDOWN_GROUPS, type ShutdownGroup } from '../../actors/node/agent/pod/node-shutdown.ts';
import { realNodePaths } from '../../drivers/computer/real-paths.ts';
import type { Clock, Timer } from '../../messaging/ports.ts';
import type { StateDirectory } from '../state/state-directory.ts';

/** Longer than the agent waits for Services to drop its pods. */
const REPLY_MS = 10_000;
/** Node.js truncates a longer path. */
const MAX_PATH_BYTES = 107;

function socketPath({ node }: StateDirectory): string | undefined {
  const path = join(realNodePaths(node).files, 'stop.sock');
  return Buffer.byteLength(path) > MAX_PATH_BYTES ? undefined : path;
}

export interface SuspensionServer {
  readonly suspend: (group: ShutdownGroup) => Promise<void>;
  /** Called when the last connection closes. */
  readonly onAbandoned: () => void;
  readonly signal: AbortSignal;
}

/** Serves until `signal` is aborted. Errors: those of listening. */
export async function serveSuspension(
  paths: StateDirectory,
  { suspend, onAbandoned, signal }: SuspensionServer,
): Promise<void> {
  const path = socketPath(paths);
  if (!path) throw new Error('the path of the state directory is too long for a socket');
  const open = new Set<Socket>();
  const server = createServer((socket) => {
    open.add(socket.unref());
    socket.on('error', () => {});
    socket.on('close', () => {
      open.delete(socket);
      if (open.size === 0 && !signal.aborted) onAbandoned();
    });
    socket.on('data', (request) => {
      const group = SHUTDOWN_GROUPS.find((one) => one === String(request));
      if (!group) return void socket.destroy();
      suspend(group).then(
        () => socket.write('suspended'),
        () => socket.destroy(),
      );
    });
  });
  await rm(path, { force: true });
  await once(server.listen({ path, signal }), 'listening');
  // A connection that cannot be accepted fails only for its client.
  server.on('error', () => {});
  await chmod(path, 0o600);
}

export interface AgentSuspension {
  /** Resolves to false if no agent confirms. */
  suspend(group: ShutdownGroup): Promise<boolean>;
  release(): void;
}

export function openSuspension(paths: StateDirectory, clock: Clock): AgentSuspension {
  const path = socketPath(paths);
  const socket = path === undefined ? undefined : connect(path).on('error', () => {});
  return {
    async suspend(group) {
      if (!socket || socket.destroyed) return false;
      let timer: Timer | undefined;
      const isConfirmed = await new Promise<boolean>((resolve) => {
        timer = clock.after(REPLY_MS, () => resolve(false));
        socket.once('data', () => resolve(true)).once('close', () => resolve(false));
        socket.write(group);
      });
      timer?.cancel();
      return isConfirmed;
    },
    release: () => void socket?.destroy(),
  };
}
