// One node at a time chooses its range of pod addresses in a network: each looks at the routes that are there, and two
// that look in the same moment would take the same. The turn is an abstract socket, which is of the network namespace
// and ends with the process that has it. It is bounded both ways: nobody waits for ever for one whose cluster is away.
import { createServer, type Server } from 'node:net';
import type { Clock, Trace } from '../../../../messaging/ports.ts';

export interface TurnOptions {
  readonly clock: Clock;
  readonly trace: Trace;
  /** Of what is taken in turns. */
  readonly name?: string;
  /** After so long it goes on without its turn. */
  readonly waitMs?: number;
  /** After so long others need not wait for it any more. */
  readonly holdMs?: number;
}

export interface Turn {
  /** Safe to repeat. */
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
