// The real Prober adapter. Each probe opens its own connection and closes it after the response. Nothing is pooled or
// retained, since hundreds of containers can be probed per second.
import { type ClientRequest, request as plain } from 'node:http';
import { request as secure } from 'node:https';
import { connect } from 'node:net';
import { dialFailure, HTTP_TIMEOUT, httpFailure, probeUrlOf } from '../../actors/node/ports/probe-errors.ts';
import {
  type HttpProbeRequest,
  type HttpProbeResponse,
  MAX_PROBE_BODY_BYTES,
  MAX_PROBE_REDIRECTS,
  type ProbeDestination,
  type ProbeFailure,
  type Prober,
} from '../../actors/node/ports/prober.ts';
import type { Clock } from '../../messaging/ports.ts';
import { checkGrpcHealth } from './real-grpc.ts';

/** Applications recognize probes by the kubelet's User-Agent. */
const USER_AGENT = 'kube-probe/1.34';

type Headers = Record<string, string | string[]>;

export function realProber(clock: Clock): Prober {
  return {
    http: (probe) => probeHttp(clock, probe),
    tcp: (target) => probeTcp(clock, target),
    grpc: (probe) => checkGrpcHealth(clock, probe),
  };
}

function probeTcp(clock: Clock, target: ProbeDestination): Promise<ProbeFailure | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ host: target.host, port: target.port });
    const finish = (result: ProbeFailure | undefined) => {
      timer.cancel();
      socket.destroy();
      resolve(result);
    };
    const timer = clock.after(target.timeoutMs, () =>
      finish({ failure: dialFailure(target, 'ETIMEDOUT', '') }),
    );
    socket.once('connect', () => finish(undefined));
    socket.on('error', ({ code, message }: NodeJS.ErrnoException) =>
      finish({ failure: dialFailure(target, code, message) }),
    );
  });
}

/** The timeout covers the whole probe, including redirects. */
async function probeHttp(clock: Clock, probe: HttpProbeRequest): Promise<HttpProbeResponse | ProbeFailure> {
  const deadline = clock.monotonic() + probe.timeoutMs;
  let current = probe;
  for (let hops = 0; ; hops += 1) {
    const result = await requestOnce(clock, {
      ...current,
      timeoutMs: Math.max(0, deadline - clock.monotonic()),
    });
    if ('failure' in result) return result;
    const next = result.location === undefined ? undefined : sameHostRedirect(current, result.location);
    if (!next) return { status: result.status, body: result.body };
    if (hops >= MAX_PROBE_REDIRECTS) return { failure: httpFailure(next, 'stopped after 10 redirects') };
    current = next;
  }
}

/** Returns the request that follows a redirect, or undefined if the redirect points to another host. */
function sameHostRedirect(probe: HttpProbeRequest, location: string): HttpProbeRequest | undefined {
  try {
    const before = new URL(probeUrlOf(probe));
    const url = new URL(location, before);
    const scheme = url.protocol === 'https:' ? 'HTTPS' : 'HTTP';
    if (url.hostname !== before.hostname || !/^https?:$/.test(url.protocol)) return undefined;
    const port = Number(url.port || (scheme === 'HTTPS' ? 443 : 80));
    return { ...probe, scheme, port, path: `${url.pathname}${url.search}` };
  } catch {
    return undefined;
  }
}

function requestOnce(
  clock: Clock,
  probe: HttpProbeRequest,
): Promise<(HttpProbeResponse & { location?: string }) | ProbeFailure> {
  return new Promise((resolve) => {
    let request: ClientRequest | undefined;
    const finish = (result: (HttpProbeResponse & { location?: string }) | ProbeFailure) => {
      timer.cancel();
      request?.destroy();
      resolve(result);
    };
    const fail = (reason: string) => finish({ failure: httpFailure(probe, reason) });
    const timer = clock.after(probe.timeoutMs, () => fail(HTTP_TIMEOUT));
    try {
      request = start(probe);
    } catch (error) {
      // The path or a header is invalid.
      return fail((error as Error).message);
    }
    request.on('error', ({ code, message, syscall }: NodeJS.ErrnoException) => {
      const isDial = syscall === 'connect' || code === 'ENOTFOUND' || code === 'EAI_AGAIN';
      fail(isDial ? dialFailure(probe, code, message) : code === 'ECONNRESET' ? 'EOF' : message);
    });
    request.on('response', (response) => {
      const { statusCode: status = 0, headers } = response;
      const isRedirect = [301, 302, 303, 307, 308].includes(status);
      const chunks: Buffer[] = [];
      let size = 0;
      const done = () => {
        const body = Buffer.concat(chunks).subarray(0, MAX_PROBE_BODY_BYTES).toString('utf8');
        finish({ status, body, ...(isRedirect && headers.location ? { location: headers.location } : {}) });
      };
      response.on('data', (chunk: Buffer) => {
        chunks.push(chunk);
        size += chunk.length;
        if (size >= MAX_PROBE_BODY_BYTES) done();
      });
      response.on('end', done);
      response.on('error', ({ message }) => fail(message));
    });
    request.end();
  });
}

function start(probe: HttpProbeRequest): ClientRequest {
  const { scheme, host, port, path } = probe;
  const headers = headersOf(probe);
  const shared = { host, port, path, headers, method: 'GET', agent: false as const };
  return scheme === 'HTTPS' ? secure({ ...shared, rejectUnauthorized: false }) : plain(shared);
}

/** An empty value removes a default header. */
function headersOf({ headers }: HttpProbeRequest): Headers {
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
