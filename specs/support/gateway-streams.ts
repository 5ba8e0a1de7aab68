// An in-process cluster with a pod that runs commands, and gateway clients that use kubectl's streaming protocols.
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import type { Duplex } from 'node:stream';
import { type ClientOptions, WebSocket } from 'ws';
import type { SimulatedProgram } from '../../drivers/simulated/runtime-program.ts';
import { SpdyConnection } from '../../drivers/spdy/connection.ts';
import { type ClusterGateway, type SpecGateway, startSpecGateway } from './gateway.ts';
import { EXEC_PROGRAMS } from './simulated-programs.ts';

export const POD = '/api/v1/namespaces/default/pods/web';

export interface StreamGateway extends ClusterGateway {
  /** The long-running commands that have not been terminated yet. */
  readonly runningCommands: Set<string>;
  /** What each `save NAME` has read, once it has finished or been killed. It first waits for `mayRead`. */
  readonly saved: Map<string, { readonly bytes: number; readonly isKilled: boolean }>;
  readonly control: { mayRead?: Promise<void> };
  /** Number of bytes that `yes` has written. */
  writtenBytes(): number;
}

export async function startStreamGateway(): Promise<StreamGateway> {
  const runningCommands = new Set<string>();
  let writtenBytes = 0;
  const longRunning =
    (line: string): SimulatedProgram =>
    async ({ signal }) => {
      runningCommands.add(line);
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      runningCommands.delete(line);
      return 137;
    };
  const yes: SimulatedProgram = async ({ write, signal }) => {
    const chunk = Buffer.alloc(32 * 1024, 'y\n');
    for (; !signal.aborted; writtenBytes += chunk.length) await write(chunk);
    return 137;
  };
  const size: SimulatedProgram = async (streams) => {
    await streams.resized();
    const { columns, rows } = streams.size()!;
    await streams.write(`${rows} ${columns}`);
    return 0;
  };
  const saved: StreamGateway['saved'] = new Map();
  const control: StreamGateway['control'] = {};
  const save =
    (name: string): SimulatedProgram =>
    async ({ input, write, signal }) => {
      await control.mayRead;
      let bytes = 0;
      for await (const chunk of input) bytes += chunk.length;
      // More than the windows on the way hold.
      if (!signal.aborted) await write(Buffer.alloc(3_000_000));
      saved.set(name, { bytes, isKilled: signal.aborted });
      return 0;
    };
  const echoRequest: SimulatedProgram = async ({ input, write }) => {
    for await (const request of input) {
      await write(`HTTP/1.1 200 OK\r\nContent-Length: ${request.length}\r\n\r\n${Buffer.from(request)}`);
      break;
    }
    return 0;
  };
  const programs: Readonly<Record<string, SimulatedProgram>> = { ...EXEC_PROGRAMS, yes, size };
  const run = {
    log: ['one', 'two', 'three'],
    exec: (command: readonly string[]) => {
      if (command[0] === 'save') return { exitCode: 0, program: save(command[1]!) };
      const line = command.join(' ');
      return { exitCode: 0, program: programs[line] ?? longRunning(line) };
    },
    attached: EXEC_PROGRAMS.cat,
    ports: { 80: EXEC_PROGRAMS.cat, 8080: echoRequest },
  };
  const gateway = await startSpecGateway({ nodes: 1, images: { web: { run } } });
  const spec = { containers: [{ name: 'main', image: 'web' }] };
  await gateway.cluster.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec } as never);
  await gateway.cluster.pod('web').until(({ status }) => status?.phase === 'Running');
  return { ...gateway, runningCommands, saved, control, writtenBytes: () => writtenBytes };
}

export function openWebSocket(
  { url, authority, admin }: SpecGateway,
  path: string,
  protocols: string[] = [],
  options: ClientOptions = {},
): WebSocket {
  const trust = { ca: authority.certificate, cert: admin.certificate, key: admin.key };
  return new WebSocket(url.replace('https', 'wss') + path, protocols, { ...trust, ...options });
}

/** A command over a WebSocket: collects the output of each channel, and sends input. */
export class SocketCommand {
  readonly socket: WebSocket;
  readonly channels = ['', '', '', '', ''];
  /** Resolves to the WebSocket close code. */
  readonly closed: Promise<number>;

  constructor(gateway: SpecGateway, path: string, protocol = 'v5.channel.k8s.io') {
    this.socket = openWebSocket(gateway, `${POD}/${path}`, [protocol]);
    this.socket.on('message', (data: Buffer) => {
      this.channels[data[0]!] += data.subarray(1).toString();
    });
    this.closed = new Promise((resolve, reject) => {
      this.socket.on('close', resolve);
      this.socket.on('error', reject);
    });
    this.closed.catch(() => {});
  }

  async send(channel: number, text: string | Buffer): Promise<void> {
    if (this.socket.readyState === WebSocket.CONNECTING) {
      await new Promise((resolve) => this.socket.once('open', resolve));
    }
    this.socket.send(Buffer.concat([Buffer.of(channel), Buffer.from(text)]));
  }

  /** Resolves to the command's stdout, stderr and Status. */
  async ended(): Promise<[string, string, any]> {
    await this.closed;
    return [this.channels[1]!, this.channels[2]!, JSON.parse(this.channels[3]!)];
  }
}

export interface Upgraded {
  readonly answer: IncomingMessage;
  /** Undefined if the upgrade was refused. In that case `text` is the response body. */
  readonly socket: Duplex | undefined;
  readonly text: string;
}

/** Sends a raw upgrade request with these headers. */
export function upgrade(gateway: SpecGateway, path: string, headers: object, as = gateway.admin) {
  const { url, authority } = gateway;
  return new Promise<Upgraded>((resolve, reject) => {
    const outgoing = request(`${url}${POD}/${path}`, {
      method: 'Upgrade' in headers && headers.Upgrade === 'SPDY/3.1' ? 'POST' : 'GET',
      headers: { Connection: 'Upgrade', ...headers },
      ca: authority.certificate,
      cert: as.certificate,
      key: as.key,
      agent: false,
    });
    outgoing.on('error', reject);
    outgoing.on('upgrade', (answer, socket) => resolve({ answer, socket, text: '' }));
    outgoing.on('response', async (answer) => {
      let text = '';
      for await (const chunk of answer.setEncoding('utf8')) text += chunk;
      resolve({ answer, socket: undefined, text });
    });
    outgoing.end();
  });
}

export async function spdy(gateway: SpecGateway, path: string, protocol: string): Promise<SpdyConnection> {
  const headers = { Upgrade: 'SPDY/3.1', 'X-Stream-Protocol-Version': protocol };
  const { socket, text } = await upgrade(gateway, path, headers);
  if (!socket) throw new Error(text);
  return new SpdyConnection(socket, Buffer.alloc(0));
}

export async function textOf(source: AsyncIterable<Uint8Array>): Promise<string> {
  let whole = '';
  for await (const chunk of source) whole += Buffer.from(chunk).toString();
  return whole;
}
