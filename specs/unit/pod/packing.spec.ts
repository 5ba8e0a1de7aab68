import { Pod } from '../../../actors/pod/actor.ts';
import { upgradeRecord } from '../../../actors/runtime/index.ts';
import { downgradeRecord } from '../../../actors/runtime/store/record/versions.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';

const asStored = (value: unknown) => JSON.parse(JSON.stringify(value));
const recordOf = (status: unknown, reported: unknown): any => ({
  object: { metadata: { name: 'web' }, status },
  actor: { value: 'running', context: { counter: 1, reported } },
});
const condition = (type: string, status = 'True') => ({ type, status });

test('stores a report that the status repeats as a reference to it', () => {
  const reported = { phase: 'Running', podIP: '10.0.0.1', conditions: [condition('Ready')] };
  const status = { ...reported, conditions: [condition('Ready'), condition('PodScheduled')] };
  expect(asStored(downgradeRecord(recordOf(status, reported), Pod, 3)).actor).toEqual({
    value: 'running',
    version: 3,
    context: { counter: 1, reportDelta: { conditions: 1 } },
  });
});

test('reads a record of version 1, which has the whole report', () => {
  const record = recordOf({ phase: 'Running' }, { phase: 'Running' });
  expect(upgradeRecord(record, Pod, 'pods.default.web')).toEqual(record);
});

test('restores any report, whatever the status is', () => {
  const random = seededRandom('pod packing');
  const pick = (values: any[]) => values[Math.floor(random.next() * values.length)];
  const conditions = () =>
    ['Initialized', 'Ready', 'PodScheduled']
      .slice(0, pick([0, 1, 2, 3]))
      .map((type) => condition(type, pick(['True', 'True', 'False'])));
  const anyStatus = () =>
    pick([0, 1, 1, 1, 1, 1])
      ? {
          phase: pick([undefined, 'Running', 'Failed']),
          message: pick([undefined, '', 'text']),
          conditions: pick([undefined, conditions(), conditions()]),
          containerStatuses: pick([undefined, [], [{ ready: true }], [{ ready: false }]]),
        }
      : undefined;
  for (let round = 0; round < 3_000; round += 1) {
    const record = recordOf(anyStatus(), anyStatus());
    const read = upgradeRecord(asStored(downgradeRecord(record, Pod, 3)), Pod, 'pods.default.web');
    expect([read.object, read.actor.context]).toStrictEqual(asStored([record.object, record.actor.context]));
  }
});
