// Logs, exec and port-forward through the gateway over real HTTPS, in every protocol that clients use. Includes clients
// that disconnect, do not read, or send invalid frames.
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { PodStreams } from '../../../client/pod-streams.ts';
import { newClientCertificate } from '../../../daemon/nats-server/certificate.ts';
import { SpdyConnection } from '../../../drivers/spdy/connection.ts';
import { CONTROL, controlFrame, openFrame, resetFrame } from '../../../drivers/spdy/frames.ts';
import { HeaderWriter } from '../../../drivers/spdy/headers.ts';
import { STREAM_LIMITS } from '../../../gateway/streams/limits.ts';
import { gatewayOf } from '../../support/gateway.ts';
import {
  openWebSocket,
  POD,
  SocketCommand,
  type StreamGateway,
  spdy,
  startStreamGateway,
  textOf,
  upgrade,
} from '../../support/gateway-streams.ts';
import { grantOf, rule } from '../../support/rbac.ts';
import { until } from '../../support/real-cluster.ts';

let gateway: StreamGateway;
beforeAll(async () => {
  gateway = await startStreamGateway();
});
afterAll(() => gateway.close());

const OUT = 'stdout=true&stderr=true';
const commandOf = (...words: string[]) =>
  `exec?${OUT}&${words.map((word) => `command=${encodeURIComponent(word)}`).join('&')}`;
const SEVEN = commandOf('sh', '-c', 'echo out; echo err >&2; exit 7');
const EXIT_7 = {
  status: 'Failure',
  reason: 'NonZeroExitCode',
  details: { causes: [{ reason: 'ExitCode', message: '7' }] },
};

test('returns a whole log, and applies tailLines, limitBytes and timestamps', async () => {
  const whole = await gateway.request('GET', `${POD}/log`);
  expect([whole.status, whole.headers['content-type'], whole.text]).toEqual([
    200,
    'text/plain',
    'one\ntwo\nthree\n',
  ]);
  expect((await gateway.request('GET', `${POD}/log?container=main&tailLines=1&limitBytes=3`)).text).toBe(
    'thr',
  );
  expect((await gateway.request('GET', `${POD}/log?tailLines=1&timestamps=true`)).text).toMatch(
    /^\d{4}-\S+Z three\n$/,
  );
});

test.each(['False', 'FALSE', '0', 'false&follow=true'])('%s is false in a log and in an exec', async (no) => {
  const log = await gateway.request('GET', `${POD}/log?follow=${no}&previous=${no}&timestamps=${no}`);
  expect(log.text).toBe('one\ntwo\nthree\n');
  const command = new SocketCommand(gateway, `${SEVEN}&tty=${no}&stdin=${no}`);
  expect(await command.ended()).toEqual(['out\n', 'err\n', expect.objectContaining(EXIT_7)]);
});

test('sends the response headers for a followed log before any new line is written', async () => {
  const following = await gateway.open('GET', `${POD}/log?follow=true&tailLines=0`);
  expect(following.statusCode).toBe(200);
  following.destroy();
});

test.each([
  ['log?tailLines=x', 400, 'tailLines: Invalid value: "x": must be an integer'],
  ['log?tailLines=-1', 422, 'tailLines: Invalid value: -1: must be at least 0'],
  ['log?container=no', 400, 'container no is not valid for pod web'],
  ['log?previous=true', 400, 'previous terminated container "main" in pod "web" not found'],
  ['exec?command=ls', 400, 'Upgrade request required'],
])('rejects %s', async (path, status, message) => {
  expect((await gateway.request('GET', `${POD}/${path}`)).value).toMatchObject({
    kind: 'Status',
    code: status,
    message,
  });
});

test.each(['v5.channel.k8s.io', 'v4.channel.k8s.io'])(
  'exec over %s returns the exit code',
  async (protocol) => {
    const command = new SocketCommand(gateway, SEVEN, protocol);
    expect(await command.ended()).toEqual(['out\n', 'err\n', expect.objectContaining(EXIT_7)]);
    expect([command.socket.protocol, await command.closed]).toEqual([protocol, 1000]);
  },
);

test('forwards the end of stdin and the terminal size', async () => {
  const count = new SocketCommand(gateway, `${commandOf('wc', '-c')}&stdin=true`);
  await count.send(0, 'abc\n');
  await count.send(255, Buffer.of(0));
  expect(await count.ended()).toEqual(['4\n', '', expect.objectContaining({ status: 'Success' })]);
  const size = new SocketCommand(gateway, `${commandOf('size')}&tty=true`);
  await size.send(4, '{"Width":0,"Height":0}{"Width":101,');
  await size.send(4, '"Height":41}\n');
  expect((await size.ended())[0]).toBe('41 101');
});

test('attach forwards stdin and stdout', async () => {
  const attached = new SocketCommand(gateway, `attach?${OUT}&stdin=true`);
  await attached.send(0, 'hello');
  await until('it comes back', () => attached.channels[1] === 'hello' || undefined);
  attached.socket.terminate();
});

test('exec over SPDY transfers a large input and output', async () => {
  const connection = await spdy(
    gateway,
    `${commandOf('cat')}&stdin=true`,
    'v5.channel.k8s.io, v4.channel.k8s.io',
  );
  const [error, stdin, stdout] = ['error', 'stdin', 'stdout', 'stderr'].map((streamtype) =>
    connection.open({ streamtype }),
  );
  const largeInput = Buffer.alloc(3_000_000, 'some text ');
  const input = stdin!.write(largeInput).then(() => stdin!.end());
  const back = createHash('sha1').update(await textOf(stdout!));
  await input;
  expect(back.digest('hex')).toBe(createHash('sha1').update(largeInput).digest('hex'));
  expect(JSON.parse(await textOf(error!))).toMatchObject({ status: 'Success' });
  connection.close();
});

test.each(['websocket', 'spdy'])('kills a command when its %s client disconnects', async (transport) => {
  const path = commandOf('sleep', transport);
  if (transport === 'spdy') {
    const connection = await spdy(gateway, path, 'v4.channel.k8s.io');
    for (const streamtype of ['error', 'stdout', 'stderr']) connection.open({ streamtype });
    await until('it runs', () => gateway.runningCommands.has('sleep spdy') || undefined);
    connection.close();
  } else {
    const command = new SocketCommand(gateway, path);
    await until('it runs', () => gateway.runningCommands.has('sleep websocket') || undefined);
    command.socket.terminate();
  }
  await until('it has ended', () => !gateway.runningCommands.has(`sleep ${transport}`) || undefined);
});

test('a client that does not read blocks the command, with bounded buffering', async () => {
  const command = new SocketCommand(gateway, commandOf('yes'));
  await new Promise((resolve) => command.socket.once('message', resolve));
  command.socket.pause();
  let before = -1;
  let unchangedPolls = 0;
  await until('it waits', () => {
    unchangedPolls = before === gateway.writtenBytes() ? unchangedPolls + 1 : 0;
    before = gateway.writtenBytes();
    return unchangedPolls === 5 || undefined;
  });
  // One flow control window plus the kernel's socket buffers.
  expect(before).toBeLessThan(16 * 1024 * 1024);
  command.socket.terminate();
});

const WEB_SOCKET = {
  Upgrade: 'websocket',
  'Sec-WebSocket-Version': '13',
  'Sec-WebSocket-Key': 'AAAAAAAAAAAAAAAAAAAAAA==',
};
const V5 = { ...WEB_SOCKET, 'Sec-WebSocket-Protocol': 'v5.channel.k8s.io' };

test.each([
  ['no such container', `${SEVEN}&container=no`, V5, 400, 'container no is not valid for pod web'],
  [
    'no streams requested',
    'exec?command=ls',
    V5,
    400,
    'you must specify at least 1 of stdin, stdout, stderr',
  ],
  [
    'an unsupported subprotocol',
    SEVEN,
    { ...V5, 'Sec-WebSocket-Protocol': 'v1' },
    400,
    'unable to upgrade: the client offers [v1], the server [v5.channel.k8s.io v4.channel.k8s.io ' +
      'v4.base64.channel.k8s.io channel.k8s.io base64.channel.k8s.io]',
  ],
  ['an unsupported Upgrade header', SEVEN, { Upgrade: 'h2c' }, 400, 'Upgrade request required'],
  [
    'a cross-origin request',
    SEVEN,
    { ...V5, Origin: 'https://example.com' },
    403,
    'cross-origin stream requests are not allowed with a client certificate: use a bearer token',
  ],
  [
    'a bad key',
    SEVEN,
    { ...V5, 'Sec-WebSocket-Key': 'x' },
    400,
    'Missing or invalid Sec-WebSocket-Key header',
  ],
  [
    'a method that writes',
    'eviction',
    { Upgrade: 'SPDY/3.1' },
    404,
    'the server could not find the requested resource',
  ],
])('rejects an upgrade with %s as an HTTP error', async (_, path, headers, status, message) => {
  const { answer, text } = await upgrade(gateway, path, headers);
  expect([answer.statusCode, JSON.parse(text).message]).toEqual([status, message]);
});

test('a write with a body and a request for an upgrade is not applied', async () => {
  const maps = '/api/v1/namespaces/default/configmaps';
  const body = { metadata: { name: 'upgraded' } };
  const headers = { Connection: 'Upgrade', Upgrade: 'websocket' };
  expect((await gateway.request('POST', maps, { body, headers })).status).toBe(404);
  expect((await gateway.request('GET', `${maps}/upgraded`)).status).toBe(404);
});

test('a read that has no stream ignores the request for an upgrade', async () => {
  const { answer, text } = await upgrade(gateway, 'status', V5);
  expect([answer.statusCode, JSON.parse(text).kind]).toEqual([200, 'Pod']);
  const badKey = await upgrade(gateway, 'log?follow=true', { ...WEB_SOCKET, 'Sec-WebSocket-Key': 'x' });
  expect(badKey.answer.statusCode).toBe(400);
});

test.each([
  ['exec', SEVEN],
  ['attach', `attach?${OUT}`],
  ['portforward', 'portforward?ports=80'],
])('a WebSocket to %s opens with GET, but needs the verb create', async (subresource, path) => {
  const statusWith = async (verb: string) => {
    const name = `may-${verb}-${subresource}`;
    await gateway.cluster.apply(grantOf(name, [rule(verb, `pods/${subresource}`)]));
    const user = await newClientCertificate(gateway.authority, { name, groups: [] }, Date.now(), 600_000);
    const headers = { ...V5, 'Sec-WebSocket-Protocol': 'v4.channel.k8s.io' };
    const { answer, socket } = await upgrade(gateway, path, headers, user);
    socket?.destroy();
    return answer.statusCode;
  };
  expect([await statusWith('get'), await statusWith('create')]).toEqual([403, 101]);
});

const pairOf = (port: string, requestid: string) =>
  ['error', 'data'].map((streamtype) => ({ streamtype, port, requestid }));

test('forwards many concurrent connections, and a refused one gets an error without affecting the others', async () => {
  const connection = await spdy(gateway, 'portforward', 'portforward.k8s.io');
  const open = (port: string, id: string) => pairOf(port, id).map((headers) => connection.open(headers));
  const [, longLived] = open('80', 'lasting');
  const results = Array.from({ length: 20 }, async (_, at) => {
    const [error, data] = open('80', String(at));
    await data!.write(Buffer.from(`hello ${at}`));
    await data!.end();
    return [await textOf(data!), await textOf(error!)];
  });
  expect(await Promise.all(results)).toEqual(results.map((_, at) => [`hello ${at}`, '']));
  const [error, data] = open('81', 'refused');
  expect([await textOf(data!), await textOf(error!)]).toEqual(['', expect.stringContaining('refused')]);
  const [wrong] = open('99999', 'wrong');
  expect([await textOf(wrong!), wrong!.signal.aborted]).toEqual(['', true]);
  await longLived!.write(Buffer.from('still there'));
  await longLived!.end();
  expect(await textOf(longLived!)).toBe('still there');
  connection.close();
});

test('the connections of a session do not reach a pod that has replaced its own', async () => {
  const own = await startStreamGateway();
  const echo = async (connection: SpdyConnection, id: string) => {
    const [error, data] = pairOf('80', id).map((headers) => connection.open(headers));
    await data!.write(Buffer.from('hello'));
    await data!.end();
    return [await textOf(data!), await textOf(error!)];
  };
  try {
    const before = await spdy(own, 'portforward', 'portforward.k8s.io');
    expect(await echo(before, '0')).toEqual(['hello', '']);
    await own.cluster.delete('pods', 'web', { gracePeriodSeconds: 0 });
    await until('the pod is gone', async () => (await own.request('GET', POD)).status === 404 || undefined);
    const spec = { containers: [{ name: 'main', image: 'web' }] };
    await own.cluster.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec });
    await own.cluster.pod('web').until(({ status }) => status?.phase === 'Running');
    expect(await echo(before, '1')).toEqual(['', 'pods "web" not found']);
    expect(await echo(await spdy(own, 'portforward', 'portforward.k8s.io'), '0')).toEqual(['hello', '']);
  } finally {
    await own.close();
  }
});

test('a connection opens with the first stream of its pair, and closes if that is reset', async () => {
  const open = jest.spyOn(PodStreams.prototype, 'open');
  const connection = await spdy(gateway, 'portforward', 'portforward.k8s.io');
  const error = connection.open(pairOf('80', '0')[0]!);
  const stream = await until('the connection has opened', () => open.mock.results[0]?.value);
  open.mockRestore();
  const otherPort = connection.open(pairOf('8080', '0')[1]!);
  expect([await textOf(otherPort), otherPort.signal.aborted, stream.signal.aborted]).toEqual([
    '',
    true,
    false,
  ]);
  error.reset();
  await stream.done;
  connection.close();
});

/** Builds a client WebSocket frame with an all-zero mask. */
const message = (bytes: Buffer) => Buffer.concat([Buffer.of(0x82, 0x80 | bytes.length, 0, 0, 0, 0), bytes]);

test('tunnels SPDY through a WebSocket with arbitrary message boundaries', async () => {
  const protocol = 'SPDY/3.1+portforward.k8s.io';
  const { answer, socket } = await upgrade(gateway, 'portforward', {
    ...WEB_SOCKET,
    'Sec-WebSocket-Protocol': protocol,
  });
  expect(answer.headers['sec-websocket-protocol']).toBe(protocol);
  const opening = openFrame(1, new HeaderWriter().block(pairOf('80', '0')[0]!));
  for (const byte of opening) socket!.write(message(Buffer.of(byte)));
  const [reply] = (await new Promise<Buffer[]>((resolve) =>
    socket!.once('data', (...data) => resolve(data)),
  )) as [Buffer];
  // A WebSocket message with the SPDY reply that accepts stream 1.
  expect([reply[0], reply.readUInt32BE(2), reply.readUInt32BE(10)]).toEqual([0x82, 0x80030002, 1]);
  socket!.destroy();
});

test('invalid frames close only their own connection', async () => {
  const garbage = Buffer.alloc(5_000, 0xff);
  const upgrades = [
    ['portforward', { Upgrade: 'SPDY/3.1', 'X-Stream-Protocol-Version': 'portforward.k8s.io' }],
    [SEVEN, { Upgrade: 'SPDY/3.1', 'X-Stream-Protocol-Version': 'v4.channel.k8s.io' }],
    ['portforward', { ...WEB_SOCKET, 'Sec-WebSocket-Protocol': 'SPDY/3.1+portforward.k8s.io' }],
    [commandOf('sleep', 'rubbish'), V5],
  ] as const;
  for (const [path, headers] of upgrades) {
    const { socket } = await upgrade(gateway, path, headers);
    socket!.on('error', () => {});
    socket!.resume();
    socket!.write(garbage);
    await new Promise((resolve) => socket!.once('close', resolve));
  }
  await until('its command has ended', () => !gateway.runningCommands.has('sleep rubbish') || undefined);
  expect((await gateway.request('GET', `${POD}/log`)).status).toBe(200);
});

describe('a client that leaves after sending input', () => {
  const save = (name: string) => `${commandOf('save', name)}&stdin=true`;
  const savedBy = (name: string) => until('the command has ended', () => gateway.saved.get(name));
  async function open(path: string, protocol = 'v4.channel.k8s.io') {
    const socket = openWebSocket(gateway, `${POD}/${path}`, protocol ? [protocol] : []);
    await once(socket, 'open');
    return socket;
  }
  afterEach(() => jest.restoreAllMocks());

  test.each(['v5.channel.k8s.io', 'v4.channel.k8s.io', 'v4.base64.channel.k8s.io', 'channel.k8s.io', ''])(
    'after a close frame of "%s", the command reads all of it and finishes',
    async (protocol) => {
      const socket = await open(save(`whole ${protocol}`), protocol);
      const part = protocol.includes('base64') ? `0${btoa('x'.repeat(100_000))}` : Buffer.alloc(100_001);
      for (let count = 0; count < 30; count += 1) socket.send(part);
      socket.close(protocol ? 1_000 : undefined);
      expect(await savedBy(`whole ${protocol}`)).toEqual({ bytes: 3_000_000, isKilled: false });
    },
  );

  test('input that waits for the command arrives after the client has closed its socket', async () => {
    let startReading!: () => void;
    gateway.control.mayRead = new Promise((resolve) => {
      startReading = resolve;
    });
    const { socket } = await upgrade(gateway, save('late'), V5);
    await once(socket!, 'data');
    const frames = Array<Buffer>(16_000).fill(message(Buffer.alloc(101)));
    await new Promise((resolve) =>
      socket!.write(Buffer.concat([...frames, Buffer.of(0x88, 0x80, 0, 0, 0, 0)]), resolve),
    );
    await once(socket!.destroy(), 'close');
    startReading();
    expect(await savedBy('late')).toEqual({ bytes: 1_600_000, isKilled: false });
  });

  test.each<[string, string, number | undefined]>([
    ['a lost connection', '', undefined],
    ['a close frame with an error', '', 1_011],
    ['a terminal', '&tty=true', 1_000],
  ])('with %s, the command is killed and sees no end of input', async (name, more, code) => {
    const socket = await open(save(name) + more);
    await new Promise((resolve) => socket.send(Buffer.alloc(10), resolve));
    if (code) socket.close(code);
    else socket.terminate();
    expect((await savedBy(name)).isKilled).toBe(true);
  });

  test.each([
    ['without input', '', STREAM_LIMITS.finishMs],
    ['that does not finish in time', '&stdin=true', 50],
  ])('a clean close kills a command %s', async (name, more, finishMs) => {
    jest.replaceProperty(STREAM_LIMITS as { finishMs: number }, 'finishMs', finishMs);
    const socket = await open(commandOf('sleep', name) + more);
    await until('it runs', () => gateway.runningCommands.has(`sleep ${name}`) || undefined);
    socket.close(1_000);
    await until('it has ended', () => !gateway.runningCommands.has(`sleep ${name}`) || undefined);
  });

  const goAway = controlFrame(CONTROL.goAway, Buffer.alloc(8));
  test.each([
    ['a GOAWAY', [goAway], false],
    ['a reset before the GOAWAY', [resetFrame(3), goAway], true],
    ['no GOAWAY', [], true],
  ])('over SPDY, only a clean close lets the command finish: %s', async (name, frames, isKilled) => {
    const headers = { Upgrade: 'SPDY/3.1', 'X-Stream-Protocol-Version': 'v4.channel.k8s.io' };
    const { socket } = await upgrade(gateway, save(name), headers);
    const connection = new SpdyConnection(socket!, Buffer.alloc(0));
    const [, stdin] = ['error', 'stdin', 'stdout', 'stderr'].map((streamtype) =>
      connection.open({ streamtype }),
    );
    await stdin!.write(Buffer.alloc(1_000_000));
    // This writes the queued frames.
    connection.ping();
    socket!.end(Buffer.concat(frames));
    expect(await savedBy(name)).toEqual({ bytes: isKilled ? expect.any(Number) : 1_000_000, isKilled });
  });
});

test('a command does not start if its client has left while it waited', async () => {
  const { open } = PodStreams.prototype;
  const socket = openWebSocket(gateway, `${POD}/${commandOf('sleep', 'late')}&stdin=true`);
  socket.on('error', () => {});
  const start = new Promise((resolve) => {
    jest.spyOn(PodStreams.prototype, 'open').mockImplementationOnce(async function (
      this: PodStreams,
      ...args
    ) {
      socket.terminate();
      await Promise.race([once(args[3]!, 'abort'), setTimeout(3_000, undefined, { ref: false })]);
      const opening = open.apply(this, args);
      resolve(opening);
      return opening;
    });
  });
  await expect(start.finally(() => jest.restoreAllMocks())).rejects.toThrow();
});

test('a gateway shutdown ends running commands with ServiceUnavailable', async () => {
  const other = await gatewayOf(gateway.cluster);
  const command = new SocketCommand(other, commandOf('sleep', 'other'));
  await until('it runs', () => gateway.runningCommands.has('sleep other') || undefined);
  await other.stop();
  const message = 'the stream was closed because the server is shutting down';
  expect(await command.ended()).toEqual([
    '',
    '',
    expect.objectContaining({ reason: 'ServiceUnavailable', message }),
  ]);
  await until('it has ended', () => !gateway.runningCommands.has('sleep other') || undefined);
});
