// Keeps a slow runtime from failing the agent's start.
import { exponential, type RetryPolicy, retry } from '../../../../messaging/retry.ts';
import { runtimeErrorKind } from '../../ports/runtime.ts';
import type { NodeScope } from '../scope.ts';

/** Repeats an idempotent call that misses its deadline, until the agent stops. */
export function retryTimeouts<T>(
  { clock, limits, signal, trace }: NodeScope,
  action: string,
  call: () => Promise<T>,
): Promise<T> {
  const policy: RetryPolicy = {
    clock,
    delayMs: exponential(limits.runtimeRetryInitialMs, limits.runtimeRetryMaxMs),
    retryIf: (error) => runtimeErrorKind(error) === 'timeout',
    onRetry: (error) => trace.log('warn', `failed to ${action} in time; retrying`, { error: String(error) }),
  };
  return retry(policy, signal, call);
}
