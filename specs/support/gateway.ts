// A gateway in front of an in-process cluster, and an HTTPS client that authenticates with a certificate. Like
// kubectl, it uses HTTP/2 except for upgrades, and the requests of a user share a connection.
import type { IncomingHttpHeaders } from 'node:http';
import { Agent, request as requestHttp1 } from 'node:https';
import type { Readable } from 'node:stream';
import { createSecureContext, type SecureContext } from 'node:tls';
import { Http2Client } from '../../bench/versus/http2-client.ts';
import type { Client } from '../../client/index.ts';
import {
  type CertificateWithKey,
  newAuthority,
  newClientCertificate,
  newServerCertificate,
} from '../../daemon/nats-server/certificate.ts';
import { startGateway } from '../../gateway/index.ts';
import type { GatewayLimits } from '../../gateway/limits.ts';
import { type Cluster, type ClusterOptions, startCluster } from '../../library/cluster.ts';
import type { TaskWorker } from '../../messaging/ports.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';

const HOUR_MS = 3_600_000;

export interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  /** The body parsed as JSON, or undefined if it is not JSON. */
  readonly value: any;
}

export interface OpenReply extends Readable {
  readonly statusCode?: number;
  readonly headers: IncomingHttpHeaders;
}

export interface GatewayRequestOptions {
  readonly body?: unknown;
  /** Default `application/json`. */
  readonly type?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** The client certificate. Defaults to an administrator's, and null sends none. */
  readonly as?: CertificateWithKey | null;
  /** Uses HTTP/1.1, on a connection of its own. */
  readonly http1?: boolean;
}

export interface SpecGateway {
  readonly url: string;
  readonly authority: CertificateWithKey;
  readonly admin: CertificateWithKey;
  request(method: string, path: string, requestOptions?: GatewayRequestOptions): Promise<Reply>;
  /** Returns the response as a stream. */
  open(method: string, path: string, requestOptions?: GatewayRequestOptions): Promise<OpenReply>;
  /** Revokes every client certificate. */
  revokeAll(): void;
  /** Stops only the gateway. */
  stop(): Promise<void>;
}

export interface ClusterGateway extends SpecGateway {
  readonly cluster: Cluster;
  close(): Promise<void>;
}

export async function startSpecGateway(
  options: ClusterOptions & { readonly limits?: Partial<GatewayLimits> } = {},
): Promise<ClusterGateway> {
  const cluster = await startCluster({ nodes: 0, ...options, limits: undefined });
  const gateway = await gatewayOf(cluster, options.limits);
  const close = async () => {
    await gateway.stop();
    await cluster.close();
  };
  return { ...gateway, cluster, close };
}

export async function gatewayOf(
  client: Client,
  limits?: Partial<GatewayLimits>,
  worker?: TaskWorker,
): Promise<SpecGateway> {
  const now = systemClock().now();
  const authority = await newAuthority('spec', now, HOUR_MS);
  const server = await newServerCertificate(authority, ['127.0.0.1'], now, HOUR_MS);
  const admin = await newClientCertificate(
    authority,
    { name: 'admin', groups: ['system:masters'] },
    now,
    HOUR_MS,
  );
  const tls = { ...server, proxyClient: admin, clientAuthority: authority.certificate };
  const gateway = await startGateway({
    client,
    address: '127.0.0.1',
    port: 0,
    tls,
    clock: client.clock,
    random: systemRandom(),
    trace: silentTrace,
    limits,
    worker,
  });
  const agent = new Agent({ keepAlive: false });
  const users = new Map<string | undefined, { secureContext: SecureContext; http2: Http2Client }>();
  const transportOf = (user: GatewayRequestOptions['as']) => {
    const cert = user?.certificate;
    if (!users.has(cert)) {
      const secureContext = createSecureContext({ ca: authority.certificate, cert, key: user?.key });
      users.set(cert, { secureContext, http2: new Http2Client(gateway.url, secureContext) });
    }
    return users.get(cert)!;
  };
  const open = (
    method: string,
    path: string,
    requestOptions: GatewayRequestOptions = {},
  ): Promise<OpenReply> => {
    const { body, type = 'application/json', as = admin, http1 } = requestOptions;
    const content = body === undefined || typeof body === 'string' ? body : JSON.stringify(body);
    const given = { ...(content === undefined ? {} : headersOf(content, type)), ...requestOptions.headers };
    const headers = Object.fromEntries(
      Object.entries(given).map(([name, value]) => [name.toLowerCase(), value]),
    );
    const { secureContext, http2 } = transportOf(as);
    if (!http1 && !headers.upgrade) return http2.request(method, path, headers, content);
    // The agent resumes a TLS session only for the same `cert`.
    const options = { method, headers, secureContext, agent, cert: as?.certificate };
    return new Promise((resolve, reject) =>
      requestHttp1(gateway.url + path, options, resolve)
        .on('error', reject)
        .end(content),
    );
  };
  return {
    url: gateway.url,
    authority,
    admin,
    open,
    async request(method, path, requestOptions) {
      const response = await open(method, path, requestOptions);
      let text = '';
      for await (const chunk of response.setEncoding('utf8')) text += chunk;
      const { statusCode: status = 0, headers } = response;
      const isJson = /^application\/json(?!;stream)/.test(headers['content-type'] ?? '') && text !== '';
      return { status, headers, text, value: isJson ? JSON.parse(text) : undefined };
    },
    revokeAll: () => gateway.renew({ ...tls, checkClient: () => ({ isRefused: true }) }),
    async stop() {
      await gateway.close();
      for (const { http2 } of users.values()) http2.close();
    },
  };
}

function headersOf(content: string, type: string): Record<string, string> {
  return { 'Content-Type': type, 'Content-Length': String(Buffer.byteLength(content)) };
}
