// Node.js limits the rate of HTTP/2 resets. The server has no cluster here, so that a busy computer exceeds that rate too.
import { once } from 'node:events';
import { constants } from 'node:http2';
import { text } from 'node:stream/consumers';
import { createSecureContext } from 'node:tls';
import { Http2Client } from '../../../bench/versus/http2-client.ts';
import { newAuthority, newServerCertificate } from '../../../daemon/nats-server/certificate.ts';
import { GATEWAY_LIMITS } from '../../../gateway/limits.ts';
import { listen, type ServerResponse } from '../../../gateway/server.ts';
import { silentTrace, systemClock } from '../../../messaging/system/index.ts';

const HOUR_MS = 3_600_000;

test('a watch outlasts 3,000 stopped watches of its client', async () => {
  const authority = await newAuthority('spec', Date.now(), HOUR_MS);
  const certificate = await newServerCertificate(authority, ['127.0.0.1'], Date.now(), HOUR_MS);
  const watches = new Set<ServerResponse>();
  let connections = 0;
  const server = await listen({
    address: '127.0.0.1',
    port: 0,
    tls: { ...certificate, clientAuthority: authority.certificate },
    clock: systemClock(),
    trace: silentTrace,
    limits: GATEWAY_LIMITS,
    onConnection(_socket, startTls) {
      connections += 1;
      startTls();
    },
    async onRequest(_request, response) {
      watches.add(response);
      response.flushHeaders();
      await once(response, 'close');
      watches.delete(response);
    },
  });
  const client = new Http2Client(
    `https://127.0.0.1:${server.port}`,
    createSecureContext({ ca: authority.certificate }),
  );
  const stopWatches = async () => {
    for (let count = 0; count < 60; count += 1) {
      const stream = await client.request('GET', '/');
      stream.resume().close(constants.NGHTTP2_CANCEL);
      await once(stream, 'close');
    }
  };
  try {
    const lasting = await client.request('GET', '/');
    await Promise.all(Array.from({ length: 50 }, stopWatches));
    [...watches][0]!.end('event');
    expect(await text(lasting)).toBe('event');
    expect(connections).toBeLessThanOrEqual(Number.parseInt(process.versions.node, 10) > 22 ? 1 : 5);
  } finally {
    client.close();
    await server.close();
  }
});
