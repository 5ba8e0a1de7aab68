// The proxy's counters over time, and their limits.
import { PodRecord } from '../../../drivers/network/nats-isolation/pod-record.ts';
import { patternOf } from '../../../drivers/network/nats-isolation/rules.ts';
import { Session } from '../../../drivers/network/nats-isolation/session.ts';
import { Scanner } from '../../../messaging/nats/scanner.ts';

let nowMs = 0;
const advance = (ms: number) => (nowMs += ms);

beforeEach(() => {
  for (const clock of [Date, performance]) jest.spyOn(clock, 'now').mockImplementation(() => nowMs);
});
afterEach(() => jest.restoreAllMocks());

/** `send` returns the proxy's refusals. */
function connectionOf(record = new PodRecord(() => {})) {
  const publish = patternOf(['_INBOX.>', 'back', '$JS.>']);
  const session = new Session(record, {
    inbox: '_INBOX.pod.',
    publish,
    subscribe: patternOf(),
    isInboxOnly: false,
  });
  const direction = (visit: Session['fromPod']) => (text: string) => {
    const refusals: string[] = [];
    const scanner = new Scanner({
      needs: (message) => session.needs(message),
      visit: (operation) => refusals.push(visit(operation) ?? '') > 0,
      write() {},
    });
    scanner.maxPayloadBytes = 1_000;
    session.tick();
    scanner.scan(Buffer.from(text));
    return refusals.filter(Boolean);
  };
  const send = direction((operation) => session.fromPod(operation));
  const receive = direction((operation) => void session.fromServer(operation));
  return { record, send, receive };
}

const request = (reply: string, id = 1) => `MSG a ${id} ${reply} 0\r\n\r\n`;
const publish = (...subjects: string[]) => `PUB ${subjects.join(' ')} 0\r\n\r\n`;
const times = (count: number, textOf: (index: number) => string) =>
  Array.from({ length: count }, (_, index) => textOf(index)).join('');

test('times the first reply to each request, on any connection, also if they share a reply subject', () => {
  const { record, send, receive } = connectionOf();
  send('SUB a 1\r\n');
  for (let sent = 0; sent < 3; sent += 1) {
    receive(request('_INBOX.x'));
    advance(40);
  }
  connectionOf(record).send(publish('_INBOX.x').repeat(4));
  const latency = { sumMs: 240, buckets: [0, 0, 0, 0, 0, 1, 1, 1, 0, 0, 0, 0, 0] };
  expect(record.read().subscriptions).toMatchObject([{ requests: 3, replies: 3, latency }]);
});

test('a request is unanswered after 30 s, also if the server refuses its reply, and then leaves the recent counts', () => {
  const { record, send, receive } = connectionOf();
  send('SUB a 1\r\n');
  receive(request('_INBOX.x') + request('private.x'));
  send(publish('private.x'));
  advance(29_000);
  expect(record.read()).toMatchObject({ unanswered: 0, replies: 0, recent: { requests: 2 } });
  advance(1_000);
  expect(record.read()).toMatchObject({ unanswered: 2, failedAt: Date.now() });
  advance(31_000);
  expect(record.read().recent).toMatchObject({ requests: 0, unanswered: 2 });
  advance(30_000);
  expect(record.read()).toMatchObject({ requests: 2, unanswered: 2, recent: { unanswered: 0 } });
});

test.each([
  ['Nats-Service-Error: no such item\r\nNats-Service-Error-Code: 404', 'succeededAt'],
  ['Nats-Service-Error: 404\r\nNats-Service-Error-Code: 500', 'failedAt'],
  ['Nats-Service-Error-Code: 4000', 'failedAt'],
  ['Nats-Service-Error: no', 'failedAt'],
])('a reply with %j is an error, and sets %s', (lines, time) => {
  const { record, send, receive } = connectionOf();
  const headers = `NATS/1.0\r\n${lines}\r\n\r\n`;
  send('SUB a 1\r\n');
  receive(request('_INBOX.x'));
  send(`HPUB _INBOX.x ${headers.length} ${headers.length}\r\n${headers}\r\n`);
  const times = { succeededAt: undefined, failedAt: undefined, [time]: Date.now() };
  const callerErrors = Number(time === 'succeededAt');
  expect(record.read().subscriptions).toMatchObject([{ errors: 1, callerErrors, ...times }]);
});

test('times the last delivery of a batch until its ack, and gives up on one that has none', () => {
  const { record, send, receive } = connectionOf();
  const ack = (sequence: number) => `$JS.ACK.ORDERS.work.1.${sequence}.${sequence}.1700000000000000000.0`;
  const ackMs = () => record.read().consumers[0]!.ackMs;
  receive(request(ack(1)));
  advance(61_000);
  expect(ackMs()).toBeUndefined();
  receive(request(ack(2)) + request(ack(3)));
  for (const sequence of [2, 3]) {
    advance(500);
    send(publish(ack(sequence)));
  }
  expect(ackMs()).toBeCloseTo(1_000);
});

test('a late reply counts, and gives further requests of that subscription twice its time', () => {
  const { record, send, receive } = connectionOf();
  send('SUB a 1\r\n');
  for (const reply of ['_INBOX.x', '_INBOX.y']) {
    receive(request(reply));
    advance(45_000);
    send(publish(reply));
  }
  expect(record.read().subscriptions).toMatchObject([{ replies: 2, unanswered: 1, unansweredInRow: 0 }]);
  receive(request('_INBOX.z'));
  advance(90_000);
  expect(record.read().subscriptions).toMatchObject([{ unanswered: 2, unansweredInRow: 1 }]);
});

test('a report of progress is a success, but no ack', () => {
  const { record, send } = connectionOf();
  send('PUB $JS.ACK.S.c.2.1.1.1.0 4\r\n+WPI\r\n');
  expect(record.read().consumers).toMatchObject([{ acks: 0, succeededAt: Date.now() }]);
});

test.each([
  [
    'CREATE.S.c.orders.new',
    { deliver_subject: '_INBOX.pod.a' },
    [{ stream: 'S', consumer: 'c', isOpen: true }],
  ],
  ['DURABLE.CREATE.S.c', { deliver_subject: '_INBOX.pod.a' }, [{ consumer: 'c', isOpen: true }]],
  ['CREATE.S', { deliver_subject: '_INBOX.pod.a' }, [{ stream: 'S', isOpen: true }]],
  ['CREATE.S.c', { deliver_subject: 'back' }, []],
  ['CREATE.S.c', {}, []],
])('a new consumer is open only if it delivers to the inbox: %s %j', (verb, config, consumers) => {
  const { record, send } = connectionOf();
  const body = JSON.stringify({ config });
  send(`PUB $JS.API.CONSUMER.${verb} ${body.length}\r\n${body}\r\n`);
  expect(record.read().consumers).toMatchObject(consumers);
});

test('one reply answers a request that has reached two subscriptions', () => {
  const { record, send, receive } = connectionOf();
  send('SUB * 1\r\nSUB a q 2\r\n');
  receive(request('_INBOX.x', 1) + request('_INBOX.x', 2));
  send(publish('_INBOX.x'));
  advance(30_000);
  expect(record.read()).toMatchObject({ unanswered: 0, subscriptions: [{ replies: 1 }, { replies: 1 }] });
});

test('a received reply subject can be passed on for two minutes, by that pod alone', () => {
  const { send, receive } = connectionOf();
  const forward = publish('back', 'answers');
  expect(send(forward)).toHaveLength(1);
  receive(request('answers'));
  expect(connectionOf().send(forward)).toHaveLength(1);
  advance(119_000);
  expect(send(forward + forward)).toEqual([]);
  advance(1_000);
  expect(send(forward)).toHaveLength(1);
});

test('a subscription closes after its last message', () => {
  const { record, send, receive } = connectionOf();
  send('SUB a 1\r\nUNSUB 1 2\r\n');
  const isOpenAfterMessage = () => receive('MSG a 1 0\r\n\r\n') && record.read().subscriptions[0]!.isOpen;
  expect([isOpenAfterMessage(), isOpenAfterMessage()]).toEqual([true, false]);
});

test("the lists are bounded, and the pod's own counts stay complete", () => {
  const { record, send, receive } = connectionOf();
  const long = 'x'.repeat(1_000);
  send(times(300, (id) => `SUB ${id}.${long} ${id}\r\n${publish('back', `${id}.${long}`)}`));
  receive(times(3_000, (index) => request(`${index}.${long}`, index % 300)));
  receive(times(100, (index) => request(`$JS.ACK.S.${index}${long}.1.1.1.1.0`)));
  advance(30_000);
  const traffic = record.read();
  const { subscriptions, consumers, refusals } = traffic;
  expect([subscriptions.length, consumers.length, refusals.length]).toEqual([256, 64, 16]);
  expect(traffic).toMatchObject({ requests: 3_000, deliveries: 100, unanswered: 1_851 });
  expect(JSON.stringify(traffic)).not.toContain('x'.repeat(257));
  expect([0, 2_999].map((index) => send(publish('back', `${index}.${long}`)).length)).toEqual([1, 0]);
});

test('a payload passes as a part of the chunk that it came in', () => {
  const written: Buffer[] = [];
  const scanner = new Scanner({ needs: () => 0, visit: () => true, write: (bytes) => written.push(bytes) });
  scanner.maxPayloadBytes = 10;
  const chunks = ['PING\r\nPUB a 10\r\n012', '345', '6789\r\nPING\r\n'].map((text) =>
    Buffer.alloc(text.length, text),
  );
  for (const chunk of chunks) scanner.scan(chunk);
  expect(
    written.map((piece, index) => piece.equals(chunks[index]!) && piece.buffer === chunks[index]!.buffer),
  ).toEqual([true, true, true]);
});
