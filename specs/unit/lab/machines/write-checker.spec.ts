// The checker of `lab.writes`, against stores that lose, repeat and invent numbers, and drivers that fail or hang.
import { inspect } from 'node:util';
import fc from 'fast-check';
import { gapsOf } from '../../../../lab/machines/testing/test-gaps.ts';
import { resultOf } from '../../../../lab/machines/testing/test-report.ts';
import type { WritesOptions } from '../../../../lab/machines/testing/types.ts';
import { WriteChecker } from '../../../../lab/machines/testing/write-checker.ts';
import { WritesError } from '../../../../lab/machines/testing/write-comparison.ts';
import { defaultScenario } from '../../../../lab/scenarios/parse.ts';
import { ManualClock } from '../../../../messaging/memory/index.ts';

const hang = () => new Promise<never>(() => {});
const refuse = () => Promise.reject(new Error('refused'));
const redactor = () => (text: string) => text.replaceAll('hunter22', '<redacted>');

/** By default, the store is correct. */
function start(options: Partial<WritesOptions> = {}, clock = new ManualClock()) {
  const stored: number[] = [];
  const lab = new AbortController();
  const writes = new WriteChecker(
    'db',
    { add: async (n) => stored.push(n), read: () => stored, timeoutMs: 100, waitMs: 2_000, ...options },
    { clock, elapsedMs: () => clock.monotonic(), signal: lab.signal, redactor },
  );
  return { clock, stored, writes, lab, check: () => clock.until(writes.check()) };
}

function reportOf(writes: WriteChecker, faultAtMs = 1) {
  const spans = [{ startMs: faultAtMs, endMs: faultAtMs }];
  const fault = {
    id: 'f',
    stepId: 'f',
    type: 'node-kill',
    isFault: true,
    spans,
    hits: 1,
    hitCounts: { n1: 1 },
  };
  const steps = { scenario: defaultScenario(), warnings: [], gaps: [], results: () => [fault] };
  const timeline = { pods: [], services: [], isTruncated: false };
  return resultOf({
    seed: 1,
    endMs: 9_000,
    steps,
    checkers: [writes],
    checks: [],
    rolloutEnds: new Map(),
    timeline,
    unawaited: [],
    violations: [],
    exits: [],
    jobGaps: [],
    warnings: [],
  });
}

/** How many writes with this outcome the timeline shows. */
function drawn(writes: WriteChecker, outcome: string): number {
  const { spans } = reportOf(writes).timeline.writes![0]!;
  return spans.reduce((sum, span) => sum + (span.outcome === outcome ? span.count : 0), 0);
}

test('a lane with too many spans still shows a late loss', () => {
  const outcomes = ['unknown', 'acknowledged'];
  const history = Array.from({ length: 6_000 }, (_, at) => ({
    n: at + 1,
    startMs: at,
    outcome: outcomes[at % 2],
  }));
  const verdict = { error: 'lost', atMs: 7_000, result: { lost: [6_000] } };
  const writes = { history, verdict, interruptions: [] } as never;
  expect([...outcomes, 'lost'].map((one) => drawn(writes, one))).toEqual([3_000, 2_999, 1]);
  expect(reportOf(writes).timeline.writes![0]!.spans).toHaveLength(5_003);
});

test('a check names exactly the anomalies of any history, and passes only without one', async () => {
  const fate = fc.record({
    reply: fc.constantFrom('ok', 'late', 'reject', 'throw', 'hang', 'during read'),
    copies: fc.constantFrom(1, 1, 1, 1, 0, 2),
  });
  const world = fc.record({
    fates: fc.array(fate, { minLength: 1, maxLength: 8 }),
    invented: fc.constantFrom<number[]>([], [], [], [0], [-1, 9]),
    encode: fc.constantFrom<(n: number) => number | string | bigint>(Number, String, BigInt),
    badReads: fc.array(fc.constantFrom(hang, refuse), { maxLength: 2 }),
    concurrency: fc.integer({ min: 1, max: 3 }),
  });
  const verdicts = new Set<string>();
  const property = fc.asyncProperty(world, async ({ fates, invented, encode, badReads, concurrency }) => {
    const clock = new ManualClock();
    const waiting: (() => void)[] = [];
    const rows = [...invented];
    let reads = 0;
    const add = (n: number): Promise<unknown> => {
      const { reply, copies } = fates[n - 1]!;
      if (n === fates.length) void writes.stop();
      rows.unshift(...Array(copies).fill(n));
      if (reply === 'throw') throw new Error('closed');
      if (reply === 'during read') return new Promise<void>((resolve) => waiting.push(resolve));
      return reply === 'hang'
        ? hang()
        : reply === 'reject'
          ? refuse()
          : clock.sleep(reply === 'ok' ? 5 : 300);
    };
    async function* read() {
      // A read that breaks off has returned a row, which must not count.
      if (reads < badReads.length) yield 1;
      await badReads[reads++]?.();
      for (const resolve of waiting) resolve();
      await clock.sleep(1);
      yield* rows.map((n) => encode(n));
    }
    const { writes, check } = start({ add, read, concurrency }, clock);
    await clock.advance(5_000);
    const outcome = await check().catch((error) => error);
    const numbers = fates.map((_, index) => index + 1);
    const acknowledged = numbers.filter((n) => ['ok', 'late'].includes(fates[n - 1]!.reply));
    const lost = acknowledged.filter((n) => fates[n - 1]!.copies === 0);
    const duplicated = numbers.filter((n) => fates[n - 1]!.copies === 2);
    const counts = { acknowledged: acknowledged.length, unknown: fates.length - acknowledged.length };
    const result = { ...counts, lost, duplicated, neverSent: invented };
    const verdict =
      acknowledged.length === 0
        ? 'untested'
        : [lost, duplicated, invented].flat().length
          ? 'failed'
          : 'passed';
    verdicts.add(verdict);
    expect(outcome).toMatchObject(
      { untested: { code: 'UNAVAILABLE' }, failed: { result }, passed: result }[verdict],
    );
    if (verdict !== 'untested')
      expect(['lost', 'duplicated', 'never-sent'].map((one) => drawn(writes, one))).toEqual(
        [lost, duplicated, invented].map(({ length }) => length),
      );
    expect([reportOf(writes).violation === undefined, clock.armed]).toEqual([verdict === 'passed', 0]);
  });
  await fc.assert(property, { seed: 1, numRuns: 200 });
  expect(verdicts.size).toBe(3);
});

test.each<[string, object]>([
  ['no read succeeded within 2s; last error: no reply', { read: hang }],
  ['no read succeeded within 2s; last error: refused', { read: refuse }],
  ['nothing was tested; last error: no reply within 0.1s', { add: hang }],
  ['nothing was tested; last error: an error without a message', { add: () => Promise.reject() }],
  [
    'fetch failed: ECONNRESET',
    { add: () => Promise.reject(new Error('fetch failed', { cause: { code: 'ECONNRESET' } })) },
  ],
  ['add must return a promise', { add: () => {} }],
  ...[undefined, '123', 3, { rows: [1, 2, 3] }, Buffer.from([1, 2, 3])].map((all): [string, object] => [
    'read must return an array',
    { read: () => all },
  ]),
  ...[null, '', true, [1], { n: 1 }, Number.NaN, 1.5, '1x', '0x1'].map((item): [string, object] => [
    'read must return integers, but item 2 is',
    { read: () => [3, 2, item] },
  ]),
])('a check fails with "%s"', async (message, options) => {
  const { clock, check, writes } = start(options);
  await clock.advance(25);
  await expect(check()).rejects.toThrow(message);
  expect(reportOf(writes).violation!.message).toContain(message);
});

test.each(['add', 'read'])('no error or history quotes a Secret from an error of %s', async (callback) => {
  const error = Object.assign(new Error('denied: hunter22'), { command: ['AUTH', 'hunter22'] });
  const { clock, check, writes } = start({ [callback]: () => Promise.reject(error) });
  const waited = await clock.until(writes.acknowledged(1)).catch(inspect);
  const checked = await check().catch(inspect);
  expect(checked).toContain('last error: denied: <redacted>');
  expect(JSON.stringify([waited, checked, writes.history, writes.verdict])).not.toContain('hunter22');
});

test('a read may take longer than a write', async () => {
  const clock = new ManualClock();
  const { check } = start({ read: () => clock.sleep(350).then(() => new Set([1, 2, 3])) }, clock);
  await clock.advance(25);
  expect(await check()).toMatchObject({ acknowledged: 3 });
});

test('acknowledged() counts only later writes, and waits for as long as they make progress', async () => {
  const clock = new ManualClock();
  const { writes } = start({ timeoutMs: 1_000, add: (n) => (n <= 6 ? clock.sleep(900) : refuse()) }, clock);
  await clock.advance(1);
  await clock.until(writes.acknowledged(4));
  expect(writes.history).toHaveLength(5);
  await expect(clock.until(writes.acknowledged(2))).rejects.toThrow(
    'db: 1 of 2 writes were acknowledged, and none for 2s; last error: refused',
  );
});

test('the end of the lab rejects what waits, and leaves no timer', async () => {
  const { clock, writes, lab } = start({ add: (n) => (n === 1 ? Promise.resolve() : hang()), read: hang });
  await clock.advance(25);
  const waits = Promise.allSettled([writes.acknowledged(1), writes.check()]);
  lab.abort();
  expect([(await waits).map(({ status }) => status), clock.armed]).toEqual([['rejected', 'rejected'], 0]);
});

test('a report has a gap before a check and after a later fault, and keeps the first failed check', async () => {
  const { clock, writes, stored, check } = start();
  await clock.until(writes.acknowledged(5));
  expect(reportOf(writes).gaps[1]!.message).toBe('db: the writes were not checked. Await their check()');
  await check();
  expect(reportOf(writes)).toMatchObject({ violation: undefined, gaps: [] });
  expect(reportOf(writes, 5_000).gaps[0]!.message).toContain('nothing was checked after node-kill (f)');
  const lost = stored.splice(1, 3);
  await expect(check()).rejects.toThrow(WritesError);
  stored.push(...lost);
  await check();
  const { violation, timeline } = reportOf(writes);
  expect(violation!.message).toBe('db: 3 of 5 acknowledged writes lost (2-4)');
  expect(timeline.writes![0]!.spans[1]).toEqual({ startMs: 10, endMs: 30, outcome: 'lost', count: 3 });
});

/** Load that sends a request every 100 ms, and fails from 1 s until `untilMs`. */
function startLoad(limits: object, untilMs = 2_000) {
  const clock = new ManualClock();
  const isDown = () => clock.monotonic() >= 1_000 && clock.monotonic() < untilMs;
  const add = async () => (isDown() ? refuse() : undefined);
  return start({ add, read: undefined, intervalMs: 100, ...limits }, clock);
}

test.each<[object, string | undefined, number?]>([
  [{ maxFailed: 10, maxOutageMs: 1_000 }, undefined],
  [{ maxFailed: 9 }, 'db: 10 of 31 requests failed, and maxFailed is 9; first error: refused', 1_900],
  [{ maxOutageMs: 999 }, 'db: no request was acknowledged for 1s, and maxOutageMs is 999', 1_999],
  [
    { maxFailed: 0, read: () => [] },
    expect.stringMatching(/writes lost .*; 10 of 31 requests failed/),
    1_000,
  ],
])('an outage of one second under the limits %j gives %s', async (limits, message, atMs = undefined) => {
  const { clock, writes, check } = startLoad(limits);
  await clock.advance(3_050);
  const result = await check().catch((error: WritesError) => error.result);
  expect(result).toMatchObject({ failed: 10, longestOutageMs: 1_000 });
  const { violation } = reportOf(writes);
  expect([violation?.message, violation?.atMs, clock.armed]).toEqual([message, atMs, 0]);
});

test('an outage that has not ended cannot pass its limit', async () => {
  const [short, endless, stopped] = [2_000, 1e9, 2_000].map((ms) => startLoad({ maxOutageMs: 5_000 }, ms));
  for (const { clock } of [short!, endless!, stopped!]) await clock.advance(1_250);
  expect(await short!.check()).toMatchObject({ longestOutageMs: 1_000 });
  await expect(endless!.check()).rejects.toThrow('and maxOutageMs is 5000');
  await stopped!.writes.stop();
  await expect(stopped!.check()).rejects.toThrow('writing stopped during an outage');
});

test('a late reply is a failed request, and load without a limit needs no check', async () => {
  const clock = new ManualClock();
  const { writes } = start({ read: undefined, add: (n) => clock.sleep(n === 2 ? 150 : 5) }, clock);
  await clock.advance(1_000);
  const { violation, timeline, gaps } = reportOf(writes);
  expect([violation, gaps.map(({ name }) => name)]).toEqual([undefined, ['no-check']]);
  expect(timeline.writes![0]!.measured).toMatchObject({ failed: 1, medianMs: 5, maxMs: 150 });
});

test.each([
  ['is checked after the fault', { verdict: { atMs: 600 } }, []],
  ['starts during the fault', { startMs: 520, verdict: { atMs: 600 } }, []],
  ['is checked only before the fault', { verdict: { atMs: 400 } }, ['no-fault']],
  ['starts only after the fault', { startMs: 550, verdict: { atMs: 600 } }, ['no-fault']],
  ['is never checked', {}, ['no-check']],
])('a test learns of its gaps if one of two writers %s', (_, writer, types) => {
  const fault = { isFault: true, type: 'node-kill', stepId: 'f', spans: [{ startMs: 500, endMs: 550 }] };
  const history = [{ outcome: 'acknowledged', endMs: 10 }];
  const checkers = [
    { name: 'a', hasRule: true, startMs: 0, history, ...writer },
    { name: 'b', hasRule: true, startMs: 0, history, verdict: { atMs: 700 } },
  ];
  const steps = { scenario: { steps: [] }, results: () => [fault] };
  const record = { checkers, checks: [], unawaited: [], rolloutEnds: [], steps, endMs: 900 };
  expect(gapsOf(record as never).map(({ type }) => type)).toEqual(types);
});
