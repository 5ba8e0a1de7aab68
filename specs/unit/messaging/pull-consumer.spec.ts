// How a pull ends, on a scripted server.
import { headers as newHeaders } from '@nats-io/transport-node';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { PullConsumer, type PullRequest } from '../../../messaging/nats/pull-consumer.ts';

/** A number is a message of 10 bytes with that sequence. A status has a code, a text and the number of unsent messages. */
type Step = number | [number, string, number?] | 'disconnect' | 'silence';

async function fetched(isEphemeral: boolean, request: PullRequest, steps: Step[]) {
  const clock = new ManualClock();
  const listeners = new Set<() => void>();
  let deliver: ((error: null, message: unknown) => void) | undefined;
  const link = {
    clock,
    newInbox: () => 'inbox',
    route: String,
    onDenied: () => () => {},
    onStatus: (listener: () => void) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    connection: { publish: () => {} },
    subscribe: (_: string, { callback }: { callback: typeof deliver }) => {
      deliver = callback;
      return { unsubscribe: () => (deliver = undefined) };
    },
  };
  const consumer = new PullConsumer(link as never, { stream: 'S', consumer: 'c', isEphemeral });
  const batch = consumer.fetch(request, { withinMs: 1_000, isLast: ({ revision }) => revision === 99 });
  const data = new Uint8Array(0);
  for (const step of steps) {
    if (step === 'silence') await clock.advance(1_000);
    else if (step === 'disconnect') for (const listener of listeners) listener();
    else if (typeof step === 'number')
      deliver?.(null, { data, reply: `$JS.ACK.S.c.1.${step}.${step}.0.0`, size: () => 10 });
    else {
      const headers = newHeaders(step[0], step[1]);
      if (step[2] !== undefined) headers.set('Nats-Pending-Messages', String(step[2]));
      deliver?.(null, { data, headers });
    }
  }
  const { messages, end } = await batch;
  consumer.close();
  expect([clock.armed, listeners.size, deliver]).toEqual([0, 0, undefined]);
  const ending = end instanceof Error ? end.message.split(': ')[1] : end;
  return [
    ...messages.map(({ position }) => position.revision),
    ending,
    ...(consumer.maxBatch ? [consumer.maxBatch] : []),
  ];
}

const TOO_LARGE = 'Message Size Exceeds MaxBytes';

test.each<[string, PullRequest, Step[], unknown[]]>([
  ['ends when it is filled', { batch: 2 }, [7, [100, 'Idle Heartbeat'], 4], [7, 4, 'filled']],
  ['ends when its bytes are used up exactly', { batch: 5, max_bytes: 20 }, [1, 2], [1, 2, 'filled']],
  ['ends when it expires', { batch: 5 }, [1, [408, 'Request Timeout', 4]], [1, 'drained']],
  ['ends at a status without a count', { batch: 5 }, [[404, 'No Messages']], ['drained']],
  ['reports a message that does not fit', { batch: 5, max_bytes: 1 }, [[409, TOO_LARGE, 5]], ['limited']],
  [
    'waits for the messages that its status overtakes',
    { batch: 5 },
    [1, [409, TOO_LARGE, 2], 2, 3],
    [1, 2, 3, 'filled'],
  ],
  [
    'waits for a whole batch that its status overtakes',
    { batch: 2 },
    [[409, 'Batch Completed', 0], 1, 2],
    [1, 2, 'filled'],
  ],
  ['ends at the last message that the reader wants', { batch: 5 }, [99, 100], [99, undefined]],
  [
    'learns the largest batch',
    { batch: 5 },
    [[409, 'Exceeded MaxRequestBatch of 3']],
    ['Exceeded MaxRequestBatch of 3', 3],
  ],
  [
    'keeps its messages when the connection is lost',
    { batch: 5 },
    [1, 'disconnect', 2],
    [1, 'the connection was lost'],
  ],
  ['fails without a response', { batch: 5 }, ['silence', 1], ['no response']],
])('a pull of a durable consumer %s', async (_, request, steps, expected) => {
  expect(await fetched(false, request, steps)).toEqual(expected);
});

test('a pull of an ephemeral consumer fails at a gap in its sequences', async () => {
  expect(await fetched(true, { batch: 5 }, [1, 3, 4])).toEqual([1, 'a message was lost']);
});
