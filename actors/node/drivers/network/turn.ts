// A machine-wide lock for choosing a pod CIDR. Each node picks one from the existing routes, so two concurrent nodes
// would pick the same. The lock is an abstract socket, which is scoped to the network namespace and released when its
// process exits. Waiting and holding both time out, so a node whose cluster is unreachable cannot block the others.
import { createServer, type Server } from 'node:net';
import type { Clock, Trace } from '../../../../messaging/ports.ts';

export interface TurnOptions {
  readonly clock: Clock;
  readonly trace: Trace;
  /** The name of the lock. */
  readonly name?: string;
  /** After this time, the caller proceeds without the lock. */
  readonly waitMs?: number;
  /** After this time, the lock is released automatically. */
  readonly holdMs?: number;
}

export interface Turn {
  /** Releases the lock. Idempotent. */
  end(): void;
}

const LOOK_MS = 50;

export async function takeTurn(options: TurnOptions): Promise<Turn> {
  const { clock, trace, name = 'troupe-pod-ranges', waitMs = 25_000, holdMs = 20_000 } = options;
  const until = clock.monotonic() + waitMs;
  for (;;) {
    const { server, problem } = await listening(name);
    if (server) {
      const lapse = clock.after(holdMs, () => server.close());
      return {
        end() {
          lapse.cancel();
          server.close();
        },
      };
    }
    if (problem?.code !== 'EADDRINUSE' || clock.monotonic() >= until) {
      trace.log('warn', 'allocating the pod CIDR without the machine-wide lock', { why: problem?.message });
      return { end() {} };
    }
    await clock.sleep(LOOK_MS);
  }
}

interface Tried {
  readonly server?: Server;
  readonly problem?: NodeJS.ErrnoException;
}

function listening(name: string): Promise<Tried> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', (problem) => resolve({ problem }));
    server.listen(`\0${name}`, () => resolve({ server: server.unref() }));
  });
}
