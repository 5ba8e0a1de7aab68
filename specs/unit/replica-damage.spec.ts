// Telling a damaged replica from one that is behind or compacted.
import { compareReplicas, lostEverywhere } from '../../daemon/store/comparison.ts';
import { checkAlone, compareWithCheckpoint, describeDamage } from '../../daemon/store/replica-damage.ts';
import type { NatsAdmin } from '../../messaging/nats/admin.ts';
import type { Replica } from '../../messaging/nats/replica-reader.ts';
import type { Clock } from '../../messaging/ports.ts';

/** Each word is one revision: `a` writes a key, `-a` deletes it, `a*` writes another value, and `_` is missing. */
function replicaOf(log: string, server = ''): Replica {
  const words = log.split(' ');
  const entries = words.flatMap((word, index) => (word === '_' ? [] : [{ word, revision: index + 1 }]));
  return {
    server,
    last: words.length,
    revisions: new Map(
      entries.map(({ word, revision }) => [revision, Buffer.from(word).reduce((a, b) => a + b)]),
    ),
    newest: new Map(
      entries.map(({ word, revision }) => [
        word.replace(/\W/g, ''),
        { revision, isDeletion: word[0] === '-' },
      ]),
    ),
    writtenAt: undefined,
  };
}

/** `s1` leads, and counts `messages`. Each pass has one log for each server; the last pass repeats. */
function compare(passes: string[][], messages = 0, keys?: [string, number][], compactedRevision = 0) {
  const [logs] = passes as [string[]];
  const last = logs[0]!.split(' ').length;
  const admin = {
    info: async () => ({
      config: { num_replicas: logs.length },
      state: { last_seq: last, messages },
      cluster: { leader: 's1', replicas: logs.slice(1).map((_, index) => ({ name: `s${index + 2}` })) },
    }),
    lastMessage: async () => ({ value: { object: { status: { compactedRevision } } } }),
    replicas: async () =>
      (passes.length > 1 ? passes.shift()! : passes[0]!).map((log, index) => replicaOf(log, `s${index + 1}`)),
  } as unknown as NatsAdmin;
  const clock = { sleep: async () => {} } as unknown as Clock;
  return compareReplicas({ admin, clock }, 'KV_b', { expected: keys && { revision: last, keys } });
}

const statesOf = async (...input: Parameters<typeof compare>) =>
  (await compare(...input)).verdicts.map(({ state, damage }) =>
    damage ? [...damage.objects, damage.revisions].join(' ') : state,
  );

test.each([
  ['an old revision', '_ b a -b', 1, [], true],
  ['a deletion', 'a b a _', 1, ['b'], false],
  ['a write after the checkpoint', 'a b a -b _', 1, [], false],
  ['nothing', 'a b a _ _', 0, undefined, true],
])('a stopped replica cannot read %s', (_name, log, unreadable, objects, hasAllObjects) => {
  const found = checkAlone(replicaOf(log), unreadable, { revision: 4, keys: [['a', 3]] });
  expect([found.damage?.objects, found.hasAllObjects]).toEqual([objects, hasAllObjects]);
});

test.each([
  ['equal replicas', ['a b -a', 'a b -a', 'a b -a'], ['intact', 'intact', 'intact']],
  ['a follower that lags', ['a b c', 'a b', 'a b c'], ['intact', 'behind', 'intact']],
  ['a missing record', ['a _ c', 'a b c', 'a b c'], ['b 0', 'intact', 'intact']],
  ['a record that two have lost', ['a _ c', 'a _ c', 'a b c'], ['b 0', 'b 0', 'intact']],
  ['an outdated record', ['a a c', 'a _ c'], ['intact', 'a 0']],
  ['a missing deletion', ['a -a c', 'a _ c'], ['intact', 'a 0']],
  ['a missing old revision', ['a a c', '_ a c', 'a a c'], ['intact', '1', 'intact']],
  ['an old revision that one has back', ['a a c', '_ a c', '_ a c'], ['intact', 'intact', 'intact']],
  ['a tombstone that one still has', ['_ -a c', '_ _ c', '_ _ c'], ['intact', 'intact', 'intact']],
  ['another value on the leader', ['a b* c', 'a b c', 'a b c'], ['b 0', 'intact', 'intact']],
  ['another key at one revision', ['a b c', 'a x c', 'a b c'], ['intact', 'b 0', 'intact']],
  [
    'a value that a lagging follower has not deleted',
    ['_ b _', 'a b', '_ b _'],
    ['intact', 'behind', 'intact'],
  ],
])('%s', async (_title, logs, states) => {
  expect(await statesOf([logs])).toEqual(states);
});

test.each([
  ['only compacted revisions', '_ b a c c', 'intact'],
  ['a current record below the mark', '_ _ a c c', 'b 0'],
  ['an old revision above the mark', '_ b a _ c', '1'],
])('two replicas have a compacted revision back, and the third lacks %s', async (_title, log, state) => {
  expect(await statesOf([['a b a c c', 'a b a c c', log]], 0, undefined, 3)).toEqual([
    'intact',
    'intact',
    state,
  ]);
});

test('a removal that reaches the replicas at different times is no damage', async () => {
  const passes = [
    ['_ a a', 'a a a', 'a a a'],
    ['_ _ a', '_ a a', '_ a a'],
  ];
  expect(await statesOf(passes)).toEqual(['intact', 'intact', 'intact']);
});

test('a message that the leader counts but does not deliver is damage', async () => {
  expect(await statesOf([['_ a c', 'a a c']], 3)).toEqual(['1', 'intact']);
  expect(await statesOf([['_ a c', '_ a c']], 3)).toEqual(['1', '1']);
});

test('the checkpoint names the records that every replica has lost', async () => {
  const comparison = await compare([['a _ c', '_ _ c']], 0, [
    ['a', 1],
    ['b', 2],
  ]);
  expect(lostEverywhere(comparison)).toEqual(['b']);
});

test.each([
  ['a b c', 0, []],
  ['a _ c', 0, ['b']],
  ['a _ c c c', 0, ['b']],
  ['a _ c _', 0, []],
  ['a', 0, []],
  ['a', 2, ['b']],
])('"%s", known to have reached %d, has lost %j of its checkpoint', (log, applied, lost) => {
  const keys = ['a', 'b', 'c'].map((key, index) => [key, index + 1] as const);
  expect([...compareWithCheckpoint(replicaOf(log), { revision: 3, keys }, applied).values()]).toEqual(lost);
});

test('a description names at most 20 records', () => {
  const objects = Array.from({ length: 21 }, (_, index) => `k${index}`);
  expect(describeDamage({ objects, revisions: 2 })).toMatch(
    /^21 records are missing or outdated \(k0, .* k19, \.\.\.\), and 2 other revisions are missing/,
  );
});

test('a leader that lacks the newest writes of its followers is behind', async () => {
  const { verdicts } = await compare([['a', 'a b', 'a b']]);
  expect(verdicts.map(({ state }) => state)).toEqual(['behind', 'intact', 'intact']);
});
