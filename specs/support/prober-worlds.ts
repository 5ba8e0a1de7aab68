// The two environments of the prober's conformance spec: real servers on loopback, and simulated containers that behave
// like them. Both serve the same paths and gRPC services.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import { type AddressInfo, createServer as createTcp, type Socket, type Server as TcpServer } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import {
  type GrpcObject,
  Server as GrpcServer,
  loadPackageDefinition,
  ServerCredentials,
} from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import type { Prober } from '../../actors/node/ports/prober.ts';
import { realProber } from '../../drivers/probes/real.ts';
import { SimulatedRuntime } from '../../drivers/simulated/runtime.ts';
import type {
  SimulatedProbeRequest,
  SimulatedProbeResponse,
} from '../../drivers/simulated/runtime-images.ts';
import { seededRandom } from '../../messaging/memory/seeded-random.ts';
import { systemClock } from '../../messaging/system/clock.ts';

export interface ProberWorld {
  readonly prober: Prober;
  readonly host: string;
  readonly ports: {
    http: number;
    https: number;
    grpc: number;
    unresponsive: number;
    closesEarly: number;
    closed: number;
  };
  /** Number of open connections at the servers. Always 0 in the simulation. */
  connections(): number;
  remove(): Promise<void>;
}

const LONG = 'x'.repeat(100_000);

export async function simulatedWorld(): Promise<ProberWorld> {
  const ports = { http: 80, https: 443, grpc: 50_051, unresponsive: 81, closesEarly: 83, closed: 82 };
  const clock = systemClock();
  const runtime = new SimulatedRuntime({
    clock,
    random: seededRandom('prober'),
    podCIDR: '10.244.1.0/24',
    images: { web: { run: { serve: (probe) => serve(probe, ports) } } },
  });
  const config = {
    name: 'web',
    namespace: 'default',
    uid: 'u',
    attempt: 0,
    hostname: 'web',
    logDirectory: '/l',
  };
  const sandbox = await runtime.runPodSandbox(config);
  const image = await runtime.pullImage('web');
  const id = await runtime.createContainer(sandbox, { name: 'web', attempt: 0, image }, config);
  await runtime.startContainer(id);
  const host = (await runtime.podSandboxStatus(sandbox)).ip!;
  return { prober: runtime.prober, host, ports, connections: () => 0, remove: async () => runtime.close() };
}

function serve(
  probe: SimulatedProbeRequest,
  ports: ProberWorld['ports'],
): SimulatedProbeResponse | undefined {
  const { way, port, path: requestPath = '', headers = [] } = probe;
  if (port === ports.unresponsive) return { takesMs: way === 'tcp' ? 0 : 60_000 };
  if (way === 'grpc' && port === ports.grpc) return { serving: STATES[probe.service ?? ''] ?? 'UNKNOWN' };
  if (way === 'tcp' && port === ports.http) return {};
  const scheme = port === ports.https ? 'HTTPS' : 'HTTP';
  if (way !== 'http' || ![ports.http, ports.https].includes(port) || probe.scheme !== scheme)
    return undefined;
  const status = Number(/^\/status\/(\d+)/.exec(requestPath)?.[1] ?? 200);
  if (requestPath === '/moved') return { status: 302, location: '/status/204' };
  if (requestPath === '/round') return { status: 302, location: '/round' };
  if (requestPath === '/long') return { body: LONG };
  if (requestPath === '/slow') return { takesMs: 60_000 };
  const given = headers.find(({ name }) => name === 'X-Given')?.value;
  return { status, body: requestPath.startsWith('/echo') ? `${requestPath} ${given}` : '' };
}

const STATES: Record<string, string> = { '': 'SERVING', ill: 'NOT_SERVING' };

export async function realWorld(): Promise<ProberWorld> {
  const directory = mkdtempSync(path.join(tmpdir(), 'troupe-prober-'));
  const http = createServer(handleRequest);
  const https = createSecureServer(certificate(directory), handleRequest);
  const unresponsive = createTcp((socket) => socket.resume());
  const closesEarly = createTcp((socket) => socket.resume().end());
  const open = new Set<Socket>();
  const servers: TcpServer[] = [http, https, unresponsive, closesEarly];
  for (const server of servers) {
    server.on('connection', (socket: Socket) => {
      open.add(socket);
      socket.on('close', () => open.delete(socket));
      socket.on('error', () => {});
    });
  }
  const [first, second, third, fourth] = await Promise.all(servers.map(listening));
  const closed = createTcp();
  const free = await listening(closed);
  await new Promise((resolve) => closed.close(resolve));
  const grpc = await grpcServer();
  return {
    prober: realProber(systemClock()),
    host: '127.0.0.1',
    ports: {
      http: first!,
      https: second!,
      unresponsive: third!,
      closesEarly: fourth!,
      grpc: grpc.port,
      closed: free,
    },
    connections: () => open.size,
    async remove() {
      for (const socket of open) socket.destroy();
      await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
      grpc.server.forceShutdown();
      rmSync(directory, { recursive: true });
    },
  };
}

function handleRequest(request: IncomingMessage, response: ServerResponse): void {
  const url = request.url ?? '';
  const moved = { '/moved': '/status/204', '/round': '/round' }[url];
  if (url === '/slow') return;
  if (moved) response.writeHead(302, { location: moved }).end();
  else if (url === '/long') response.end(LONG);
  else if (url.startsWith('/echo')) response.end(`${url} ${request.headers['x-given']}`);
  else response.writeHead(Number(/^\/status\/(\d+)/.exec(url)?.[1] ?? 200)).end();
}

function certificate(directory: string): { key: Buffer; cert: Buffer } {
  const [key, cert] = [path.join(directory, 'key.pem'), path.join(directory, 'cert.pem')];
  const args = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-subj', '/CN=other.example', '-days', '1'];
  execFileSync('openssl', [...args, '-keyout', key, '-out', cert], { stdio: 'ignore' });
  return { key: readFileSync(key), cert: readFileSync(cert) };
}

function listening(server: Server | TcpServer): Promise<number> {
  return new Promise((resolve) =>
    server.listen(0, '127.0.0.1', () => resolve((server.address() as AddressInfo).port)),
  );
}

export async function grpcServer(address = '127.0.0.1'): Promise<{ server: GrpcServer; port: number }> {
  const file = path.join(process.cwd(), 'specs/support/health.proto');
  const { grpc } = loadPackageDefinition(loadSync(file, { enums: String, defaults: true })) as unknown as {
    grpc: { health: { v1: GrpcObject } };
  };
  const server = new GrpcServer();
  server.addService((grpc.health.v1.Health as any).service, {
    Check: ({ request }: any, callback: any) =>
      callback(null, { status: STATES[request.service] ?? 'UNKNOWN' }),
  });
  const port = await new Promise<number>((resolve, reject) =>
    server.bindAsync(`${address}:0`, ServerCredentials.createInsecure(), (error, bound) =>
      error ? reject(error) : resolve(bound),
    ),
  );
  return { server, port };
}
