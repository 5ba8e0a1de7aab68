// The real PodRequests adapter. As with probes, each request opens its own connection and closes it after the response.
import { type IncomingMessage, request } from 'node:http';
import type { Clock } from '../../../../messaging/ports.ts';
import { late, tooLarge, unreachable } from '../../ports/pod-request-errors.ts';
import type { PodAnswer, PodRequest, PodRequests } from '../../ports/pod-requests.ts';
import { askNats } from './real-nats.ts';

export function realRequests(clock: Clock): PodRequests {
  return { request: (asked) => ask(clock, asked), ask: (asked) => askNats(clock, asked) };
}

function ask(clock: Clock, asked: PodRequest): Promise<PodAnswer> {
  const { host, port, method, path, headers, body, timeoutMs, mostBytes } = asked;
  return new Promise((resolve, reject) => {
    const sent = request({
      host,
      port,
      method,
      path,
      headers: { ...headers, 'content-length': String(body.length), connection: 'close' },
      agent: false,
    });
    const end = (settle: () => void) => {
      timer.cancel();
      sent.destroy();
      settle();
    };
    const timer = clock.after(timeoutMs, () => end(() => reject(late(asked))));
    const broken = (error: NodeJS.ErrnoException) => {
      end(() => reject(unreachable(asked, error.code ?? error.message)));
    };
    sent.on('error', broken);
    sent.on('response', (response) => {
      const pieces: Buffer[] = [];
      let size = 0;
      response.on('error', broken);
      response.on('data', (piece: Buffer) => {
        size += piece.length;
        if (size > mostBytes) end(() => reject(tooLarge(asked)));
        else pieces.push(piece);
      });
      response.on('end', () => end(() => resolve(answerOf(response, Buffer.concat(pieces)))));
    });
    sent.end(body);
  });
}

function answerOf({ statusCode = 0, headers }: IncomingMessage, body: Buffer): PodAnswer {
  const flat = Object.entries(headers).map(([name, value]) => [name, [value].flat().join(', ')]);
  return { status: statusCode, headers: Object.fromEntries(flat) as Record<string, string>, body };
}
