// Each pod gets a turn of a bounded number of bytes, whatever its number of connections.
import { setImmediate as nextRound } from 'node:timers/promises';
import { Turns } from '../../../../drivers/network/nats-isolation/turns.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { memoryProxy } from '../../../support/memory-nats-proxy.ts';

/** Two of these fill a turn. */
const publish = (letter: string) => `PUB a 1\r\n${letter}\r\n`.repeat(1_000);

test("a pod's connections share its turn in order, while other pods and its small requests pass", async () => {
  const { clock, connect } = memoryProxy();
  const busy = [];
  for (let count = 0; count < 5; count += 1) busy.push(await connect('busy'));
  const [own, quiet] = [await connect('busy'), await connect('quiet')];
  let order = '';
  for (const [index, { pod, server }] of busy.entries()) {
    server.onText = () => (order += index);
    pod.send(publish('a'));
  }
  own.pod.send('PUB a 0\r\n\r\n');
  quiet.pod.send(publish('q'));
  await nextRound();
  expect([order, own.server.text, quiet.server.text]).toEqual(['01', 'PUB a 0\r\n\r\n', publish('q')]);
  busy[0]!.pod.send(publish('b'));
  // Another event of a waiting connection does not move it in the line.
  busy[2]!.server.send('PING\r\n');
  await nextRound();
  expect(busy[2]!.pod.socket.isPaused()).toBe(true);
  order = '';
  await clock.advance(0);
  expect([order, busy[0]!.server.text]).toEqual(['2340', publish('a') + publish('b')]);
});

test.each(['pod', 'server'] as const)(
  'what a %s sends before it closes arrives, though it has to wait',
  async (side) => {
    const { clock, connect } = memoryProxy();
    const [first, second] = [await connect(), await connect()];
    first.pod.send(publish('a').repeat(2));
    const [from, to] = side === 'pod' ? [second.pod, second.server] : [second.server, second.pod];
    const text = side === 'pod' ? publish('b') : publish('b').replaceAll('PUB a', 'MSG a 1');
    from.send(text);
    from.send(null);
    await nextRound();
    to.send(side === 'pod' ? 'PING\r\n' : 'PONG\r\n');
    await nextRound();
    expect([to.take().length < 10, to.isClosed, from.socket.isPaused()]).toEqual([true, false, true]);
    await clock.advance(0);
    expect([to.text === text, to.isClosed]).toEqual([true, true]);
  },
);

test('a turn counts bytes and operations, and the waiting sockets follow one by one without new data', () => {
  const due: (() => void)[] = [];
  const clock = Object.assign(new ManualClock(), { after: (_: number, run: () => void) => due.push(run) });
  const turns = new Turns(clock as any);
  turns.spend(2 ** 20 - 641, 1);
  expect([turns.allows(513), due.length]).toEqual([true, 0]);
  turns.spend(1, 0);
  expect(due).toHaveLength(1);
  turns.spend(0, 0);
  expect([turns.allows(513), turns.allows(512), due.length]).toEqual([false, true, 1]);
  const resumed: number[] = [];
  for (const index of [0, 1]) turns.wait(() => resumed.push(index));
  due.shift()!();
  expect(resumed).toEqual([0]);
  due.shift()!();
  expect([resumed, due.length, turns.allows(513)]).toEqual([[0, 1], 0, true]);
});

test("a server's messages count for the pod's turn, each of them once", async () => {
  const { connect } = memoryProxy();
  const { pod, server } = await connect();
  for (let count = 0; count < 20; count += 1) server.send('MSG a 1 0\r\n\r\n'.repeat(100));
  await nextRound();
  expect(pod.text.match(/MSG/g)).toHaveLength(1_700);
});
