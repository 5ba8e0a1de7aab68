// Finds out whether packets with pod addresses reach another node and come back. It connects from this node's bridge
// address to the DNS port of the other's, which firewalls must already open for pods.
import { connect } from 'node:net';
import { DNS_LIMITS } from '../../actors/node/ports/dns-limits.ts';
import { gatewayAddress } from '../../schemas/pod-gateway.ts';

/** Long enough for one retransmission. */
const TIMEOUT_MS = 2_500;

/** The other kernel answers even if its agent is frozen or down, so a refusal counts as an answer. */
export function probeRoute(ownCIDR: string, podCIDR: string): Promise<boolean> {
  const ends = { localAddress: gatewayAddress(ownCIDR), host: gatewayAddress(podCIDR) };
  return new Promise((resolve) => {
    const socket = connect({ ...ends, port: DNS_LIMITS.port, timeout: TIMEOUT_MS }).unref();
    const end = (hasAnswered: boolean) => {
      socket.destroy();
      resolve(hasAnswered);
    };
    socket.once('connect', () => end(true));
    socket.once('timeout', () => end(false));
    socket.on('error', ({ code }: NodeJS.ErrnoException) => end(code === 'ECONNREFUSED'));
  });
}
