// A log that is opened again at its cursor, however often and wherever its stream breaks.
import fc from 'fast-check';
import { LogCursor } from '../../../cli/logs/cursor.ts';

/** Steps back in time stand for stdout and stderr, which the runtime stamps separately. */
const logs = fc
  .array(fc.constantFrom(0, 0, 1, 400, 1_500, -2), { minLength: 1, maxLength: 30 })
  .map((steps) => {
    let ms = 1_800_000_000_000;
    return steps.map((step, index) => {
      ms += step;
      return { ms, line: `${new Date(ms).toISOString()} line ${index}\n` };
    });
  });

test('each line is returned once and in order', () => {
  const breaks = fc.array(fc.nat(400), { maxLength: 6 });
  const property = fc.property(
    logs,
    fc.nat(),
    breaks,
    fc.integer({ min: 1, max: 90 }),
    (log, tail, cuts, size) => {
      const cursor = new LogCursor();
      const first = tail % log.length;
      let printed = '';
      for (const cut of [...cuts, undefined]) {
        const since = cursor.reopen();
        const from = since ? log.findIndex(({ ms }) => ms >= Date.parse(since)) : first;
        const sent = Buffer.from(log.slice(from).reduce((all, { line }) => all + line, '')).subarray(0, cut);
        for (let at = 0; at < sent.length; at += size)
          for (const { bytes } of cursor.take(sent.subarray(at, at + size))) printed += bytes;
      }
      expect(printed).toBe(log.slice(first).reduce((all, { line }) => all + line, ''));
    },
  );
  fc.assert(property, { seed: 1, numRuns: 2_000 });
});

test('a very long line comes in pieces, and a last line gets its newline', () => {
  const cursor = new LogCursor();
  const line = `2027-01-01T00:00:00Z ${'x'.repeat(2.5 * 2 ** 20)}`;
  const pieces = [...cursor.take(Buffer.from(line)), ...cursor.end()];
  expect(pieces.map(({ startsLine, textAt }) => [startsLine, textAt])).toEqual([
    [true, 21],
    [false, 0],
    [false, 0],
  ]);
  expect(Buffer.concat(pieces.map(({ bytes }) => bytes)).toString() === `${line}\n`).toBe(true);
});
