// Finds the nats-server binary on this computer and reads its version.

import { execFile, spawnSync } from 'node:child_process';
import { accessSync, constants, statSync } from 'node:fs';
import { delimiter, dirname, isAbsolute, join } from 'node:path';
import { TroupeError } from '../../schemas/errors.ts';
import { compareVersions } from '../nats/features.ts';
import { INSTALL_ADVICE } from './install-advice.ts';

/** Standard install locations that a user's PATH often omits. */
const STANDARD_DIRECTORIES = ['/usr/sbin', '/usr/local/sbin', '/usr/local/bin', '/opt/homebrew/bin'];
const PACKAGE_DIRECTORIES = ['/usr/sbin', '/usr/bin', '/sbin', '/bin'];
const VERSION = /v(\d+\.\d+\.\d+\S*)/;
const VERSION_TIMEOUT_MS = 60_000;

/** Where `troupe doctor --fix` puts the program for root. */
export const SYSTEM_SERVER_PATH = '/usr/local/bin/nats-server';

export const isFromDistribution = (program: string): boolean =>
  PACKAGE_DIRECTORIES.includes(dirname(program));

/** Where `troupe doctor --fix` puts the program for a user without root. Undefined without a home directory. */
export function cachedServerPath({ XDG_CACHE_HOME = '', HOME = '' }: NodeJS.ProcessEnv): string | undefined {
  const cache = [XDG_CACHE_HOME, join(HOME, '.cache')].find(isAbsolute);
  return cache && join(cache, 'troupe', 'nats-server');
}

/**
 * Returns `NATS_SERVER`, or the first `nats-server` on PATH, in `fallbacks` or in the user's cache. A download is
 * preferred to a distribution's older program. Errors: `SETUP`, with install instructions, if there is none.
 */
export function findServer(
  environment: NodeJS.ProcessEnv,
  fallbacks: readonly string[] = STANDARD_DIRECTORIES,
): string {
  const given = environment.NATS_SERVER;
  if (given) {
    if (isProgram(given)) return given;
    throw new TroupeError('SETUP', `NATS_SERVER is "${given}", which is not an executable`);
  }
  const found = [...(environment.PATH ?? '').split(delimiter), ...fallbacks]
    .filter((directory) => directory !== '')
    .map((directory) => join(directory, 'nats-server'))
    .find(isProgram);
  // sudo can keep HOME, and root must not run a program from another user's cache.
  const cached = [cachedServerPath(environment) ?? ''].filter(
    (path) => isProgram(path) && statSync(path).uid === process.getuid?.(),
  );
  if (found && isFromDistribution(found))
    return [...[SYSTEM_SERVER_PATH].filter(isProgram), ...cached].reduce(newerOf, found);
  const program = found ?? cached[0];
  if (program) return program;
  throw new TroupeError(
    'SETUP',
    `nats-server is not on this machine: ${INSTALL_ADVICE}. ` +
      'If it is not on PATH, set NATS_SERVER to its path. You can also pass the URL of a running server',
  );
}

/** Resolves to a version such as `2.9.10`. */
export function natsServerVersion(program: string): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile(program, ['--version'], { timeout: VERSION_TIMEOUT_MS }, (cause, output) => {
      const found = VERSION.exec(output)?.[1];
      if (found) resolve(found);
      else reject(new TroupeError('SETUP', `${program} did not report its version`, { cause }));
    });
  });
}

/** Undefined if this computer has no working nats-server. */
export async function installedVersion(environment: NodeJS.ProcessEnv): Promise<string | undefined> {
  try {
    return await natsServerVersion(findServer(environment));
  } catch {
    return undefined;
  }
}

function newerOf(first: string, second: string): string {
  return compareVersions(knownVersion(second), knownVersion(first)) > 0 ? second : first;
}

/** By path. It has at most the programs of the distribution's directories, and the downloads. */
const versions = new Map<string, { readonly changedAt: number; readonly version: string }>();

/** `0` for a program that does not run. */
function knownVersion(program: string): string {
  const changedAt = statSync(program).ctimeMs;
  const known = versions.get(program);
  if (known?.changedAt === changedAt) return known.version;
  const { stdout } = spawnSync(program, ['--version'], { timeout: VERSION_TIMEOUT_MS, encoding: 'utf8' });
  const version = VERSION.exec(stdout ?? '')?.[1];
  if (version) versions.set(program, { changedAt, version });
  return version ?? '0';
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
