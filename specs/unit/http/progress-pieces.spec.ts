// A reader of progress, whose pieces are lost, repeated and reordered, and also come from a former owner.
import { ProgressReader } from '../../../library/progress/reader.ts';
import { encode } from '../../../messaging/envelope.ts';
import { ManualClock, seededRandom } from '../../../messaging/memory/index.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';

const EDITIONS = [
  { edition: [1, 900, 0], whole: 'abcdefghij' },
  { edition: [1, 900, 1], whole: 'ABCDEFGHIJ' },
  { edition: [2, 100, 0], whole: '0123456789' },
];
const record: any = {
  object: { metadata: { uid: 'u' } },
  actor: { machine: { actors: { 7: { isInvocation: true } } } },
};

test('it shows a prefix of the newest edition that it knows, and asks for the whole text at a gap', () => {
  for (let seed = 1; seed <= 50; seed++) {
    const random = seededRandom(seed);
    const bus = { subscribe: jest.fn(), publish: jest.fn() };
    const clock = new ManualClock();
    const time = jest.spyOn(clock, 'monotonic').mockReturnValue(0);
    const id = { plural: 'chats', namespace: 'default', name: 'a' };
    const reader = new ProgressReader({ bus, clock, subjects: subjectsOf('dev') } as never, id, () => {});
    let [newest, length, requests] = [-1, 0, 1];
    for (let step = 1; step <= 20; step++) {
      time.mockReturnValue(step * 1_000);
      const [index, at] = [random.below(3), random.below(2) * random.below(7)];
      const { edition, whole } = EDITIONS[index]!;
      const text = whole.slice(at, at + random.below(5));
      bus.subscribe.mock.calls[0][1]({
        data: encode({ uid: 'u', ref: 7, name: 'answer', edition, at, text }),
      });
      if (index > newest && at === 0) [newest, length] = [index, 0];
      if (index === newest && at <= length) length = Math.max(length, at + text.length);
      else if (index >= newest) requests += 1;
      expect(reader.textsAt(2, record)?.get('answer')?.text).toBe(EDITIONS[newest]?.whole.slice(0, length));
    }
    expect(bus.publish).toHaveBeenCalledTimes(requests);
  }
});
