// A computer-wide lock for choosing a pod CIDR. Each node picks one from the existing routes, so two concurrent nodes
// would pick the same. Waiting and holding both time out, so a node whose cluster is unreachable cannot block the
// others.
import type { Clock, Trace } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { tryLock } from '../../messaging/system/socket-lock.ts';

export interface PodCidrLockOptions {
  readonly clock: Clock;
  readonly trace: Trace;
  /** The name of the lock. */
  readonly name?: string;
  /** After this time, the caller proceeds without the lock. */
  readonly waitMs?: number;
  /** After this time, the lock is released automatically. */
  readonly holdMs?: number;
}

export interface PodCidrLock {
  /** Releases the lock. Idempotent. */
  release(): void;
}

const POLL_MS = 50;

export async function acquirePodCidrLock(options: PodCidrLockOptions): Promise<PodCidrLock> {
  const { clock, trace, name = 'troupe-pod-ranges', waitMs = 25_000, holdMs = 20_000 } = options;
  const warn = (why: string) =>
    trace.log('warn', 'allocating the pod CIDR without the machine-wide lock', { why });
  const unlock = await poll({ clock, delayMs: POLL_MS, withinMs: waitMs }, undefined, () =>
    tryLock(name, ({ message }) => warn(message)),
  );
  if (!unlock) {
    warn('another process holds it');
    return { release() {} };
  }
  const expiry = clock.after(holdMs, unlock);
  return {
    release() {
      expiry.cancel();
      unlock();
    },
  };
}
