// The CLI's real adapters: the process's streams, files and signals, and the NATS connection. Commands reach the
// process only through these.

import { readdir, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { clientOf } from '../client/index.ts';
import type { Context } from '../daemon/context.ts';
import { readManifestFiles, sourceOf } from '../daemon/manifest-files.ts';
import type { Output } from '../daemon/reporting.ts';
import { connectNats } from '../messaging/nats/index.ts';
import { pickSettings } from '../messaging/nats/settings.ts';
import { NO_CREDENTIALS } from '../messaging/nats/wire.ts';
import type { Clock } from '../messaging/ports.ts';
import { sharedAbortController } from '../messaging/shared-abort.ts';
import { silentTrace, systemClock, systemRandom } from '../messaging/system/index.ts';
import { readFileUpTo } from '../messaging/system/read-file.ts';
import { isTraceparent } from '../messaging/telemetry/tracer.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import { MAX_MANIFEST_BYTES } from '../schemas/manifest.ts';
import { VERSION } from '../schemas/version.ts';
import { UsageError, withoutSecrets } from './errors.ts';
import type { Io, SourceText } from './io.ts';
import type { CliWorld, Connection, ConnectOptions } from './session.ts';
import { processInput } from './stdin.ts';

const CONNECT_TIMEOUT_MS = 5_000;
/** The maximum size of one object. */
const MAX_VALUE_BYTES = 1_048_576;
const READ_FAILURES: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or directory',
  TOO_LARGE: 'it has more than 1 MiB',
};

/** Builds the CLI's dependencies from this process. */
export function processWorld(): CliWorld {
  const stop = sharedAbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stop.abort());
  const clock = systemClock();
  return {
    io: processIo(stop),
    clock,
    version: VERSION,
    connect: (context, options) => connect(context, options, clock),
  };
}

function processIo(stop: AbortController): Io {
  return {
    stdout: wrapStream(process.stdout, stop),
    stderr: wrapStream(process.stderr, stop),
    stdin: processInput(),
    env: process.env,
    sources,
    files,
    signal: stop.signal,
    utcOffsetMinutes: (ms) => -new Date(ms).getTimezoneOffset(),
  };
}

/** A closed pipe, as with `| head`, stops the command without an error. */
function wrapStream(stream: NodeJS.WriteStream, stop: AbortController): Output {
  let broken = false;
  stream.on('error', () => {
    broken = true;
    stop.abort();
  });
  return {
    isTty: stream.isTTY === true,
    write(text) {
      if (!broken) stream.write(text);
    },
    drained: () =>
      new Promise((resolve) => {
        if (broken || !stream.writableNeedDrain) return resolve();
        const done = () => {
          stream.off('drain', done);
          stream.off('error', done);
          resolve();
        };
        stream.on('drain', done);
        stream.on('error', done);
      }),
  };
}

/** Reads a file, or the regular files of a directory. Their size is limited, because they become one object. */
export async function files(path: string): Promise<{ name: string; bytes: Uint8Array }[]> {
  const found: { name: string; bytes: Uint8Array }[] = [];
  let totalBytes = 0;
  try {
    for (const file of await regularFiles(path)) {
      const bytes = new Uint8Array(await readFileUpTo(file, MAX_VALUE_BYTES));
      totalBytes += bytes.length;
      if (totalBytes > MAX_VALUE_BYTES) throw new TroupeError('TOO_LARGE', 'the files are too large');
      found.push({ name: basename(file), bytes });
    }
  } catch (cause) {
    const { code = '', message } = cause as NodeJS.ErrnoException;
    throw new UsageError(`error reading ${path}: ${READ_FAILURES[code] ?? (code || message)}`);
  }
  return found;
}

async function regularFiles(path: string): Promise<string[]> {
  if (!(await stat(path)).isDirectory()) return [path];
  const entries = await readdir(path, { withFileTypes: true });
  return entries.flatMap((entry) => (entry.isFile() ? join(path, entry.name) : [])).sort();
}

/** Reads the manifest files that one `-f` names. */
export async function sources(path: string, recursive: boolean): Promise<SourceText[]> {
  if (path === '-') return [sourceOf('STDIN', await standardInput())];
  return readManifestFiles(path, recursive);
}

async function standardInput(): Promise<Uint8Array> {
  const parts: Buffer[] = [];
  let size = 0;
  for await (const part of process.stdin) {
    parts.push(part as Buffer);
    size += (part as Buffer).length;
    if (size > MAX_MANIFEST_BYTES)
      throw new TroupeError('TOO_LARGE', 'error parsing STDIN: the input is too large');
  }
  return Buffer.concat(parts);
}

/** Exported for its spec. */
export async function connect(context: Context, options: ConnectOptions, clock: Clock): Promise<Connection> {
  const random = systemRandom();
  const { cluster, server } = context;
  const { requestTimeoutMs } = options;
  const nats = await connectNats({
    servers: server.split(','),
    ...pickSettings(context),
    signedUser: context.signedUser,
    name: 'troupe-cli',
    clock,
    random,
    trace: silentTrace,
    connectTimeoutMs: Math.min(requestTimeoutMs ?? CONNECT_TIMEOUT_MS, CONNECT_TIMEOUT_MS),
  }).catch((error: unknown) => {
    if (!hasCode(error, 'UNAUTHORIZED') || error.details.isUnverifiedServer) throw error;
    const text = `the NATS server at ${withoutSecrets(server)} does not accept these credentials`;
    const { where, validUntil } = context.kubeconfig ?? {};
    const reason =
      where &&
      `${where} is revoked, has expired (it lasts until ${validUntil}), or was issued with other keys`;
    const cause = reason ?? (error.details.isAnonymous && NO_CREDENTIALS);
    const hint = cause ? `: ${cause}` : '';
    throw new TroupeError('UNAUTHORIZED', text + hint, { cause: error });
  });
  const { TRACEPARENT } = process.env;
  const traceparent = isTraceparent(TRACEPARENT) ? () => TRACEPARENT : undefined;
  const client = clientOf({ bus: nats.bus, clock, random, cluster, traceparent, ...options });
  const close = async () => {
    await client.close();
    await nats.close();
  };
  return { client, bus: nats.bus, store: nats.store, close };
}
