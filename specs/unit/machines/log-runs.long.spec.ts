// Random appends, trims and drops against an array, without a host. `SEEDS=100` runs more of them.
import { appending, withChanges } from '../../../actors/machines/record/stored-log.ts';
import { EMPTY_LOG, lastOfPage, readLog, type StoredLog, slotsOf } from '../../../actors/runtime/index.ts';
import type { LogQuery } from '../../../messaging/actor-log.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { LogCopy, LogModel } from '../../support/log-model.ts';

const seeds = Array.from({ length: Number(process.env.SEEDS ?? 6) }, (_, at) => at + 1);
/** Its ranges end at 1,000 bytes. A read of a removed page fails, since its bucket has no methods. */
const host: any = { bucket: {}, view: { epoch: 7 }, world: { bus: { maxPayloadBytes: 4_000 } } };
const id = { plural: 'rooms', namespace: 'default', name: 'a' };

async function rangesOf(log: StoredLog, start: LogQuery) {
  const ranges = [];
  for (let query: LogQuery | undefined = start; query; query = ranges.at(-1)!.next)
    ranges.push(await readLog(host, { id, uid: 'u', log }, query));
  return ranges;
}

test.each(seeds)('seed %i: ranges and followers of any age agree with an array', async (seed) => {
  const random = seededRandom(seed);
  const model = new LogModel();
  const copies = [2, 10, 40, 150].map((rarity) => ({ rarity, copy: new LogCopy() }));
  const slots: unknown[] = [];
  let log = EMPTY_LOG;
  for (let round = 0; round < 400; round++) {
    const edits = model.edit(random, [10, 100, 400][seed % 3], 20);
    log = withChanges(
      log,
      edits.map((edit) => (typeof edit === 'string' ? appending(edit) : edit)),
    );
    for (const { first, entries } of log.tail.slice(-3)) slots.splice(first - 1, entries.length, ...entries);
    log = { ...log, tail: log.tail.filter((page) => !page.isFull || lastOfPage(page) >= log.first) };
    const { entries, values } = model;
    expect(
      slotsOf(log, slots)
        .map((slot) => slots[slot - 1])
        .join(),
    ).toBe(values.slice(model.first - 1).join());
    const [after, before, count] = [values.length + 1, 2 * values.length + 1, 60].map((most) =>
      random.below(most),
    );
    const within = entries.filter(({ position }) => position > after! && position < before!);
    const oldest = await rangesOf(log, { after, before, limit: count });
    expect(oldest.flatMap((range) => range.entries)).toEqual(within.slice(0, count));
    const newest = (await rangesOf(log, { after, before, last: count })).reverse();
    expect(newest.flatMap((range) => range.entries)).toEqual(count ? within.slice(-count) : []);
    for (const { copy } of copies.filter(({ rarity }) => random.below(rarity) === 0)) {
      const known = new Set(copy.entries.map(({ value }) => value));
      for (const range of await rangesOf(log, copy.query)) {
        expect(range.entries.filter(({ value }) => known.has(value))).toEqual([]);
        copy.add(range);
      }
      expect(JSON.stringify(copy.entries)).toBe(JSON.stringify(entries));
    }
  }
});

test.each(seeds)(
  'seed %i: after a trim by 0.5.0, a log has the entries of the remaining slots',
  async (seed) => {
    const random = seededRandom(seed);
    const model = new LogModel();
    const edits = Array.from({ length: 120 }, () => model.edit(random, 200, 0)).flat();
    const whole = withChanges(
      EMPTY_LOG,
      edits.map((edit) => (typeof edit === 'string' ? appending(edit) : edit)),
    );
    const slots = slotsOf(
      whole,
      whole.tail.flatMap(({ entries }) => entries),
    );
    for (let first = whole.first; first <= whole.last + 1; first++) {
      const log = { ...whole, first, tail: whole.tail.filter((page) => lastOfPage(page) >= first) };
      const [range] = await rangesOf(log, { limit: 3, uid: 'u_7' });
      expect(range!.entries).toEqual(model.entries.filter((_, at) => slots[at]! >= first).slice(0, 3));
    }
  },
);

test('10,000 drops take under 2.5 KB of the record, and a log without one stores no runs', () => {
  let log = withChanges(EMPTY_LOG, [{ newest: 1 }, appending(0), { newest: 0 }, { after: 1 }, { keep: 0 }]);
  expect(Object.keys(log)).toEqual(['first', 'last', 'tail']);
  let bytes = 0;
  for (let count = 0; count < 10_000; count++) {
    log = withChanges({ ...log, tail: [] }, [appending(1), appending(2), { newest: 1 }]);
    bytes = Math.max(bytes, JSON.stringify(log.positions).length);
  }
  expect(bytes).toBeLessThan(2_500);
});
