// The attempts, delays and limits of retry policies, on a manual clock.
import { ManualClock } from '../../../messaging/memory/manual-clock.ts';
import {
  exponential,
  keepRunning,
  linear,
  onCodes,
  poll,
  type RetryPolicy,
  retry,
  retryUntilAborted,
  updateWithRetry,
} from '../../../messaging/retry.ts';
import { type ErrorCode, TroupeError } from '../../../schemas/errors.ts';

let clock: ManualClock;
let stop: AbortController;
/** When each attempt started. */
let times: number[];

beforeEach(() => {
  clock = new ManualClock();
  stop = new AbortController();
  times = [];
});

function failing(failures: number, code: ErrorCode = 'UNAVAILABLE') {
  return async (attempt: number) => {
    times.push(clock.monotonic());
    if (attempt < failures) throw new TroupeError(code, `attempt ${attempt}`);
    return 'done';
  };
}

const outcomeOf = (promise: Promise<unknown>) => clock.until(promise.catch((error: Error) => error.message));

describe.each([
  ['retry', retry],
  ['retryUntilAborted', retryUntilAborted],
])('%s', (_name, run) => {
  const start = (policy: RetryPolicy, work: ReturnType<typeof failing>) =>
    outcomeOf(run(policy, stop.signal, work));

  test.each([
    ['a constant', 10, [0, 10, 20, 30, 40]],
    ['a linear', linear(10), [0, 10, 30, 60, 100]],
    ['a capped exponential', exponential(10, 50), [0, 10, 30, 70, 120]],
  ])('waits for %s delay between attempts', async (_shape, delayMs, expected) => {
    expect(await start({ clock, delayMs }, failing(4))).toBe('done');
    expect(times).toEqual(expected);
  });

  test('starts the first attempt synchronously', () => {
    void run({ clock, delayMs: 10 }, stop.signal, failing(0));
    expect(times).toEqual([0]);
  });

  test('rejects with the last error after maxAttempts, without a further delay', async () => {
    expect(await start({ clock, delayMs: 10, maxAttempts: 3 }, failing(9))).toBe('attempt 2');
    expect([times, clock.monotonic()]).toEqual([[0, 10, 20], 20]);
  });

  test('stops after the first attempt that ends at or after withinMs', async () => {
    await clock.advance(100);
    expect(await start({ clock, delayMs: 10, withinMs: 20 }, failing(9))).toBe('attempt 2');
    expect(times).toEqual([100, 110, 120]);
  });

  test('rejects at once with an error that retryIf excludes', async () => {
    const policy = { clock, delayMs: 10, retryIf: onCodes('TIMEOUT') };
    expect(await start(policy, failing(1, 'FORBIDDEN'))).toBe('attempt 0');
    expect(await start(policy, failing(1, 'TIMEOUT'))).toBe('done');
  });

  test('reports each retry with the delay that follows, which is drawn once', async () => {
    const draws = [7, 3, 5];
    const reports: unknown[] = [];
    const onRetry: RetryPolicy['onRetry'] = (error, failed) =>
      reports.push([(error as Error).message, failed]);
    await start({ clock, delayMs: () => draws.shift()!, maxAttempts: 3, onRetry }, failing(9));
    expect(reports).toEqual([
      ['attempt 0', { attempt: 0, delayMs: 7 }],
      ['attempt 1', { attempt: 1, delayMs: 3 }],
    ]);
    expect(times).toEqual([0, 7, 10]);
  });

  test('retries a synchronous exception', async () => {
    const work = (attempt: number) => (attempt === 0 ? JSON.parse('{') : attempt);
    expect(await run({ maxAttempts: 2 }, stop.signal, work)).toBe(1);
  });
});

describe('an abort', () => {
  test.each([
    ['retry', retry, 'attempt 1'],
    ['retryUntilAborted', retryUntilAborted, undefined],
  ])('during a delay ends %s at once', async (_name, run, expected) => {
    clock.after(15, () => stop.abort());
    expect(await outcomeOf(run({ clock, delayMs: 10 }, stop.signal, failing(9)))).toBe(expected);
    expect([times, clock.monotonic(), clock.armed]).toEqual([[0, 10], 15, 0]);
  });

  test('before the call leaves one attempt to retry, and none to retryUntilAborted and poll', async () => {
    const policy = { clock, delayMs: 10 };
    stop.abort();
    expect(await retryUntilAborted(policy, stop.signal, failing(0))).toBeUndefined();
    expect(await poll(policy, stop.signal, failing(0))).toBe(false);
    expect(times).toEqual([]);
    expect(await outcomeOf(retry(policy, stop.signal, failing(9)))).toBe('attempt 0');
    expect(times).toEqual([0]);
  });

  test('does not hide an error that retryUntilAborted would not retry', async () => {
    const policy = { clock, delayMs: 10, retryIf: onCodes('TIMEOUT') };
    const outcome = outcomeOf(retryUntilAborted(policy, stop.signal, failing(1, 'FORBIDDEN')));
    stop.abort();
    expect(await outcome).toBe('attempt 0');
  });
});

describe('poll', () => {
  const trueAt = (first: number) => (attempt: number) => {
    times.push(clock.monotonic());
    return attempt >= first && 'found';
  };

  test.each([
    [false, [0, 10, 30]],
    [true, [10, 30, 70]],
  ])('resolves to the first truthy result, with waitsFirst %s', async (waitsFirst, expected) => {
    const policy = { clock, delayMs: exponential(10, 100), waitsFirst };
    expect(await outcomeOf(poll(policy, undefined, trueAt(2)))).toBe('found');
    expect(times).toEqual(expected);
  });

  test('checks once more at the time limit, and then resolves to false', async () => {
    expect(await outcomeOf(poll({ clock, delayMs: 10, withinMs: 15 }, undefined, trueAt(9)))).toBe(false);
    expect(times).toEqual([0, 10, 20]);
  });

  test('resolves to false when the signal is aborted', async () => {
    clock.after(15, () => stop.abort());
    expect(await outcomeOf(poll({ clock, delayMs: 10 }, stop.signal, trueAt(9)))).toBe(false);
    expect(times).toEqual([0, 10]);
  });

  test('rejects with an error of the check', async () => {
    expect(await outcomeOf(poll({ clock, delayMs: 10 }, undefined, failing(1)))).toBe('attempt 0');
  });
});

describe('updateWithRetry', () => {
  const policy = { maxAttempts: 3, conflicts: ['CONFLICT'] } as const;

  test('updates again at once after a conflict', async () => {
    expect(await updateWithRetry(policy, failing(2, 'CONFLICT'))).toBe('done');
    expect(times).toEqual([0, 0, 0]);
  });

  test('rejects with the last conflict, or with the first other error', async () => {
    await expect(updateWithRetry(policy, failing(3, 'CONFLICT'))).rejects.toThrow('attempt 2');
    await expect(updateWithRetry(policy, failing(3, 'TIMEOUT'))).rejects.toThrow('attempt 0');
  });
});

describe('keepRunning', () => {
  async function run(...attempts: string[]) {
    const errors: unknown[] = [];
    const policy = { clock, delayMs: exponential(10, 40), onError: (error: unknown) => errors.push(error) };
    await clock.until(
      keepRunning(policy, stop.signal, async (progressed) => {
        const steps = attempts[times.push(clock.monotonic()) - 1]!;
        if (steps.includes('progress')) progressed();
        if (steps.includes('abort')) stop.abort();
        if (steps.includes('fail')) throw steps;
        return steps === 'done' ? 'done' : undefined;
      }),
    );
    return errors;
  }

  test('restarts work that fails or ends, and progress resets the back-off', async () => {
    expect(await run('fail', 'end', 'end', 'end', 'progress, fail', 'end', 'done')).toEqual([
      'fail',
      'progress, fail',
    ]);
    expect(times).toEqual([0, 10, 30, 70, 110, 120, 140]);
  });

  test('an abort ends it without a delay or a reported error', async () => {
    expect(await run('end', 'abort, fail')).toEqual([]);
    expect([times, clock.monotonic()]).toEqual([[0, 10], 10]);
  });
});
