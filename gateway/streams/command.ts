// Connects a command in a container to its client, over either transport. Forwards stdin, stdout and stderr, and
// finally sends a Status with the exit code in the format that kubectl expects.
//
// Before version 5 of the WebSocket protocol, a client can end its input only by closing the connection. So after a
// clean close, a command with input and no terminal gets the rest of it and may finish. Any other close kills it.
import type { ExecOptions, RemoteProcess } from '../../client/index.ts';
import { asTroupeError, statusOf } from '../../messaging/envelope.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { booleanParam } from '../query.ts';
import { STREAM_LIMITS } from './limits.ts';
import { parseTerminalSizes } from './sizes.ts';
import { type PodStreamRequest, podKeyOf } from './stream-request.ts';

export type Output = 'stdout' | 'stderr';

/** The client of a command. */
export interface CommandClient {
  readonly stdin: AsyncIterable<Uint8Array>;
  /** The client's terminal sizes, as JSON. */
  readonly sizes: AsyncIterable<Uint8Array>;
  /**
   * Resolves when the client has disconnected, to true if it did so cleanly. That is before `stdin` ends for this
   * reason, so that the command does not take a part of its input for the whole.
   */
  readonly closed: Promise<boolean>;
  /** Resolves when the client can accept more. Output is dropped after the client disconnects. */
  write(output: Output, bytes: Uint8Array): Promise<void>;
  /** Sends the final status and closes the connection. Resolves when it is closed. */
  end(status: object): Promise<void>;
}

/** The streams that the client requested, in addition to the status stream. */
export interface CommandStreams {
  readonly stdin: boolean;
  readonly stdout: boolean;
  readonly stderr: boolean;
  readonly tty: boolean;
}

/** Errors: `BAD_REQUEST`. */
export function requestedStreams(query: URLSearchParams): CommandStreams {
  const [stdin, stdout, stderr, tty] = ['stdin', 'stdout', 'stderr', 'tty'].map(
    (name) => booleanParam(query, name) ?? false,
  );
  if (!stdin && !stdout && !stderr) {
    throw new TroupeError('BAD_REQUEST', 'you must specify at least 1 of stdin, stdout, stderr');
  }
  return { stdin: stdin!, stdout: stdout!, stderr: stderr! && !tty, tty: tty! };
}

export function mayOutlastClient({ stdin, tty }: CommandStreams): boolean {
  return stdin && !tty;
}

/** Starts the command, or attaches to the container. Aborting `signal` ends the session. */
export function startCommand(
  request: PodStreamRequest,
  requested: CommandStreams,
  signal: AbortSignal,
): Promise<RemoteProcess> {
  const { client, query, verb } = request;
  const { stdin, tty } = requested;
  // Without a container name, the cluster picks the default or returns an error that lists the choices.
  const options: ExecOptions = { container: query.get('container') ?? '', stdin, tty, signal };
  return verb === 'exec'
    ? client.exec(podKeyOf(request), query.getAll('command'), options)
    : client.attach(podKeyOf(request), options);
}

/**
 * Resolves when the command has exited and the client has received the status or disconnected. `signal` is aborted
 * by a shutdown, which must also end the session of {@link startCommand}.
 */
export async function relayCommand(
  remote: RemoteProcess,
  caller: CommandClient,
  requested: CommandStreams,
  signal: AbortSignal,
  clock: Clock,
): Promise<void> {
  const exited = new AbortController();
  void caller.closed.then(async (isClean) => {
    if (isClean && mayOutlastClient(requested)) await clock.sleep(STREAM_LIMITS.finishMs, exited.signal);
    await remote.close();
  });
  const stopped = new TroupeError('UNAVAILABLE', 'the stream was closed because the server is shutting down');
  // A failure in these ends the command's stream, and is reported below.
  pumpInput(remote, caller, requested).catch(() => {});
  pumpSizes(remote, caller).catch(() => {});
  const pumpOutput = async (output: Output) => {
    for await (const bytes of remote[output]) if (requested[output]) await caller.write(output, bytes);
  };
  const status = await Promise.all([pumpOutput('stdout'), pumpOutput('stderr')])
    .then(() => remote.exit)
    .then(statusOfExit, (error: unknown) => statusOf(signal.aborted ? stopped : asTroupeError(error)));
  exited.abort();
  await caller.end(status);
}

async function pumpInput(
  remote: RemoteProcess,
  caller: CommandClient,
  requested: CommandStreams,
): Promise<void> {
  for await (const bytes of caller.stdin) if (requested.stdin) await remote.stdin.write(bytes);
  await remote.stdin.end();
}

async function pumpSizes(remote: RemoteProcess, caller: CommandClient): Promise<void> {
  for await (const size of parseTerminalSizes(caller.sizes)) await remote.resize(size);
}

function statusOfExit(code: number): object {
  const head = { apiVersion: 'v1', kind: 'Status', metadata: {} };
  if (code === 0) return { ...head, status: 'Success' };
  return {
    ...head,
    status: 'Failure',
    reason: 'NonZeroExitCode',
    message: `command terminated with non-zero exit code: exit status ${code}`,
    details: { causes: [{ reason: 'ExitCode', message: String(code) }] },
  };
}
