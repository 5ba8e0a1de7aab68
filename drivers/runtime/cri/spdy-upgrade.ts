// Upgrades a container runtime's streaming URL to a SPDY connection. The URL is single-use and reachable only at the
// runtime's own address. It is a credential, so it never appears in an error.
import { request } from 'node:http';
import { SpdyConnection } from '../../spdy/connection.ts';

/** Short, because the runtime is local and responds from memory. */
const UPGRADE_TIMEOUT_MS = 10_000;
const MAX_ERROR_BODY_LENGTH = 1_024;

/**
 * `protocol` is a subprotocol such as `v4.channel.k8s.io`. Rejects with an Error that includes the server's response.
 */
export function upgradeToSpdy(url: string, protocol: string, signal?: AbortSignal): Promise<SpdyConnection> {
  return new Promise((resolve, reject) => {
    const upgradeRequest = request(url, {
      method: 'POST',
      headers: {
        Connection: 'Upgrade',
        Upgrade: 'SPDY/3.1',
        'X-Stream-Protocol-Version': protocol,
        'Content-Length': 0,
      },
      timeout: UPGRADE_TIMEOUT_MS,
      signal,
      agent: false,
    });
    const fail = (reason: string) =>
      reject(new Error(`the container runtime did not open the stream: ${reason}`));
    upgradeRequest.on('upgrade', (_response, socket, head) => {
      upgradeRequest.setTimeout(0);
      socket.setNoDelay?.(true);
      socket.setTimeout?.(0);
      resolve(new SpdyConnection(socket, head));
    });
    upgradeRequest.on('response', (response) => {
      let text = '';
      response.setEncoding('utf8');
      response.on('data', (chunk: string) => {
        if (text.length < MAX_ERROR_BODY_LENGTH) text += chunk;
      });
      response.on('error', (error) => fail(error.message));
      response.on('end', () => fail(`${response.statusCode} ${text.trim().slice(0, MAX_ERROR_BODY_LENGTH)}`));
    });
    upgradeRequest.on('timeout', () =>
      upgradeRequest.destroy(new Error(`no response within ${UPGRADE_TIMEOUT_MS} ms`)),
    );
    upgradeRequest.on('error', (error) => fail(error.message));
    upgradeRequest.end();
  });
}
