// Joins a command in a container to the client that asked for it, whatever carries them: what the client types goes in,
// what the command says comes back, and at the end a Status tells the exit code as kubectl reads it.
import type { ExecOptions, RemoteProcess } from '../../messaging/client/index.ts';
import { asTroupeError, statusOf } from '../../messaging/envelope.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { flagOf, podOf, type StreamAsked } from './asked.ts';
import { sizesIn } from './sizes.ts';

export type Output = 'stdout' | 'stderr';

/** The client of a command. */
export interface Caller {
  readonly stdin: AsyncIterable<Uint8Array>;
  /** Sizes of its terminal, as JSON. */
  readonly sizes: AsyncIterable<Uint8Array>;
  /** Resolves when more can be taken. What nobody takes any more is dropped. */
  write(output: Output, bytes: Uint8Array): Promise<void>;
  /** Tells how it ended and hangs up; resolves when the connection is over. */
  end(status: object): Promise<void>;
}

/** The streams of a command that the client wants, beside the one for its end. */
export interface Wanted {
  readonly stdin: boolean;
  readonly stdout: boolean;
  readonly stderr: boolean;
  readonly tty: boolean;
}

/** Errors: `BAD_REQUEST`. */
export function wantedOf(query: URLSearchParams): Wanted {
  const [stdin, stdout, stderr, tty] = ['stdin', 'stdout', 'stderr', 'tty'].map((name) =>
    flagOf(query, name),
  );
  if (!stdin && !stdout && !stderr) {
    throw new TroupeError('BAD_REQUEST', 'you must specify at least 1 of stdin, stdout, stderr');
  }
  return { stdin: stdin!, stdout: stdout!, stderr: stderr! && !tty, tty: tty! };
}

/** Starts the command, or attaches. `signal` ends it. */
export function startCommand(
  asked: StreamAsked,
  wanted: Wanted,
  signal: AbortSignal,
): Promise<RemoteProcess> {
  const { client, query, verb } = asked;
  const { stdin, tty } = wanted;
  // Without a name the cluster chooses, or says between which.
  const options: ExecOptions = { container: query.get('container') ?? '', stdin, tty, signal };
  return verb === 'exec'
    ? client.exec(podOf(asked), query.getAll('command'), options)
    : client.attach(podOf(asked), options);
}

/** Resolves when the command has ended and the client knows, or is gone. `signal` has ended it. */
export async function joinCommand(
  remote: RemoteProcess,
  caller: Caller,
  wanted: Wanted,
  signal: AbortSignal,
): Promise<void> {
  // Whoever still listens then was not the one who left.
  const stopped = new TroupeError('UNAVAILABLE', 'the stream was closed because the server is shutting down');
  // What fails in these ends the command's stream, which is told below.
  pumpInput(remote, caller, wanted).catch(() => {});
  pumpSizes(remote, caller).catch(() => {});
  const pumpOutput = async (output: Output) => {
    for await (const bytes of remote[output]) if (wanted[output]) await caller.write(output, bytes);
  };
  const status = await Promise.all([pumpOutput('stdout'), pumpOutput('stderr')])
    .then(() => remote.exit)
    .then(statusOfExit, (error: unknown) => statusOf(signal.aborted ? stopped : asTroupeError(error)));
  await caller.end(status);
}

async function pumpInput(remote: RemoteProcess, caller: Caller, wanted: Wanted): Promise<void> {
  for await (const bytes of caller.stdin) if (wanted.stdin) await remote.stdin.write(bytes);
  await remote.stdin.end();
}

async function pumpSizes(remote: RemoteProcess, caller: Caller): Promise<void> {
  for await (const size of sizesIn(caller.sizes)) await remote.resize(size);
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
