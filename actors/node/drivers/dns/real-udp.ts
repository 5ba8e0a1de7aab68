// Takes questions by UDP. What comes while too many are being answered is dropped: who asks asks again.
import { createSocket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import type { Answering, Place } from '../../ports/dns-sockets.ts';
import type { DnsLimits } from './limits.ts';

export interface ListenOptions {
  readonly place: Place;
  readonly answer: Answering;
  readonly limits: DnsLimits;
  readonly onEnd: (why: string) => void;
}

/** Resolves to the way to end it; rejects when it cannot listen. */
export async function listenUdp({
  place,
  answer,
  limits,
  onEnd,
}: ListenOptions): Promise<() => Promise<void>> {
  const type = isIPv6(place.address) ? 'udp6' : 'udp4';
  const socket = createSocket({ type, lookup: asItIs });
  let isOpen = true;
  let underWay = 0;
  socket.on('message', (bytes, { address, port }) => {
    if (underWay >= limits.datagrams || port === 0) return;
    underWay += 1;
    void answer(bytes, 'udp').then((message) => {
      underWay -= 1;
      // A datagram that cannot be sent is one that is lost.
      if (message && isOpen) socket.send(message, port, address, () => {});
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

/** Only addresses come here. Node would look each up, which is a third of what an answer costs. */
function asItIs(
  address: string,
  family: unknown,
  done: (error: null, address: string, family: number) => void,
) {
  done(null, address, family as number);
}
