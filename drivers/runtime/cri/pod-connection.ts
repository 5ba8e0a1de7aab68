// A connection to a pod's port. For port forwarding, the runtime dials the pod's loopback, and if that refuses, the
// node dials the pod's address. The loopback comes first because some servers trust only local clients. For the same
// reason, proxies and webhooks dial only the address.
//
// The runtime reports a refusal, but not a success. So the input is kept until the pod has answered, and is sent again
// after a refusal. No server has read it then, so none gets it twice.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Connection } from '../../../actors/node/ports/runtime.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';

/** More input waits for the pod's answer or a refusal, until the connection is `PAUSE_MS` old. */
const MAX_KEPT_BYTES = 2 ** 20;
const PAUSE_MS = 250;
/** What a kept chunk counts for at least. */
const MIN_CHUNK_BYTES = 256;
/** A refusal arrives on a separate stream, possibly just after the empty output has ended. */
const REFUSAL_MS = 1_000;
const CONNECT_MS = 3_000;
/** In Kubernetes' words. */
const DIAL_FAILURES: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connect: connection refused',
  ABORT_ERR: 'i/o timeout',
};

/** Continues with the connection of `dial` if `first` is refused. If `dial` fails too, the error is that of `first`. */
export function withFallback(first: Connection, dial: () => Promise<Connection>, clock: Clock): Connection {
  /** Aborted once it is known whether `first` was refused. */
  const known = new AbortController();
  const openedAt = clock.now();
  let kept: Uint8Array[] | undefined = [];
  let keptBytes = 0;
  let hasEnded = false;
  let replacement: Promise<Connection> | undefined;
  const stopKeeping = () => {
    kept = undefined;
    known.abort();
  };
  const replace = async (input: readonly Uint8Array[], endsInput: boolean) => {
    first.close();
    const second = await dial().catch(() => undefined);
    if (!second) return first;
    // Waiting for these writes would block a server that answers before it reads.
    for (const bytes of input) void second.write(bytes);
    if (endsInput) void second.end();
    return second;
  };
  const failed = first.failed
    .catch(async (error: Error) => {
      if (!kept || !/connection refused/i.test(error.message)) throw error;
      replacement = replace(kept, hasEnded);
      stopKeeping();
      return (await replacement).failed;
    })
    .finally(stopKeeping);
  failed.catch(() => {});
  async function* output() {
    for await (const bytes of first.output) {
      if (kept) stopKeeping();
      yield bytes;
    }
    await clock.sleep(REFUSAL_MS, known.signal);
    stopKeeping();
    const second = await replacement;
    if (second && second !== first) yield* second.output;
  }
  return {
    output: output(),
    failed,
    async write(bytes) {
      keptBytes += Math.max(bytes.length, MIN_CHUNK_BYTES);
      if (kept && keptBytes > MAX_KEPT_BYTES) {
        await clock.sleep(Math.min(PAUSE_MS, openedAt + PAUSE_MS - clock.now()), known.signal);
        stopKeeping();
      }
      kept?.push(Buffer.from(bytes));
      await (replacement ? await replacement : first).write(bytes);
    },
    async end() {
      hasEnded = true;
      await (replacement ? await replacement : first).end();
    },
    close() {
      stopKeeping();
      first.close();
      void replacement?.then((second) => second.close());
    },
  };
}

/** Errors: `INTERNAL`. */
export async function dialAddress(host: string | undefined, port: number): Promise<Connection> {
  // Node.js would dial the computer's own loopback.
  if (!host) throw new TroupeError('INTERNAL', 'the pod has no address');
  const socket = connect({ host, port, noDelay: true, allowHalfOpen: true }).on('error', () => {});
  await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_MS) }).catch(
    (cause: NodeJS.ErrnoException) => {
      socket.destroy();
      const reason = DIAL_FAILURES[cause.code ?? ''] ?? cause.message;
      throw new TroupeError('INTERNAL', `dial tcp ${host}:${port}: ${reason}`, { cause });
    },
  );
  return connectionOf(socket);
}

/** As with the runtime's connections, a reset only ends the output, and writes never reject. */
export function connectionOf(socket: Socket): Connection {
  async function* output(): AsyncGenerator<Uint8Array> {
    try {
      yield* socket;
    } catch {}
  }
  return {
    output: output(),
    failed: Promise.resolve(),
    write: (bytes) => new Promise((resolve) => socket.write(bytes, () => resolve())),
    end: () => new Promise((resolve) => socket.end(() => resolve())),
    close: () => void socket.destroy(),
  };
}
