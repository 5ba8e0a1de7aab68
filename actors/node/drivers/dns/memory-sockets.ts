// In-memory adapter for the DNS sockets port. It does not limit the size of datagrams.
import type { Clock } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { Answering, Exchange, NameListener, NameSockets, Place } from '../../ports/dns-sockets.ts';

/** One instance is one network, shared by its servers and clients. */
export class MemoryNameSockets implements NameSockets {
  private readonly clock: Clock;
  private readonly listening = new Map<string, Answering>();
  private nextPort = 49_152;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  async listen({ address, port }: Place, answer: Answering): Promise<NameListener> {
    const place = { address, port: port || this.nextPort++ };
    const key = keyOf(place);
    if (this.listening.has(key)) {
      throw new TroupeError('SETUP', `cannot listen on ${key}: address already in use`);
    }
    this.listening.set(key, answer);
    const close = async () => {
      if (this.listening.get(key) === answer) this.listening.delete(key);
    };
    return { place, close };
  }

  async exchange({ server, bytes, way, timeoutMs, isAnswer }: Exchange): Promise<Uint8Array> {
    const key = keyOf(server);
    const answer = this.listening.get(key);
    if (!answer) throw new TroupeError('UNAVAILABLE', `the name server ${key} is unreachable: refused`);
    const over = new AbortController();
    const late = this.clock.sleep(timeoutMs, over.signal).then(() => undefined);
    try {
      const message = await Promise.race([answer(bytes.slice(), way), late]);
      if (message && isAnswer(message)) return message.slice();
      await late;
      throw new TroupeError('TIMEOUT', `the name server ${key} is not responding`);
    } finally {
      over.abort();
    }
  }
}

function keyOf({ address, port }: Place): string {
  return `${address}:${port}`;
}
