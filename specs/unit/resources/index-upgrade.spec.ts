// An entry that 0.5.0 did not write is added, and is not reported as damage.
import { indexRules } from '../../../actors/resources/index-rules.ts';
import { entryKey } from '../../../actors/runtime/store/index/index-entries.ts';
import { IndexWriter } from '../../../actors/runtime/store/index/index-writer.ts';
import { encode } from '../../../messaging/envelope.ts';
import { RuntimeWorld } from '../../support/runtime-world.ts';

test.each([
  ['a machine that has failed under 0.5.0', { machine: { status: 'error' } }, []],
  ['a timer', { deadlines: { a: 1 } }, ['missing']],
])('the missing entry of %s is written', async (_title, actor, reported) => {
  const world = new RuntimeWorld();
  const { bucket, index } = await world.host('h1', { indexRules });
  const key = 'notes_spec.default.one';
  await bucket.put(key, encode({ object: { metadata: {} }, actor: { settled: true, ...actor } }));
  const writer = new IndexWriter(bucket, world.clock, index.rules);
  const faults: string[] = [];
  writer.onRepaired = (_key, fault) => faults.push(fault);
  await bucket.put('others.default.later', encode({ object: { metadata: {} }, actor: {} }));
  writer.observeOther((await bucket.get('others.default.later'))!);
  writer.suspect(key, 'wake');
  await world.clock.advance(3_000);
  await world.clock.until(writer.flush(new AbortController().signal));
  expect(await bucket.get(entryKey('wake', key))).toMatchObject({ operation: 'put' });
  expect(faults).toEqual(reported);
});
