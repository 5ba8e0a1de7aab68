// The real DNS sockets: listens on UDP and TCP on the same port, and sends each upstream query from a new socket.
// `place` is the address and port of a listener, and `way` is the transport of a query.
import { createSocket } from 'node:dgram';
import { createConnection, isIPv6 } from 'node:net';
import type { DnsLimits } from '../../actors/node/ports/dns-limits.ts';
import type {
  DnsEndpoint,
  DnsExchange,
  DnsListener,
  DnsResponder,
  DnsSockets,
} from '../../actors/node/ports/dns-sockets.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { FrameDecoder, frameMessage } from './real-framing.ts';
import { listenTcp } from './real-tcp.ts';
import { listenUdp } from './real-udp.ts';

export class RealDnsSockets implements DnsSockets {
  private readonly clock: Clock;
  private readonly limits: DnsLimits;

  constructor(clock: Clock, limits: DnsLimits) {
    this.clock = clock;
    this.limits = limits;
  }

  async listen(
    place: DnsEndpoint,
    answer: DnsResponder,
    onEnd: (reason: string) => void,
  ): Promise<DnsListener> {
    const { limits } = this;
    let isOpen = true;
    const closers: (() => Promise<void>)[] = [];
    const close = async () => {
      isOpen = false;
      await Promise.all(closers.splice(0).map((end) => end()));
    };
    const onFailure = (reason: string) => {
      if (!isOpen) return;
      void close();
      onEnd(reason);
    };
    try {
      // Bind TCP first, so that UDP can use the same port when the kernel picks it.
      const tcp = await listenTcp({ endpoint: place, responder: answer, limits, onEnd: onFailure });
      closers.push(tcp.close);
      const at = { address: place.address, port: tcp.port };
      closers.push(await listenUdp({ endpoint: at, responder: answer, limits, onEnd: onFailure }));
      return { place: at, close };
    } catch (cause) {
      await close();
      const where = `${place.address}:${place.port}`;
      throw new TroupeError('SETUP', `cannot listen on ${where}: ${(cause as Error).message}`, { cause });
    }
  }

  exchange(request: DnsExchange): Promise<Uint8Array> {
    return request.way === 'tcp' ? this.exchangeOverTcp(request) : this.exchangeOverUdp(request);
  }

  private exchangeOverUdp({ server, bytes, timeoutMs, isAnswer }: DnsExchange): Promise<Uint8Array> {
    const socket = createSocket(isIPv6(server.address) ? 'udp6' : 'udp4');
    return this.withTimeout(server, timeoutMs, (resolve, reject) => {
      socket.on('error', reject);
      // A connected UDP socket receives datagrams only from this server.
      socket.on('connect', () => socket.send(bytes, (error) => error && reject(error)));
      socket.connect(server.port, server.address);
      socket.on('message', (message) => {
        if (isAnswer(message)) resolve(message);
      });
      return () => socket.close();
    });
  }

  private exchangeOverTcp({ server, bytes, timeoutMs, isAnswer }: DnsExchange): Promise<Uint8Array> {
    const socket = createConnection({ host: server.address, port: server.port });
    return this.withTimeout(server, timeoutMs, (resolve, reject) => {
      const decoder = new FrameDecoder();
      socket.on('error', reject);
      socket.on('close', () => reject(new Error('the connection was closed')));
      socket.on('connect', () => socket.write(frameMessage(bytes)));
      socket.on('data', (chunk) => {
        for (const message of decoder.push(chunk)) if (isAnswer(message)) resolve(message);
      });
      return () => socket.destroy();
    });
  }

  private async withTimeout(
    server: DnsEndpoint,
    timeoutMs: number,
    begin: (resolve: (message: Uint8Array) => void, reject: (error: Error) => void) => () => void,
  ): Promise<Uint8Array> {
    const name = `the name server ${server.address}:${server.port}`;
    let end = () => {};
    let timer = { cancel() {} };
    try {
      return await new Promise<Uint8Array>((resolve, reject) => {
        timer = this.clock.after(timeoutMs, () =>
          reject(new TroupeError('TIMEOUT', `${name} is not responding`)),
        );
        end = begin(resolve, (cause) =>
          reject(new TroupeError('UNAVAILABLE', `${name} is unreachable: ${cause.message}`, { cause })),
        );
      });
    } finally {
      timer.cancel();
      end();
    }
  }
}
