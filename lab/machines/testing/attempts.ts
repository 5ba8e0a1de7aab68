// Calls a test's own functions, which may hang or throw anything.
import type { Clock } from '../../../messaging/ports.ts';
import { lastLines } from '../../engine/output-tail.ts';

const MAX_ERROR_LENGTH = 500;
/** A driver without a connection often fails at once. */
export const RETRY_MS = 100;

export interface CheckerContext {
  readonly clock: Clock;
  readonly elapsedMs: () => number;
  /** Aborted when the lab stops. */
  readonly signal: AbortSignal;
  /** Returns a function that removes the values of all Secrets so far, which the error of a driver can quote. */
  readonly redactor: () => (text: string) => string;
}

/** Resolves to true if the promise settles before the time is up and the signal is aborted. */
export function endsWithin(
  { clock, signal }: Pick<CheckerContext, 'clock' | 'signal'>,
  promise: Promise<unknown>,
  ms: number,
): Promise<boolean> {
  return new Promise((resolve) => {
    const finish = (hasEnded: boolean) => (): void => {
      timer.cancel();
      signal.removeEventListener('abort', giveUp);
      resolve(hasEnded);
    };
    const giveUp = finish(false);
    const timer = clock.after(ms, giveUp);
    signal.addEventListener('abort', giveUp);
    promise.then(finish(true), finish(true));
    if (signal.aborted) giveUp();
  });
}

/** `status 404` for a `Response` that is not `ok`, or a list that has one. */
export function refusalIn(value: unknown): string | undefined {
  const responses: Partial<Response>[] = [value].flat().map(Object);
  const refused = responses.find(({ ok, status }) => ok === false && typeof status === 'number');
  return refused && `status ${refused.status}`;
}

/** `fetch` names the reason only in the cause. */
export function errorText(error: unknown): string {
  const texts = new Set([error, Object(error).cause].flatMap((one) => messageOf(one) ?? []));
  return lastLines([...texts].join(': ') || 'an error without a message', MAX_ERROR_LENGTH);
}

function messageOf(error: unknown): string | undefined {
  const { message, code } = Object(error) as { message?: unknown; code?: unknown };
  return [message, code, error, refusalIn(error)].find(
    (one): one is string => typeof one === 'string' && one !== '',
  );
}
