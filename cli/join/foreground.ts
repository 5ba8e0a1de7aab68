// Joins the cluster from a foreground process, such as one that systemd or a lab machine starts at every boot. It uses
// the token on the first start and the saved credential afterwards. It retries until the cluster is reachable, because
// computers boot in any order.

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { JoinRole } from '../../actors/cluster/joining/token.ts';
import { loadContext } from '../../daemon/context.ts';
import { credsFile, hasJoined } from '../../daemon/join/saved-credential.ts';
import { lockDirectory } from '../../daemon/state/directory-lock.ts';
import { createStateDirectory, type StateDirectory, statePaths } from '../../daemon/state/state-directory.ts';
import { INHERITED_FLAGS } from '../../daemon/state/state-files.ts';
import type { Clock, Trace } from '../../messaging/ports.ts';
import { exponential, onCodes, type RetryPolicy, retry } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Io } from '../io.ts';
import type { SavedFlags } from '../up/remembered-flags.ts';
import { hasJoinToken, readJoinToken, type TokenFlags } from './token-source.ts';

const RETRY_DELAY = exponential(100, 2_000);

export interface ForegroundJoinOptions {
  readonly flags: TokenFlags;
  readonly role: JoinRole;
  readonly name: string;
  /** The value of `--cluster`. */
  readonly cluster?: string;
  readonly directory: string;
  readonly contextFile: string;
  readonly io: Io;
  readonly clock: Clock;
  readonly trace: Trace;
}

/**
 * The context file of a foreground process. A join writes the one in the process's own directory. Only a directory
 * without one uses `shared`, which may be an administrator's.
 */
export function contextFileOf(
  {
    flags,
    role,
    directory,
    io,
    clock,
  }: Pick<ForegroundJoinOptions, 'flags' | 'role' | 'directory' | 'io' | 'clock'>,
  shared: string,
): string {
  const paths = statePaths(directory);
  const willJoin = hasJoinToken(flags, io) && !hasJoined(paths, role, clock.now());
  return willJoin || existsSync(paths.context) ? paths.context : shared;
}

/** Does nothing without a token. Errors: those of joining, except that an unreachable cluster is retried. */
export async function joinIfNeeded(options: ForegroundJoinOptions): Promise<void> {
  const { flags, role, name, directory, contextFile, io, clock, trace } = options;
  if (!hasJoinToken(flags, io)) return;
  const paths = createStateDirectory(directory);
  if (hasJoined(paths, role, clock.now())) {
    trace.log('info', 'already joined: starting with the saved credential', { role, name });
    return;
  }
  await checkMayReplace(contextFile, paths);
  using _lock = await lockDirectory(directory);
  const token = await readJoinToken(flags, io, role, options.cluster);
  const { joinCluster } = await import('../../daemon/join/join.ts');
  const { signal } = io;
  const policy: RetryPolicy = {
    clock,
    delayMs: RETRY_DELAY,
    retryIf: onCodes('UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS', 'CONFLICT'),
    onRetry: (error) => trace.log('warn', 'has not joined yet', { message: (error as Error).message }),
  };
  const inherit = (inherited: SavedFlags) =>
    writeFileSync(join(paths.directory, INHERITED_FLAGS), `${JSON.stringify(inherited, null, 2)}\n`, {
      flush: true,
    });
  await retry(policy, signal, () =>
    joinCluster({ token, role, name, paths, contextFile, clock, signal, inherit }),
  );
  trace.log('info', 'has joined', { role, name, cluster: token.cluster });
}

/** The flags that a foreground host got from the cluster when it joined. */
export function inheritedFlags(directory: string): SavedFlags {
  const file = join(directory, INHERITED_FLAGS);
  return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as SavedFlags) : {};
}

/** A join may only replace the context of an earlier join in the same directory. Errors: `SETUP`. */
async function checkMayReplace(contextFile: string, paths: StateDirectory): Promise<void> {
  const context = await loadContext(contextFile);
  const isOwn = (role: JoinRole) => resolve(context?.creds ?? '') === resolve(credsFile(paths, role));
  if (!context || isOwn('node') || isOwn('host')) return;
  const fix = 'to join with a token, pass --directory with a new directory, and omit --context-file';
  throw new TroupeError(
    'SETUP',
    `${contextFile} has other credentials of cluster "${context.cluster}": ${fix}`,
  );
}
