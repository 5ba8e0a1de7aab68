// Finds the nats-server binary on this computer and reads its version.

import { execFile } from 'node:child_process';
import { accessSync, constants, statSync } from 'node:fs';
import { delimiter, isAbsolute, join } from 'node:path';
import { TroupeError } from '../../schemas/errors.ts';
import { installAdvice } from './install-advice.ts';

/** Standard install locations that a user's PATH often omits. */
const STANDARD_DIRECTORIES = ['/usr/sbin', '/usr/local/sbin', '/usr/local/bin', '/opt/homebrew/bin'];
const VERSION_TIMEOUT_MS = 60_000;

/** Where `troupe doctor --fix` puts the program for a user without root. Undefined without a home directory. */
export function cachedServerPath({ XDG_CACHE_HOME = '', HOME = '' }: NodeJS.ProcessEnv): string | undefined {
  const cache = [XDG_CACHE_HOME, join(HOME, '.cache')].find(isAbsolute);
  return cache && join(cache, 'troupe', 'nats-server');
}

/**
 * Returns `NATS_SERVER`, or the first `nats-server` on PATH, in `fallbacks` or in the user's cache. Errors: `SETUP`,
 * with install instructions, if there is none.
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
  for (const directory of [...(environment.PATH ?? '').split(delimiter), ...fallbacks]) {
    const path = join(directory, 'nats-server');
    if (directory !== '' && isProgram(path)) return path;
  }
  const cached = cachedServerPath(environment);
  // sudo can keep HOME, and root must not run a program from another user's cache.
  if (cached && isProgram(cached) && statSync(cached).uid === process.getuid?.()) return cached;
  throw new TroupeError(
    'SETUP',
    `nats-server is not on this machine: ${installAdvice()}. ` +
      'If it is not on PATH, set NATS_SERVER to its path. You can also pass the URL of a running server',
  );
}

/** Resolves to a version such as `2.9.10`. */
export function natsServerVersion(program: string): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile(program, ['--version'], { timeout: VERSION_TIMEOUT_MS }, (cause, output) => {
      const found = /v(\d+\.\d+\.\d+\S*)/.exec(output)?.[1];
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

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
