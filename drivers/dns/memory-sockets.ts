// In-memory adapter for the DNS sockets port. It does not limit the size of datagrams. `place` is the address and port
// of a listener, and `way` is the transport, UDP or TCP.

import type {
  DnsEndpoint,
  DnsExchange,
  DnsListener,
  DnsResponder,
  DnsSockets,
} from '../../actors/node/ports/dns-sockets.ts';
import { asSimulated, copyBytes } from '../../messaging/bytes.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';

/** One instance is one network, shared by its servers and clients. */
export class MemoryDnsSockets implements DnsSockets {
  private readonly clock: Clock;
  private readonly listening = new Map<string, DnsResponder>();
  private nextPort = 49_152;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  async listen({ address, port }: DnsEndpoint, responder: DnsResponder): Promise<DnsListener> {
    const place = { address, port: port || this.nextPort++ };
    const key = keyOf(place);
    if (this.listening.has(key)) {
      throw new TroupeError('SETUP', `cannot listen on ${key}: address already in use`);
    }
    this.listening.set(key, responder);
    const close = async () => {
      if (this.listening.get(key) === responder) this.listening.delete(key);
    };
    return { place, close };
  }

  async exchange({ server, bytes, way, timeoutMs, isAnswer }: DnsExchange): Promise<Uint8Array> {
    const key = keyOf(server);
    const responder = this.listening.get(key);
    if (!responder) throw new TroupeError('UNAVAILABLE', `the name server ${key} is unreachable: refused`);
    const finished = new AbortController();
    const timeout = this.clock.sleep(timeoutMs, finished.signal).then(() => undefined);
    try {
      const message = await Promise.race([responder(asSimulated(copyBytes(bytes)), way), timeout]);
      if (message && isAnswer(message)) return asSimulated(copyBytes(message));
      await timeout;
      throw new TroupeError('TIMEOUT', `the name server ${key} is not responding`);
    } finally {
      finished.abort();
    }
  }
}

function keyOf({ address, port }: DnsEndpoint): string {
  return `${address}:${port}`;
}
