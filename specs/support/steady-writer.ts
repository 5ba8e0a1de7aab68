// Writes to a bucket in turn by compare and set, as actors do: after an unsure write it reads. It knows what was
// acknowledged, and how long nothing was.
import type { Bucket } from '../../messaging/ports.ts';
import { hasCode } from '../../schemas/errors.ts';
import { clock, read, text } from '../conformance/worlds.ts';

/** Longer than servers take to choose a leader. */
const CHOSEN_MS = 30_000;
/** A leader that stood still was seen to answer from what it had for 0.4 s at most, on a busy machine. */
const DEPOSED_MS = 3_000;

export interface WriterOptions {
  /** Each writes by itself, one write after another. */
  readonly names: readonly string[];
  /** Keys of each; so many that no value leaves the history while a watch is away. */
  readonly keys: number;
  readonly pauseMs?: number;
  /** So that nothing hangs for ever. */
  readonly hangMs: number;
}

export interface Writer {
  /** What was written, by its revision. */
  readonly acknowledged: ReadonlyMap<number, string>;
  /** Writes of which it was not known whether they were stored. */
  readonly unsure: number;
  /** Resolves when so many more have been acknowledged. */
  more(count: number): Promise<void>;
  stop(): Promise<void>;
}

export function steadyWriter(bucket: Bucket, { names, keys, pauseMs = 0, hangMs }: WriterOptions): Writer {
  const acknowledged = new Map<number, string>();
  let unsure = 0;
  let isOn = true;
  const newest = async (key: string, known: number): Promise<number> => {
    while (isOn) {
      try {
        return (await bucket.get(key))?.revision ?? 0;
      } catch (error) {
        if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'SETUP')) throw error;
        await clock.sleep(20);
      }
    }
    return known;
  };
  const write = async (name: string): Promise<void> => {
    const known = new Map<string, number>();
    for (let value = 1; isOn; value += 1) {
      const key = `${name}.${value % keys}`;
      const expected = known.get(key) ?? 0;
      try {
        const revision = await bucket.update(key, text(`${key}=${value}`), expected);
        known.set(key, revision);
        acknowledged.set(revision, `${key}=${value}`);
        if (pauseMs > 0) await clock.sleep(pauseMs);
      } catch (error) {
        if (!hasCode(error, 'UNSURE', 'UNAVAILABLE', 'STALE_REVISION')) throw error;
        if (error.code === 'UNSURE') unsure += 1;
        known.set(key, await newest(key, expected));
      }
    }
  };
  const all = Promise.all(names.map(write));
  return {
    acknowledged,
    get unsure() {
      return unsure;
    },
    async more(count) {
      const wanted = acknowledged.size + count;
      for (const until = clock.monotonic() + hangMs; acknowledged.size < wanted; await clock.sleep(10)) {
        if (clock.monotonic() > until)
          throw new Error(`${acknowledged.size} of ${wanted} writes acknowledged`);
      }
    },
    async stop() {
      isOn = false;
      await all;
    },
  };
}

/**
 * Every write that was acknowledged is there, under its own revision. A leader may just be being chosen, and one that
 * has just come back answers from what it had until it hears of the other.
 */
export async function expectStored(bucket: Bucket, { acknowledged }: Writer): Promise<void> {
  const until = clock.monotonic() + CHOSEN_MS;
  for (const [revision, wrote] of acknowledged) {
    const look = () => repeated(() => bucket.getRevision(wrote.split('=')[0]!, revision), until);
    let entry = await look();
    for (const heard = clock.monotonic() + DEPOSED_MS; !entry && clock.monotonic() < heard; ) {
      await clock.sleep(50);
      entry = await look();
    }
    expect([revision, entry && read(entry.value)]).toEqual([revision, wrote]);
  }
}

/** What a watch has seen begins with revision 1, goes to `last` at least, and has neither a gap nor a double. */
export function expectGapless(seen: readonly string[], last: number): void {
  const revisions = seen.filter((one) => one.startsWith('put')).map((one) => Number(one.split('@')[1]));
  expect(revisions.length).toBeGreaterThanOrEqual(last);
  expect(revisions).toEqual(Array.from({ length: revisions.length }, (_, index) => index + 1));
}

/** Until the servers have found together; one that is only just back is missed as if there were too few. */
export async function repeated<T>(ask: () => Promise<T>, until: number): Promise<T> {
  for (;;) {
    try {
      return await ask();
    } catch (error) {
      const isBack = hasCode(error, 'SETUP') && error.message.includes('peer offline');
      const mayPass = isBack || hasCode(error, 'UNAVAILABLE', 'TIMEOUT');
      if (!mayPass || clock.monotonic() > until) throw error;
      await clock.sleep(200);
    }
  }
}
