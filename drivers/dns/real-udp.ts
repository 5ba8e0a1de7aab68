// Serves DNS over UDP. Drops datagrams while too many queries are in flight; the client retries.
import { createSocket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import type { DnsLimits } from '../../actors/node/ports/dns-limits.ts';
import type { DnsEndpoint, DnsResponder } from '../../actors/node/ports/dns-sockets.ts';

export interface ListenOptions {
  readonly endpoint: DnsEndpoint;
  readonly responder: DnsResponder;
  readonly limits: DnsLimits;
  readonly onEnd: (why: string) => void;
}

/** Resolves to a function that closes the socket. Rejects if it cannot bind. */
export async function listenUdp({
  endpoint: place,
  responder: answer,
  limits,
  onEnd,
}: ListenOptions): Promise<() => Promise<void>> {
  const type = isIPv6(place.address) ? 'udp6' : 'udp4';
  const socket = createSocket({ type, lookup: skipLookup });
  let isOpen = true;
  let inFlight = 0;
  socket.on('message', (bytes, { address, port }) => {
    if (inFlight >= limits.datagrams || port === 0) return;
    inFlight += 1;
    void answer(bytes, 'udp').then((message) => {
      inFlight -= 1;
      // Without a callback, a send error is ignored, like a lost packet.
      if (message && isOpen) socket.send(message, port, address);
    });
  });
  await new Promise<void>((resolve, reject) => {
    socket.once('error', reject);
    socket.bind({ address: place.address, port: place.port, exclusive: true }, () => {
      socket.off('error', reject);
      resolve();
    });
  }).catch((error) => {
    socket.close();
    throw error;
  });
  socket.on('error', ({ message }) => onEnd(message));
  return () =>
    new Promise((resolve) => {
      isOpen = false;
      socket.close(() => resolve());
    });
}

/**
 * Skips name resolution, since all destinations are IP addresses. Node's default lookup takes a third of the time of a
 * response.
 */
function skipLookup(
  address: string,
  family: unknown,
  done: (error: null, address: string, family: number) => void,
) {
  done(null, address, family as number);
}
