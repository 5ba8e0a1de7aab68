// A computer-wide lock for choosing a pod CIDR. Each node picks one from the existing routes, so two concurrent nodes
// would pick the same. The lock is an abstract socket, which is scoped to the network namespace and released when its
// process exits. Waiting and holding both time out, so a node whose cluster is unreachable cannot block the others.
import { createServer, type Server } from 'node:net';
import type { Clock, Trace } from '../../messaging/ports.ts';

export interface PodCidrLockOptions {
  readonly clock: Clock;
  readonly trace: Trace;
  /** The name of the lock. */
  readonly name?: string;
  /** After this time, the caller proceeds without the lock. */
  readonly waitMs?: number;
  /** After this time, the lock is released automatically. */
  readonly holdMs?: number;
}

export interface PodCidrLock {
  /** Releases the lock. Idempotent. */
  release(): void;
}

const POLL_MS = 50;

export async function acquirePodCidrLock(options: PodCidrLockOptions): Promise<PodCidrLock> {
  const { clock, trace, name = 'troupe-pod-ranges', waitMs = 25_000, holdMs = 20_000 } = options;
  const deadline = clock.monotonic() + waitMs;
  for (;;) {
    const { server, problem } = await tryListen(name);
    if (server) {
      const expiry = clock.after(holdMs, () => server.close());
      return {
        release() {
          expiry.cancel();
          server.close();
        },
      };
    }
    if (problem?.code !== 'EADDRINUSE' || clock.monotonic() >= deadline) {
      trace.log('warn', 'allocating the pod CIDR without the machine-wide lock', { why: problem?.message });
      return { release() {} };
    }
    await clock.sleep(POLL_MS);
  }
}

interface ListenResult {
  readonly server?: Server;
  readonly problem?: NodeJS.ErrnoException;
}

function tryListen(name: string): Promise<ListenResult> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.on('error', (problem) => resolve({ problem }));
    server.listen(`\0${name}`, () => resolve({ server: server.unref() }));
  });
}
