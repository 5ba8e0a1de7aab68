// Each pod gets a turn of a bounded number of bytes, whatever its number of connections.
import { setImmediate as nextRound } from 'node:timers/promises';
import { Turns } from '../../../../drivers/network/nats-isolation/turns.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { memoryProxy } from '../../../support/memory-nats-proxy.ts';

/** Two of these fill a turn. */
const publish = (letter: string) => `PUB a 65536\r\n${letter.repeat(65_536)}\r\n`;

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
    const text = side === 'pod' ? publish('b') : publish('b').replace('PUB a', 'MSG a 1');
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

test('a turn resumes only the sockets that it has room for, and the rest follow without new data', () => {
  const due: (() => void)[] = [];
  const clock = Object.assign(new ManualClock(), { after: (_: number, run: () => void) => due.push(run) });
  const turns = new Turns(clock as any);
  expect([turns.take(131_071), due.length]).toEqual([true, 0]);
  expect([turns.take(1), turns.take(513), turns.take(512), due.length]).toEqual([true, false, true, 1]);
  const resumed: number[] = [];
  for (const index of [0, 1, 2]) turns.wait(65_536, () => resumed.push(index));
  due.shift()!();
  expect(resumed).toEqual([0, 1]);
  due.shift()!();
  expect([resumed, due.length, turns.take(1_000)]).toEqual([[0, 1, 2], 0, true]);
});
