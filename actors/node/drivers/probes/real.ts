// The real Prober adapter. Each probe opens its own connection and closes it after the response. Nothing is pooled or
// retained, since hundreds of containers can be probed per second.
import { type ClientRequest, request as plain } from 'node:http';
import { request as secure } from 'node:https';
import { connect } from 'node:net';
import type { Clock } from '../../../../messaging/ports.ts';
import { dialFailure, HTTP_TIMEOUT, httpFailure, urlOf } from '../../ports/probe-errors.ts';
import {
  type HttpAnswer,
  type HttpQuestion,
  LONGEST_BODY_BYTES,
  MOST_REDIRECTIONS,
  type NoAnswer,
  type Place,
  type Prober,
} from '../../ports/prober.ts';
import { askHealth } from './real-grpc.ts';

/** Applications recognize probes by the kubelet's User-Agent. */
const USER_AGENT = 'kube-probe/1.34';

type Headers = Record<string, string | string[]>;

export function realProber(clock: Clock): Prober {
  return {
    http: (question) => askHttp(clock, question),
    tcp: (place) => tryTcp(clock, place),
    grpc: (question) => askHealth(clock, question),
  };
}

function tryTcp(clock: Clock, place: Place): Promise<NoAnswer | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ host: place.host, port: place.port });
    const end = (answer: NoAnswer | undefined) => {
      timer.cancel();
      socket.destroy();
      resolve(answer);
    };
    const timer = clock.after(place.timeoutMs, () => end({ failure: dialFailure(place, 'ETIMEDOUT', '') }));
    socket.once('connect', () => end(undefined));
    socket.on('error', ({ code, message }: NodeJS.ErrnoException) =>
      end({ failure: dialFailure(place, code, message) }),
    );
  });
}

/** The timeout covers the whole probe, including redirects. */
async function askHttp(clock: Clock, question: HttpQuestion): Promise<HttpAnswer | NoAnswer> {
  const until = clock.monotonic() + question.timeoutMs;
  let now = question;
  for (let hops = 0; ; hops += 1) {
    const answer = await askOnce(clock, { ...now, timeoutMs: Math.max(0, until - clock.monotonic()) });
    if ('failure' in answer) return answer;
    const next = answer.location === undefined ? undefined : sameHost(now, answer.location);
    if (!next) return { status: answer.status, body: answer.body };
    if (hops >= MOST_REDIRECTIONS) return { failure: httpFailure(next, 'stopped after 10 redirects') };
    now = next;
  }
}

/** Returns the request that follows a redirect, or undefined if the redirect points to another host. */
function sameHost(question: HttpQuestion, location: string): HttpQuestion | undefined {
  try {
    const before = new URL(urlOf(question));
    const url = new URL(location, before);
    const scheme = url.protocol === 'https:' ? 'HTTPS' : 'HTTP';
    if (url.hostname !== before.hostname || !/^https?:$/.test(url.protocol)) return undefined;
    const port = Number(url.port || (scheme === 'HTTPS' ? 443 : 80));
    return { ...question, scheme, port, path: `${url.pathname}${url.search}` };
  } catch {
    return undefined;
  }
}

function askOnce(
  clock: Clock,
  question: HttpQuestion,
): Promise<(HttpAnswer & { location?: string }) | NoAnswer> {
  return new Promise((resolve) => {
    let request: ClientRequest | undefined;
    const end = (answer: (HttpAnswer & { location?: string }) | NoAnswer) => {
      timer.cancel();
      request?.destroy();
      resolve(answer);
    };
    const fail = (why: string) => end({ failure: httpFailure(question, why) });
    const timer = clock.after(question.timeoutMs, () => fail(HTTP_TIMEOUT));
    try {
      request = start(question);
    } catch (error) {
      // The path or a header is invalid.
      return fail((error as Error).message);
    }
    request.on('error', ({ code, message, syscall }: NodeJS.ErrnoException) => {
      const isDial = syscall === 'connect' || code === 'ENOTFOUND' || code === 'EAI_AGAIN';
      fail(isDial ? dialFailure(question, code, message) : code === 'ECONNRESET' ? 'EOF' : message);
    });
    request.on('response', (response) => {
      const { statusCode: status = 0, headers } = response;
      const isMoved = [301, 302, 303, 307, 308].includes(status);
      const pieces: Buffer[] = [];
      let size = 0;
      const done = () => {
        const body = Buffer.concat(pieces).subarray(0, LONGEST_BODY_BYTES).toString('utf8');
        end({ status, body, ...(isMoved && headers.location ? { location: headers.location } : {}) });
      };
      response.on('data', (piece: Buffer) => {
        pieces.push(piece);
        size += piece.length;
        if (size >= LONGEST_BODY_BYTES) done();
      });
      response.on('end', done);
      response.on('error', ({ message }) => fail(message));
    });
    request.end();
  });
}

function start(question: HttpQuestion): ClientRequest {
  const { scheme, host, port, path } = question;
  const headers = headersOf(question);
  const shared = { host, port, path, headers, method: 'GET', agent: false as const };
  return scheme === 'HTTPS' ? secure({ ...shared, rejectUnauthorized: false }) : plain(shared);
}

/** An empty value removes a default header. */
function headersOf({ headers }: HttpQuestion): Headers {
  const sent: Headers = { 'user-agent': USER_AGENT, accept: '*/*', connection: 'close' };
  const given: Record<string, string[]> = {};
  for (const { name, value } of headers) {
    const key = name.toLowerCase();
    given[key] = [...(given[key] ?? []), value];
  }
  for (const [key, values] of Object.entries(given)) {
    if (values.length === 1 && values[0] === '' && key in sent) delete sent[key];
    else sent[key] = values.length === 1 ? values[0]! : values;
  }
  return sent;
}
