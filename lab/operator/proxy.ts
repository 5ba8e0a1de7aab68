// An HTTPS proxy between an operator and a cluster's gateway. It carries out the decisions of a FaultInjector, so the
// gateway knows nothing about faults.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { Agent, createServer, request as httpsRequest, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { createInterface } from 'node:readline';
import { type Duplex, pipeline, type Readable } from 'node:stream';
import { connect } from 'node:tls';
import { issueApiCertificates } from '../../daemon/gateway/certificates.ts';
import { kubeconfigText } from '../../daemon/gateway/kubeconfig.ts';
import { parseDocuments } from '../../schemas/manifest.ts';
import { UID } from '../programs/fields.ts';
import { impersonationHeaders } from './account.ts';
import { ANY_VERSION_LISTS, verbOf } from './faults.ts';
import { HeldEvents, type WatchEvent } from './held-events.ts';
import { type FaultInjector, targetOf } from './injector.ts';

const HOST = '127.0.0.1';
const MAX_DENIALS = 20;
const MAX_UIDS = 100_000;
const UID_LENGTH = 36;
/** Other answers with 403 come from admission, and an administrator gets them too. */
const RBAC_DENIAL = /User "[^"]*" (cannot .*)|(is attempting to grant RBAC permissions.*)/s;

const STATUSES: Readonly<Record<number, readonly [reason: string, message: string]>> = {
  409: [
    'Conflict',
    'the object has been modified; please apply your changes to the latest version and try again',
  ],
  410: ['Expired', 'too old resource version'],
  429: ['TooManyRequests', 'Too many requests, please try again later.'],
  500: ['InternalError', 'etcdserver: request timed out'],
  504: ['Timeout', 'Timeout: request did not complete within the allotted timeout'],
};

interface Upstream {
  readonly host: string;
  readonly port: number;
  readonly ca: Buffer;
  readonly cert: Buffer;
  readonly key: Buffer;
}

export class FaultProxy {
  /** For the operator. It is next to the cluster's kubeconfig, and is deleted with it. */
  kubeconfigPath = '';
  /** The number of requests so far. */
  requests = 0;
  /** Kills the operator. It is called before the operator can see the response to its write. */
  onRestart = (): void => {};
  /** What RBAC has denied the operator. */
  readonly denials = new Set<string>();
  /** The UIDs in the answers to its reads and watches. Only a run without a fault collects them. */
  readonly readUids = new Set<string>();
  readonly #injector: FaultInjector;
  readonly #identity: Record<string, string[]>;
  #held: HeldEvents | undefined;
  #holdsEveryWatch = false;
  #staleVersion: string | undefined;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #sockets = new Set<Duplex>();
  readonly #pending = new Set<ServerResponse>();
  readonly #watches = new Map<ServerResponse, string>();
  #upstream!: Upstream;
  #server: Server | undefined;

  /** With an `account`, the operator has only the permissions of that ServiceAccount. */
  constructor(injector: FaultInjector, account?: string) {
    this.#injector = injector;
    this.#identity = account ? impersonationHeaders(account) : {};
  }

  get isHoldingEvents(): boolean {
    return this.#held !== undefined;
  }

  /** Holds the events of all watches. After `releaseEvents`, the operator gets only the last one of each object. */
  skipEvents(): void {
    this.#held = new HeldEvents(true);
    this.#holdsEveryWatch = true;
  }

  /**
   * Acts like an API server whose cache is at `revision`, until `releaseEvents`. As in Kubernetes, only lists with
   * `resourceVersion=0` and the watches that continue them are served from that cache.
   */
  serveStale(revision: number): void {
    this.#staleVersion = String(revision);
  }

  releaseEvents(): void {
    this.#held?.release();
    this.#held = undefined;
    this.#holdsEveryWatch = false;
    this.#staleVersion = undefined;
  }

  /** Whether the operator is waiting for a response. Streams do not count once they have started. */
  get isBusy(): boolean {
    return this.#pending.size > 0;
  }

  /** The targets of the open watches. */
  get watched(): string[] {
    return [...this.#watches.values()];
  }

  async listen(clusterKubeconfig: string): Promise<void> {
    this.#upstream = await readUpstream(clusterKubeconfig);
    const certificates = await issueApiCertificates(
      randomBytes(32).toString('hex'),
      'faults',
      [],
      Date.now(),
    );
    const { certificate: cert, key } = certificates.server;
    // The proxy acts as the administrator, so it accepts only the certificate of its own kubeconfig.
    const tls = { cert, key, ca: certificates.authority, requestCert: true, rejectUnauthorized: true };
    const server = createServer({ ...tls, keepAliveTimeout: 0 }, (...exchange) => this.#handle(...exchange));
    this.#server = server;
    server.on('upgrade', (request, socket, head) => this.#tunnel(request, socket, head));
    server.on('connection', (socket) => {
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
    });
    await once(server.listen(0, HOST), 'listening');
    const url = `https://${HOST}:${(server.address() as AddressInfo).port}`;
    this.kubeconfigPath = `${clusterKubeconfig}-operator`;
    await writeFile(this.kubeconfigPath, kubeconfigText('faults', url, certificates), { mode: 0o600 });
  }

  [Symbol.dispose](): void {
    this.#server?.close();
    for (const socket of this.#sockets) socket.destroy();
    this.#agent.destroy();
  }

  #handle(request: IncomingMessage, response: ServerResponse): void {
    this.requests += 1;
    const { method = 'GET', url: path = '/' } = request;
    const url = new URL(`https://${HOST}${path.startsWith('/') ? path : '/'}`);
    const target = targetOf(method, url);
    const rejection = target && this.#injector.rejection(target, url.searchParams);
    if (rejection) {
      request.resume();
      if (rejection === 410)
        response.writeHead(200, { 'content-type': 'application/json' }).end(expiredLine());
      else sendStatus(response, rejection);
      return;
    }
    if (target && method !== 'GET') this.#injector.noteWrite();
    const version = url.searchParams.get('resourceVersion');
    const acceptsStale = target && verbOf(target) === 'list' && version === '0';
    const { 'accept-encoding': _, ...headers } = { ...request.headers, ...this.#identity };
    const forwarded = httpsRequest({
      ...this.#upstream,
      agent: this.#agent,
      method,
      path: (acceptsStale && this.#stalePath(url)) || path,
      headers,
    });
    this.#pending.add(response);
    response.once('close', () => {
      this.#pending.delete(response);
      this.#watches.delete(response);
      if (!forwarded.destroyed && (method === 'GET' || !request.complete)) forwarded.destroy();
    });
    forwarded.on('error', () => response.destroy());
    forwarded.on('response', (answer) => {
      if (method === 'GET') this.#noteUids(answer);
      this.#respond(target, version, answer, response);
    });
    request.pipe(forwarded);
  }

  /** The list to send instead of one that accepts any version, while the cache is stale. */
  #stalePath({ pathname, searchParams }: URL): string | undefined {
    this.#injector.count(ANY_VERSION_LISTS);
    if (this.#staleVersion === undefined) return undefined;
    this.#injector.hits += 1;
    this.#held ??= new HeldEvents(false);
    searchParams.set('resourceVersion', this.#staleVersion);
    searchParams.set('resourceVersionMatch', 'Exact');
    return `${pathname}?${searchParams}`;
  }

  /** Searches the bytes, so that it works for every encoding and for a WebSocket. */
  #noteUids(answer: Readable): void {
    if (this.#injector.fault) return;
    let text = '';
    answer.on('data', (chunk: Buffer) => {
      text = text.slice(-UID_LENGTH) + chunk.toString('latin1');
      for (const [uid] of text.matchAll(UID)) if (this.readUids.size < MAX_UIDS) this.readUids.add(uid);
    });
  }

  #noteDenial(answer: IncomingMessage): void {
    const chunks: Buffer[] = [];
    answer.on('data', (chunk) => chunks.push(chunk));
    answer.on('end', () => {
      const text = Buffer.concat(chunks).toString();
      const message =
        answer.headers['content-type']?.includes('json') && text ? JSON.parse(text).message : '';
      const [, verb, escalation] = RBAC_DENIAL.exec(String(message)) ?? [];
      const denial = (verb ?? escalation)?.replace(/\s+/g, ' ');
      if (denial && this.denials.size < MAX_DENIALS) this.denials.add(denial);
    });
  }

  #respond(
    target: string | undefined,
    version: string | null,
    answer: IncomingMessage,
    response: ServerResponse,
  ): void {
    this.#pending.delete(response);
    const { statusCode = 502, headers } = answer;
    const isCounted = target !== undefined && statusCode < 300;
    const isWatch = isCounted && verbOf(target) === 'watch';
    const hit = isCounted && !isWatch ? this.#injector.count(target) : undefined;
    if (hit) {
      answer.on('error', () => {}).resume();
      if (hit === 'restart') this.onRestart();
      const code = this.#injector.fault!.variant;
      if (code) sendStatus(response, code);
      else response.destroy();
      return;
    }
    response.writeHead(statusCode, headers).flushHeaders();
    if (statusCode === 403) this.#noteDenial(answer);
    if (isWatch) this.#relayEvents(target, version, answer, response).catch(() => response.destroy());
    // A write outlives its client, and newer versions of Node.js throw if a pipeline's destination is destroyed.
    else if (response.destroyed) answer.on('error', () => {}).resume();
    else pipeline(answer, response, () => {});
  }

  /** The gateway sends one JSON event on each line. */
  async #relayEvents(
    target: string,
    version: string | null,
    answer: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    if (!response.destroyed) this.#watches.set(response, target);
    const lines = createInterface({ input: answer });
    answer.on('error', () => response.destroy());
    lines.on('error', () => response.destroy());
    const send = (event: WatchEvent): void => {
      if (!response.writableEnded) response.write(`${JSON.stringify(event)}\n`);
    };
    for await (const line of lines) {
      const event = JSON.parse(line) as WatchEvent;
      const isChange = !['BOOKMARK', 'ERROR'].includes(event.type);
      const hit = isChange ? this.#injector.count(target, event.object.metadata?.uid) : undefined;
      if (hit === 'watch-break') return void response.destroy();
      if (hit === 'watch-expire') return void response.end(expiredLine());
      if (hit) this.#held = new HeldEvents(hit === 'watch-skip');
      const held = this.#held;
      const isBehind = hit || this.#holdsEveryWatch || version === this.#staleVersion;
      if (held && (isBehind || held.isHolding(send))) held.add(send, event);
      else await new Promise((resolve) => response.write(`${line}\n`, resolve));
    }
    response.end();
  }

  /** Passes exec, attach and port-forward through without faults. */
  #tunnel({ method, url, rawHeaders }: IncomingMessage, socket: Duplex, head: Buffer): void {
    this.requests += 1;
    const upstream = connect(this.#upstream);
    const headers = rawHeaders.map((text, index) => (index % 2 === 0 ? `${text}: ` : `${text}\r\n`));
    for (const [name, values] of Object.entries(this.#identity))
      headers.push(...values.map((value) => `${name}: ${value}\r\n`));
    upstream.write(`${method} ${url} HTTP/1.1\r\n${headers.join('')}\r\n`);
    upstream.write(head);
    this.#noteUids(upstream);
    pipeline(socket, upstream, socket, () => upstream.destroy());
  }
}

async function readUpstream(path: string): Promise<Upstream> {
  const { clusters, users } = parseDocuments(await readFile(path, 'utf8'), path)[0]!.value as {
    clusters: [{ cluster: Record<string, string> }];
    users: [{ user: Record<string, string> }];
  };
  const [{ cluster }] = clusters;
  const [{ user }] = users;
  return {
    host: HOST,
    port: Number(new URL(cluster.server!).port),
    ca: Buffer.from(cluster['certificate-authority-data']!, 'base64'),
    cert: Buffer.from(user['client-certificate-data']!, 'base64'),
    key: Buffer.from(user['client-key-data']!, 'base64'),
  };
}

function statusOf(code: number): object {
  const [reason, message] = STATUSES[code]!;
  return { kind: 'Status', apiVersion: 'v1', metadata: {}, status: 'Failure', message, reason, code };
}

function expiredLine(): string {
  return `${JSON.stringify({ type: 'ERROR', object: statusOf(410) })}\n`;
}

function sendStatus(response: ServerResponse, code: number): void {
  response.writeHead(code, {
    'content-type': 'application/json',
    ...(code === 429 && { 'retry-after': '1' }),
  });
  response.end(JSON.stringify(statusOf(code)));
}
