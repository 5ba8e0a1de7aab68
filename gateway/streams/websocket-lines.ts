// Sends a streamed body over a WebSocket, with one text message for each line, as kube-apiserver sends a watch.
import { TroupeError } from '../../schemas/errors.ts';
import { STREAM_LIMITS } from './limits.ts';
import { subprotocolsOf } from './transport.ts';
import type { Upgrade } from './upgrade.ts';
import { NORMAL_CLOSURE } from './websocket-channels.ts';

const NEWLINE = 10;

export interface BodyWriter {
  /** Returns false if the connection's buffer is full. */
  write(chunk: string | Uint8Array): boolean;
  end(): void;
}

/**
 * As in Kubernetes, the response repeats the client's subprotocol, which has no effect on the messages. Errors:
 * `BAD_REQUEST`, `UNAVAILABLE`.
 */
export async function openWebSocketLines(upgrade: Upgrade): Promise<BodyWriter> {
  const [protocol = '', ...others] = subprotocolsOf(upgrade.request);
  if (others.length > 0)
    throw new TroupeError('BAD_REQUEST', 'unable to upgrade: a watch accepts at most one subprotocol');
  const webSocket = await upgrade.toWebSocket(protocol, STREAM_LIMITS.watchMessageBytes);
  // Go's client takes each fragment for a message, so a line waits here until it is complete.
  let parts: Uint8Array[] = [];
  return {
    write(chunk) {
      let rest = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
      for (let end = rest.indexOf(NEWLINE) + 1; end > 0; end = rest.indexOf(NEWLINE) + 1) {
        const last = rest.subarray(0, end);
        webSocket.send(parts.length > 0 ? Buffer.concat([...parts, last]) : last, { binary: false });
        parts = [];
        rest = rest.subarray(end);
      }
      if (rest.length > 0) parts.push(rest);
      return !upgrade.socket.writableNeedDrain;
    },
    end: () => webSocket.close(NORMAL_CLOSURE),
  };
}
