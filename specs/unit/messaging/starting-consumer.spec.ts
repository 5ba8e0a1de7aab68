// A replica of a consumer that is starting reports no pending messages, whatever its stream has.
import { expireMarks } from '../../../actors/runtime/store/compaction/expired-marks.ts';
import { encode } from '../../../messaging/envelope.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { NatsJetStream } from '../../../messaging/nats/jetstream.ts';

const REF = { stream: 'S', consumer: 'reader' };
const at = (sequence: number) => ({ stream_seq: sequence, consumer_seq: sequence });
const EMPTY = { config: {}, ack_floor: at(0), delivered: at(0), num_pending: 0, num_ack_pending: 0 };
const LEADERLESS = { ...EMPTY, ack_floor: at(1), delivered: at(1), cluster: { name: 'c' } };
const LED = { ...EMPTY, num_pending: 3, cluster: { name: 'c', leader: 'n1' } };

/** The last reply repeats. */
function answering(replies: object[], num_replicas = 3) {
  const clock = new ManualClock();
  const other = { config: { num_replicas }, consumers: [REF.consumer], total: 1 };
  let count = 0;
  const request = async (subject: string) => ({
    data: encode(subject.includes('CONSUMER.INFO') ? (replies[count++] ?? replies.at(-1)) : other),
  });
  return { clock, jetStream: new NatsJetStream({ clock, request } as never) };
}

async function pending(replies: object[], replicas?: number) {
  const { clock, jetStream } = answering(replies, replicas);
  const ref = await jetStream.open({ stream: 'S', subject: 'a', prefix: 'read' });
  return clock.until(
    jetStream.position(ref).then(
      (position) => position.pending,
      ({ code }) => code,
    ),
  );
}

async function keepsMark(reply: object, isInApplication: boolean): Promise<boolean> {
  const { clock, jetStream } = answering([isInApplication ? { error: { err_code: 10014 } } : reply]);
  Object.assign(jetStream, { hasApplicationAccount: async () => true, manage: async () => reply });
  const bucket = { delete: jest.fn() };
  const table = { marks: { a: { ...REF, sequence: 2 } } };
  await clock.until(expireMarks(bucket as never, jetStream, { key: 'k', revision: 1 }, table as never));
  return Buffer.from(bucket.delete.mock.calls[0]![3]).includes(REF.consumer);
}

test('a position waits for the leader of a replicated consumer', async () => {
  expect(await pending([EMPTY, LEADERLESS, LED])).toBe(3);
  expect([await pending([EMPTY]), await pending([LEADERLESS])]).toEqual(['UNAVAILABLE', 'UNAVAILABLE']);
  expect(await pending([EMPTY], 1)).toBe(0);
});

test.each([false, true])(
  'a mark expires only once its consumer has started (application account: %s)',
  async (isInApplication) => {
    const replies = [EMPTY, LEADERLESS, { ...LED, ack_floor: at(2), delivered: at(2) }];
    const kept = [];
    for (const reply of replies) kept.push(await keepsMark(reply, isInApplication));
    expect(kept).toEqual([true, true, false]);
  },
);
