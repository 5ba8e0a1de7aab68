// The NATS adapter against a scripted server, for replies and timings that a real server does not produce on demand.
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { isStoreFull } from '../../../messaging/buckets.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { connectNats, type NatsWorld } from '../../../messaging/nats/index.ts';
import { reconnectPolicy } from '../../../messaging/nats/reconnect.ts';
import { silentTrace, systemClock, systemRandom } from '../../../messaging/system/index.ts';
import { Arrivals, codeOf, text, untilStatus } from '../../conformance/worlds.ts';

const NO_RESPONDERS = 'no responders';
const SILENCE = 'silence';
type Reply = object | string;
const STREAM = { config: { max_msgs_per_subject: 64, storage: 'file', max_age: 0, num_replicas: 1 } };

let server: Server;
let socket: Socket;
let nats: NatsWorld;
/** The subjects of the messages that the server received. */
let received: Arrivals<string>;
/** Replies by subject, each used once. The second of a pair arrives just before the reply to the next request. */
let script: Record<string, Reply[]>;
let deniesInbox: boolean;
let inbox: string;

const deny = (what: string, subject: string) =>
  socket.write(`-ERR 'Permissions Violation for ${what} to "${subject}"'\r\n`);

function serve(accepted: Socket): void {
  socket = accepted.on('error', () => {});
  const info = { server_id: 'S', version: '2.11.0', max_payload: 1_048_576, headers: true, cluster: 'c' };
  socket.write(`INFO ${JSON.stringify(info)}\r\n`);
  let sid = '';
  let late = '';
  createInterface({ input: socket })
    .on('error', () => {})
    .on('line', (line) => {
      const [verb, subject = '', third = ''] = line.split(' ');
      if (verb === 'PING') socket.write('PONG\r\n');
      if (verb === 'SUB') [inbox, sid] = [subject, third];
      if (verb === 'SUB' && deniesInbox) deny('Subscription', subject);
      if (verb !== 'PUB' && verb !== 'HPUB') return;
      received.add(subject);
      const next = script[subject]?.shift() ?? (subject.includes('STREAM.INFO') ? STREAM : SILENCE);
      const [reply, second] = Array.isArray(next) ? [next[0], JSON.stringify(next[1])] : [next];
      if (late) socket.write(late);
      late = second ? `MSG ${third} ${sid} ${second.length}\r\n${second}\r\n` : '';
      const body = typeof reply === 'string' ? reply : JSON.stringify(reply);
      if (reply === NO_RESPONDERS) socket.write(`HMSG ${third} ${sid} 16 16\r\nNATS/1.0 503\r\n\r\n\r\n`);
      else if (reply !== SILENCE) socket.write(`MSG ${third} ${sid} ${body.length}\r\n${body}\r\n`);
    });
}

async function open(): Promise<void> {
  const servers = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
  nats = await connectNats({ servers, name: 'spec', writeTimeoutMs: 30_000, ...ports });
}

beforeEach(async () => {
  [received, script, deniesInbox] = [new Arrivals(), {}, false];
  server = createServer(serve).listen(0, '127.0.0.1');
  await once(server, 'listening');
});

afterEach(async () => {
  jest.restoreAllMocks();
  await nats.close();
  server.close();
});

const apiError = (code: number, err_code: number | undefined, description: string) => ({
  error: { code, err_code, description },
});
const sent = (subject: string) => received.all.filter((one) => one === subject).length;
const request = () => nats.bus.request('work', text(''), { timeoutMs: 30_000 });

describe.each([
  ['the first attempt', []],
  ['a copy sent after "no responders"', [NO_RESPONDERS]],
])('the reply to %s of a write', (_name, before) => {
  test.each<[string, string, Reply]>([
    ['a wrong revision', 'STALE_REVISION', apiError(400, 10071, 'wrong last sequence: 7')],
    ['a size limit', 'TOO_LARGE', apiError(400, 10054, 'message size exceeds maximum allowed')],
    ['a full bucket', 'full', apiError(503, 10077, 'maximum bytes exceeded')],
    ['a full account', 'full', apiError(400, 10002, 'resource limits exceeded for account')],
    ['an I/O error', 'UNSURE', apiError(503, 10077, 'write 1.blk: no space left on device')],
    ['a full replica', 'UNSURE', apiError(503, 10023, 'insufficient resources')],
    ['a replica out of sequence', 'UNSURE', apiError(503, 10063, 'expected stream sequence does not match')],
    ['a lost leader', 'UNSURE', apiError(503, 10008, 'JetStream system temporarily unavailable')],
    ['a Raft error', 'UNSURE', apiError(503, undefined, 'raft: not leader')],
    ['text', 'UNSURE', 'hello'],
  ])('with %s is %s, and the write is not sent again', async (_what, expected, reply) => {
    await open();
    const bucket = await nats.store.bucket('b');
    script['$KV.b.k'] = [...before, reply, apiError(400, 10071, 'wrong last sequence: 2')];
    const error = await bucket.update('k', text('v'), 1).catch((caught) => caught);
    expect([isStoreFull(error) ? 'full' : error.code, sent('$KV.b.k')]).toEqual([
      expected,
      before.length + 1,
    ]);
  });
});

test('a request is not sent while its inbox is denied, and is sent once it is allowed', async () => {
  deniesInbox = true;
  await open();
  expect([await codeOf(request()), await codeOf(request())]).toEqual(['FORBIDDEN', 'FORBIDDEN']);
  deniesInbox = false;
  script.work = [{}];
  await request();
  expect(sent('work')).toBe(1);
});

test('an inbox that is denied later leaves the calls in flight with an unknown outcome', async () => {
  await open();
  const bucket = await nats.store.bucket('b');
  const codes = [codeOf(request()), codeOf(bucket.delete('k', 1))];
  await received.until((all) => all.includes('$KV.b.k'));
  deny('Subscription', inbox);
  expect(await Promise.all(codes)).toEqual(['TIMEOUT', 'UNSURE']);
});

test('a denied request does not fail an earlier one that was delivered', async () => {
  await open();
  const [earlier, later] = [codeOf(request()), codeOf(request())];
  await received.count(2);
  deny('Publish', 'work');
  expect(await later).toBe('FORBIDDEN');
  socket.destroy();
  expect(await earlier).toBe('TIMEOUT');
});

describe('a stream that another process creates at the same time', () => {
  const OVERLAP = apiError(400, 10065, 'subjects overlap with an existing stream');
  const CREATE = '$JS.API.STREAM.CREATE.KV_b';
  beforeEach(async () => {
    await open();
    script['$JS.API.STREAM.INFO.KV_b'] = [apiError(404, 10059, 'stream not found')];
  });

  test('opens although the server first reports that it overlaps itself', async () => {
    script[CREATE] = [OVERLAP, STREAM];
    expect(await codeOf(nats.store.bucket('b'))).toBe('none');
    script[CREATE] = [OVERLAP, { config: { ...STREAM.config, subjects: ['b'] } }];
    expect(await codeOf(jetStreamOf(nats.store).createStream('KV_b', ['b']))).toBe('none');
  });

  test('is refused if it overlaps another stream', async () => {
    script[CREATE] = [OVERLAP, OVERLAP];
    await expect(nats.store.bucket('b')).rejects.toThrow('stream KV_b: subjects overlap');
    expect(sent(CREATE)).toBe(2);
  });
});

test('the client reconnects after the system clock steps back by a day', async () => {
  const { now } = Date;
  const ahead = jest.spyOn(Date, 'now').mockImplementation(() => now() + 86_400_000);
  await open();
  ahead.mockRestore();
  socket.destroy();
  await untilStatus(nats.bus, 'disconnected');
  await untilStatus(nats.bus, 'connected');
  script.work = [{}];
  expect(await codeOf(request())).toBe('none');
});

test('reconnection tries each server in turn and then waits', () => {
  let nowMs = 0;
  const clock = { ...systemClock(), monotonic: () => nowMs };
  const policy = reconnectPolicy({ clock, random: systemRandom() }, { since: 0 });
  const pool = ['a', 'b', 'c'].map((listen) => ({ listen })) as never;
  const attempt = () => {
    nowMs += 1;
    return [policy.reconnectToServer!(pool, null), policy.reconnectDelayHandler!() > 0];
  };
  expect([attempt(), attempt(), attempt()]).toEqual([
    [{ listen: 'a' }, false],
    [{ listen: 'b' }, false],
    [{ listen: 'c' }, true],
  ]);
  nowMs += 100;
  expect(policy.reconnectDelayHandler!()).toBeLessThan(0);
});

describe('a read of a replicated bucket', () => {
  const GET = '$JS.API.STREAM.MSG.GET.KV_r';
  const at = (seq: number) => ({ message: { subject: '$KV.r.k', seq, time: '2026-01-01T00:00:00Z' } });
  const none = apiError(404, 10037, 'no message found');

  /** One of the three replicas has been silent for `silentMs`. */
  async function replicated(silentMs: number, replies: Reply[]) {
    script['$JS.API.STREAM.INFO.KV_r'] = Array(20).fill({
      config: { ...STREAM.config, storage: 'memory', num_replicas: 3 },
      state: { last_seq: 9 },
      cluster: { leader: 'a', replicas: [{ active: 1, current: true }, { active: silentMs * 1e6 }] },
    });
    script['$JS.API.STREAM.MSG.DELETE.KV_r'] = Array(20).fill({});
    script[GET] = replies;
    await open();
    return nats.store.bucket('r');
  }

  test.each([
    ['an old value', at(3)],
    ['no value', none],
  ])('is repeated while a former leader replies first with %s', async (_, stale) => {
    const bucket = await replicated(8_000, [...Array(3).fill([stale, at(9)]), at(9)]);
    expect((await bucket.get('k', { confirmed: true }))?.revision).toBe(9);
  });

  test('finds the next entry that a former leader lacks', async () => {
    const bucket = await replicated(8_000, [[none, at(9)], at(9)]);
    await bucket.lastRevision();
    expect((await bucket.next!('>', 4))?.revision).toBe(9);
  });

  test.each([
    ['the same entry', at(9)],
    ['an error', apiError(503, 10008, 'JetStream system temporarily unavailable')],
  ])('is not repeated if another server replies with %s', async (_, second) => {
    const bucket = await replicated(8_000, [[at(9), second]]);
    expect((await bucket.get('k', { confirmed: true }))?.revision).toBe(9);
  });

  test('needs one barrier while every replica is in contact', async () => {
    const bucket = await replicated(1, [at(9)]);
    await bucket.get('k', { confirmed: true });
    expect(script['$JS.API.STREAM.MSG.DELETE.KV_r']).toHaveLength(19);
  });
});
