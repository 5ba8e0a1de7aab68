// The CRI streams for exec, attach and port forwarding. Each uses its own SPDY connection to the runtime's streaming
// server, with the subprotocol `v4.channel.k8s.io` or `portforward.k8s.io`.

import type {
  Connection,
  ExecRequest,
  Process,
  RuntimeErrorDetails,
  TerminalSize,
} from '../../../actors/node/ports/runtime.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { SpdyConnection } from '../../spdy/connection.ts';
import type { SpdyStream } from '../../spdy/stream.ts';
import { sanitizeRuntimeMessage } from './cri-errors.ts';
import { upgradeToSpdy } from './spdy-upgrade.ts';

const MAX_STATUS_BYTES = 64 * 1024;

/** The server waits for exactly the streams that the request enabled. */
type RequestedStreams = Pick<ExecRequest, 'stdin' | 'stdout' | 'stderr' | 'tty'>;

export async function openProcess(call: string, url: string, requested: RequestedStreams): Promise<Process> {
  const connection = await connectSpdy(call, url, 'v4.channel.k8s.io');
  const open = (type: string) => connection.open({ streamtype: type });
  const status = open('error');
  const stdin = requested.stdin ? open('stdin') : undefined;
  const stdout = requested.stdout ? open('stdout') : undefined;
  const stderr = requested.stderr && !requested.tty ? open('stderr') : undefined;
  const resize = requested.tty ? open('resize') : undefined;
  const exited = waitForExit(call, connection, status);
  exited.catch(() => {});
  return {
    stdout: stdout ?? emptyStream(),
    stderr: stderr ?? emptyStream(),
    exited,
    write: async (bytes) => stdin?.write(bytes),
    endInput: async () => stdin?.end(),
    resize: ({ columns, rows }: TerminalSize) =>
      void resize?.write(Buffer.from(`${JSON.stringify({ Width: columns, Height: rows })}\n`)),
    close: () => connection.close(),
  };
}

export async function openConnection(url: string, port: number): Promise<Connection> {
  const call = 'PortForward';
  const connection = await connectSpdy(call, url, 'portforward.k8s.io');
  const pair = { port: String(port), requestid: '0' };
  const errors = connection.open({ ...pair, streamtype: 'error' });
  const data = connection.open({ ...pair, streamtype: 'data' });
  void errors.end();
  const failed = readText(errors).then((text) => {
    if (text !== '') throw streamError(call, text);
  });
  failed.catch(() => {});
  return {
    output: data,
    failed,
    write: (bytes) => data.write(bytes),
    end: () => data.end(),
    close: () => connection.close(),
  };
}

async function connectSpdy(call: string, url: string, protocol: string): Promise<SpdyConnection> {
  try {
    return await upgradeToSpdy(url, protocol);
  } catch (error) {
    throw streamError(call, error instanceof Error ? error.message : String(error));
  }
}

async function waitForExit(call: string, connection: SpdyConnection, status: SpdyStream): Promise<number> {
  const text = await readText(status);
  if (text === '') {
    const closeError = await connection.closed;
    throw streamError(
      call,
      closeError?.message ?? 'the connection to the container runtime ended without an exit code',
    );
  }
  return exitCodeOf(call, text);
}

interface StatusText {
  readonly status?: unknown;
  readonly message?: unknown;
  readonly reason?: unknown;
  readonly details?: { readonly causes?: readonly { reason?: unknown; message?: unknown }[] };
}

/** Parses the exit code from a status. Errors: `RUNTIME` with the runtime's message if the status has no exit code. */
export function exitCodeOf(call: string, text: string): number {
  let status: StatusText;
  try {
    status = JSON.parse(text) as StatusText;
  } catch {
    throw streamError(call, text);
  }
  if (status?.status === 'Success') return 0;
  const causes = Array.isArray(status?.details?.causes) ? status.details.causes : [];
  const code = Number(causes.find((cause) => cause?.reason === 'ExitCode')?.message);
  if (status?.reason === 'NonZeroExitCode' && Number.isInteger(code)) return code;
  throw streamError(call, typeof status?.message === 'string' ? status.message : text);
}

async function readText(stream: SpdyStream): Promise<string> {
  const chunks: Uint8Array[] = [];
  let sizeBytes = 0;
  for await (const chunk of stream) {
    sizeBytes += chunk.length;
    if (sizeBytes > MAX_STATUS_BYTES) break;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString('utf8');
}

function streamError(call: string, text: string): TroupeError {
  const details: RuntimeErrorDetails = { grpcCode: 2, kind: 'other', call };
  return new TroupeError('RUNTIME', sanitizeRuntimeMessage(text), { details: { ...details } });
}

async function* emptyStream(): AsyncGenerator<Uint8Array> {}
