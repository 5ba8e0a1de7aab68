// Upgrades a container runtime's streaming URL to a SPDY connection. The URL is single-use and reachable only at the
// runtime's own address. It is a credential, so it never appears in an error.
import { request } from 'node:http';
import { SpdyConnection } from '../../../../messaging/spdy/connection.ts';

/** Short, because the runtime is local and responds from memory. */
const UPGRADE_WITHIN_MS = 10_000;
const LONGEST_ANSWER = 1_024;

/**
 * `protocol` is a subprotocol such as `v4.channel.k8s.io`. Rejects with an Error that includes the server's response.
 */
export function upgrade(url: string, protocol: string, signal?: AbortSignal): Promise<SpdyConnection> {
  return new Promise((resolve, reject) => {
    const asked = request(url, {
      method: 'POST',
      headers: {
        Connection: 'Upgrade',
        Upgrade: 'SPDY/3.1',
        'X-Stream-Protocol-Version': protocol,
        'Content-Length': 0,
      },
      timeout: UPGRADE_WITHIN_MS,
      signal,
      agent: false,
    });
    const fail = (why: string) => reject(new Error(`the container runtime did not open the stream: ${why}`));
    asked.on('upgrade', (_answer, socket, head) => {
      asked.setTimeout(0);
      socket.setNoDelay?.(true);
      socket.setTimeout?.(0);
      resolve(new SpdyConnection(socket, head));
    });
    asked.on('response', (answer) => {
      let text = '';
      answer.setEncoding('utf8');
      answer.on('data', (piece: string) => {
        if (text.length < LONGEST_ANSWER) text += piece;
      });
      answer.on('error', (error) => fail(error.message));
      answer.on('end', () => fail(`${answer.statusCode} ${text.trim().slice(0, LONGEST_ANSWER)}`));
    });
    asked.on('timeout', () => asked.destroy(new Error(`no response within ${UPGRADE_WITHIN_MS} ms`)));
    asked.on('error', (error) => fail(error.message));
    asked.end();
  });
}
