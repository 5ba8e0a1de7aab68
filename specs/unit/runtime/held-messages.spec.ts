// The bound, the timeout, the closing and the order of messages that wait outside a mailbox.
import { HeldMessages } from '../../../actors/runtime/held-messages.ts';
import { hostMessage } from '../../../actors/runtime/message.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { TroupeError } from '../../../schemas/errors.ts';

function start() {
  const clock = new ManualClock();
  const seen: string[] = [];
  const onTimeout = ({ id }: any, note: string) => void seen.push(`${id} timed out with ${note}`);
  const held = new HeldMessages({ clock, limits: { messages: 3, bytes: 100 }, onTimeout });
  const message = (id: string, sizeBytes = 0) => ({
    ...hostMessage(id, { type: 'any' }, (reply) => void seen.push(`${id} ${reply.ok || reply.error.code}`)),
    sizeBytes,
  });
  return { clock, seen, held, message };
}

test('it is bounded in messages and in bytes, and a message that is taken twice frees its room once', () => {
  const { held, message } = start();
  const large = message('large', 90);
  held.hold(large, '');
  expect([10, 11].map((bytes) => held.hasRoomFor(message('next', bytes)))).toEqual([true, false]);
  held.take(large);
  held.take(large);
  expect([100, 101].map((bytes) => held.hasRoomFor(message('next', bytes)))).toEqual([true, false]);
  for (const id of 'abc') held.hold(message(id), '');
  expect(held.hasRoomFor(message('d'))).toBe(false);
});

test('each message ends once, and closing answers the rest in their order of arrival', async () => {
  const { clock, seen, held, message } = start();
  const answered = message('answered');
  held.hold(message('first'), '', 5_000);
  held.hold(message('brief'), 'its note', 1_000);
  held.hold(answered, '', 1_000);
  held.answer(answered, { ok: true, value: {} });
  held.hold(message('last'), '');
  await clock.advance(1_000);
  held.close(() => new TroupeError('UNAVAILABLE', 'moved'));
  await clock.advance(10_000);
  expect(seen).toEqual([
    'answered true',
    'brief timed out with its note',
    'first UNAVAILABLE',
    'last UNAVAILABLE',
  ]);
});
