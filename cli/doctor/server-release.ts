// Gets the current release of nats-server from its makers. They publish an archive for each platform, and the digests
// of all archives in SHA256SUMS.
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { lstatSync } from 'node:fs';
import { chmod, mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { supports } from '../../messaging/nats/features.ts';
import {
  cachedServerPath,
  findServer,
  installedVersion,
  isFromDistribution,
  natsServerVersion,
  SYSTEM_SERVER_PATH,
} from '../../messaging/nats-server/binary.ts';
import { syncPath } from '../../messaging/nats-server/durable-file.ts';
import { RELEASES } from '../../messaging/nats-server/install-advice.ts';
import { toolPath } from '../../messaging/nats-server/named-pipe.ts';
import { orElse } from '../../schemas/errors.ts';
import type { Io } from '../io.ts';

/** A firewall that drops packets must not delay the fallback for long. */
const DIGESTS = { withinMs: 5_000, maxBytes: 2 ** 20 };
const ARCHIVE = { withinMs: 180_000, maxBytes: 2 ** 27 };
/** The makers' names, where Node.js has others. ARMv6 programs also run on ARMv7. */
const ARCHITECTURES: Readonly<Record<string, string>> = {
  x64: 'amd64',
  ia32: '386',
  arm: 'arm6',
  ppc64: 'ppc64le',
};

type Output = Pick<Io, 'env' | 'signal' | 'stderr'>;

/** Specs set the variable to a mock. */
export const releasesUrl = (env: Io['env']): string => env.TROUPE_NATS_RELEASES || RELEASES;

/**
 * Where to save the release. Undefined if this computer's nats-server is recent, or if the user has chosen or installed
 * it other than as a package.
 */
export async function releaseTarget(env: Io['env'], uid: number | undefined): Promise<string | undefined> {
  if (env.NATS_SERVER) return undefined;
  const version = await installedVersion(env);
  if (version !== undefined && supports(version, 'safeReplicas')) return undefined;
  const found = orElse(undefined, () => findServer(env));
  const cached = cachedServerPath(env);
  if (found !== undefined && found !== cached && !isFromDistribution(found)) return undefined;
  if (uid !== 0) return cached;
  return lstatSync(SYSTEM_SERVER_PATH, { throwIfNoEntry: false }) ? undefined : SYSTEM_SERVER_PATH;
}

/** Reports the outcome, and resolves to false after a failure, which leaves `target` as it was. */
export async function saveRelease(target: string, io: Output): Promise<boolean> {
  try {
    io.stderr.write(`saved nats-server ${await download(target, io)} as ${target}\n`);
    return true;
  } catch (error) {
    io.signal.throwIfAborted();
    const { message, cause } = error as Error;
    const reason = cause instanceof Error && cause.message ? cause.message : message;
    io.stderr.write(`cannot get the current release of nats-server: ${reason.trim()}\n`);
    return false;
  }
}

/** Resolves to the version. */
async function download(target: string, { env, signal }: Output): Promise<string> {
  const releases = releasesUrl(env);
  const digests = await get(`${releases}/latest/download/SHA256SUMS`, DIGESTS, signal);
  const { digest, name, tag } = archiveIn(digests.toString());
  const archive = await get(`${releases}/download/${tag}/${name}.tar.gz`, ARCHIVE, signal);
  if (createHash('sha256').update(archive).digest('hex') !== digest)
    throw new Error(`${name}.tar.gz does not have the digest that SHA256SUMS lists`);
  await mkdir(dirname(target), { recursive: true, mode: target === SYSTEM_SERVER_PATH ? 0o755 : 0o700 });
  const directory = await mkdtemp(join(dirname(target), '.download-'));
  await using _files = { [Symbol.asyncDispose]: () => rm(directory, { recursive: true, force: true }) };
  await writeFile(join(directory, 'archive'), archive);
  const member = `${name}/nats-server`;
  const tar = ['--no-same-owner', '-xzf', 'archive', member];
  await promisify(execFile)('tar', tar, { cwd: directory, env: { PATH: toolPath() }, signal });
  const program = join(directory, member);
  await chmod(program, 0o755);
  const version = await natsServerVersion(program);
  if (!supports(version, 'safeReplicas')) throw new Error(`the latest release is ${version}`);
  await syncPath(program);
  await rename(program, target);
  await syncPath(dirname(target));
  return version;
}

function archiveIn(digests: string): { digest: string; name: string; tag: string } {
  const platform = `${process.platform}-${ARCHITECTURES[process.arch] ?? process.arch}`;
  const line = new RegExp(
    `^([0-9a-f]{64}) [ *](nats-server-(v2\\.\\d+\\.\\d+)-${platform})\\.tar\\.gz$`,
    'm',
  );
  const [, digest, name, tag] = line.exec(digests) ?? [];
  if (!digest || !name || !tag) throw new Error(`SHA256SUMS lists no nats-server 2 for ${platform}`);
  return { digest, name, tag };
}

async function get(
  url: string,
  { withinMs, maxBytes }: typeof DIGESTS,
  signal: AbortSignal,
): Promise<Buffer> {
  const timeout = AbortSignal.timeout(withinMs);
  try {
    const response = await fetch(url, { signal: AbortSignal.any([signal, timeout]) });
    if (!response.ok) throw new Error(`${url} answered with ${response.status}`);
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    for await (const chunk of response.body ?? []) {
      bytes += chunk.length;
      if (bytes > maxBytes) throw new Error(`${url} has more than ${maxBytes} bytes`);
      chunks.push(chunk);
    }
    return Buffer.concat(chunks);
  } catch (error) {
    throw timeout.aborted ? new Error(`${url} did not arrive within ${withinMs / 1_000} s`) : error;
  }
}
