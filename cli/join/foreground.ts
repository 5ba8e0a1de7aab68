// Joins the cluster from a foreground process, such as one that systemd or a lab machine starts at every boot. It uses
// the token on the first start and the saved credential afterwards. It retries until the cluster is reachable, because
// computers boot in any order.

import type { JoinRole } from '../../actors/cluster/joining/token.ts';
import { hasJoined, joinCluster } from '../../daemon/join/join.ts';
import { lockDirectory } from '../../daemon/state/directory-lock.ts';
import { createStateDirectory } from '../../daemon/state/state-directory.ts';
import type { Clock, Trace } from '../../messaging/ports.ts';
import { exponential, onCodes, type RetryPolicy, retry } from '../../messaging/retry.ts';
import type { Io } from '../io.ts';
import { hasJoinToken, readJoinToken, type TokenFlags } from './token-source.ts';

const RETRY_DELAY = exponential(100, 2_000);

export interface ForegroundJoinOptions {
  readonly flags: TokenFlags;
  readonly role: JoinRole;
  readonly name: string;
  readonly directory: string;
  readonly contextFile: string;
  readonly io: Io;
  readonly clock: Clock;
  readonly trace: Trace;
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
  using _lock = await lockDirectory(directory);
  const token = await readJoinToken(flags, io, role);
  const { signal } = io;
  const policy: RetryPolicy = {
    clock,
    delayMs: RETRY_DELAY,
    retryIf: onCodes('UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS', 'CONFLICT'),
    onRetry: (error) => trace.log('warn', 'has not joined yet', { message: (error as Error).message }),
  };
  await retry(policy, signal, () => joinCluster({ token, role, name, paths, contextFile, clock, signal }));
  trace.log('info', 'has joined', { role, name, cluster: token.cluster });
}
