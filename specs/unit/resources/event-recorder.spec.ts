import { bucketEventSink } from '../../../actors/resources/events/event-recorder.ts';
import { EventRecorder } from '../../../actors/resources/index.ts';
import { decode } from '../../../messaging/envelope.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';
import { silentTrace } from '../../../messaging/system/index.ts';
import type { Event } from '../../../schemas/event.ts';

const pod = { kind: 'Pod', apiVersion: 'v1', namespace: 'default', name: 'web', uid: 'u1' };
const failed = { type: 'Warning', reason: 'Failed' } as const;

async function fixture() {
  const clock = new ManualClock();
  const network = memoryNetwork({ clock, random: seededRandom('notes') });
  const bucket = await clock.until(network.store('n1').bucket('events', { history: 1, storage: 'memory' }));
  /** Each recorder starts empty, as after a process restart. */
  const newRecorder = (instance = 'n1', inFlight = 100) =>
    new EventRecorder({
      sink: bucketEventSink(bucket),
      clock,
      trace: silentTrace,
      component: 'kubelet',
      instance,
      inFlight,
    });
  const stored = async () => {
    const events: Event[] = [];
    const ending = new AbortController();
    const reading = (async () => {
      for await (const item of bucket.watch({ signal: ending.signal })) {
        if (item.type === 'current') return;
        events.push((decode(item.entry.value) as { object: Event }).object);
      }
    })();
    await clock.until(reading);
    ending.abort();
    return events;
  };
  return { clock, newNotes: newRecorder, stored };
}

test('counts a repeated Event, with its first and last timestamps and its source', async () => {
  const { clock, newNotes: newRecorder, stored } = await fixture();
  const recorder = newRecorder();
  const fieldPath = 'spec.containers{main}';
  for (let time = 0; time < 4; time += 1) {
    recorder.record({ ...pod, fieldPath }, { ...failed, message: 'Error: ErrImagePull' });
    await clock.advance(40_000);
  }
  expect(await stored()).toEqual([
    {
      apiVersion: 'v1',
      kind: 'Event',
      metadata: {
        name: expect.stringMatching(/^web\.[0-9a-f]+$/),
        namespace: 'default',
        creationTimestamp: '2026-01-01T00:00:00Z',
      },
      involvedObject: { ...pod, fieldPath },
      type: 'Warning',
      reason: 'Failed',
      message: 'Error: ErrImagePull',
      source: { component: 'kubelet', host: 'n1' },
      reportingComponent: 'kubelet',
      reportingInstance: 'n1',
      firstTimestamp: '2026-01-01T00:00:00Z',
      lastTimestamp: '2026-01-01T00:02:00Z',
      count: 4,
    },
  ]);
});

test('Event names sort in the order of recording, within a millisecond and across processes', async () => {
  const { clock, newNotes: newRecorder, stored } = await fixture();
  const reasons = ['Pulling', 'Pulled', 'Created', 'Started'];
  for (const recorder of [newRecorder(), newRecorder('n2'), newRecorder()]) {
    for (const reason of reasons) recorder.record(pod, { ...failed, reason, message: reason });
    await clock.advance(10);
  }
  const sorted = (await stored()).sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1));
  expect(sorted.map(({ reason }) => reason)).toEqual([...reasons, ...reasons, ...reasons]);
});

test('combines Events that differ only in their message from the tenth on, and resets after ten idle minutes', async () => {
  const { clock, newNotes: newRecorder, stored } = await fixture();
  const recorder = newRecorder();
  const record = async (text: string) => {
    recorder.record(pod, { ...failed, message: `no route to 10.0.0.${text}` });
    await clock.advance(1_000);
  };
  for (let at = 1; at <= 12; at += 1) await record(`${at}`);
  const combined = async () => (await stored()).filter(({ message }) => message?.startsWith('(combined'));
  expect(await stored()).toHaveLength(10);
  expect(await combined()).toMatchObject([
    { message: '(combined from similar events): no route to 10.0.0.12', count: 3 },
  ]);
  await clock.advance(601_000);
  await record('99');
  expect(await stored()).toHaveLength(11);
  expect((await combined())[0]!.count).toBe(3);
});

test('limits each object to 25 Event writes and then one per five minutes, and keeps the true count', async () => {
  const { clock, newNotes: newRecorder, stored } = await fixture();
  const recorder = newRecorder();
  const record = (name = 'web') => recorder.record({ ...pod, name }, { ...failed, message: 'again' });
  for (let time = 0; time < 100; time += 1) {
    record();
    await clock.advance(10);
  }
  record('other');
  await clock.advance(100);
  const counts = async () =>
    (await stored()).map(({ involvedObject, count }) => [involvedObject.name, count]);
  expect((await counts()).sort()).toEqual([
    ['other', 1],
    ['web', 25],
  ]);
  expect(recorder.dropped).toBe(75);
  await clock.advance(300_000);
  record();
  await clock.advance(100);
  expect((await counts()).sort()).toEqual([
    ['other', 1],
    ['web', 101],
  ]);
});

test('drops Events instead of queueing them when too many writes are in flight', async () => {
  const { clock, newNotes: newRecorder, stored } = await fixture();
  const recorder = newRecorder('n1', 2);
  for (const name of ['a', 'b', 'c']) recorder.record({ ...pod, name }, { ...failed, message: 'x' });
  await clock.advance(100);
  expect((await stored()).map(({ involvedObject }) => involvedObject.name).sort()).toEqual(['a', 'b']);
  expect(recorder.dropped).toBe(1);
});
