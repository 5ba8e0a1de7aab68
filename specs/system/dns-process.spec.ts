// The built DNS process on a loopback address: when it is adopted or replaced, and what it survives.
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createConnection } from 'node:net';
import { DNS_LIMITS } from '../../actors/node/ports/dns-limits.ts';
import { connectDnsProcess, dnsProcesses, removeDnsProcess } from '../../drivers/computer/dns-process.ts';
import { RealDnsSockets } from '../../drivers/dns/real-sockets.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { resolveService } from '../support/dns.ts';

jest.setTimeout(60_000);

const clock = systemClock();
const sockets = new RealDnsSockets(clock, DNS_LIMITS);
const address = `127.54.${(process.pid >> 8) & 255}.${process.pid & 255}`;
const options = { bridge: `spec-${process.pid}`, directory: mkdtempSync('/tmp/troupe-dns-'), clock };
const connect = () =>
  connectDnsProcess(options, {
    address,
    domain: 'cluster.local',
    signal: new AbortController().signal,
    onClose() {},
  });
const resolve = () => resolveService(sockets, address, 'web.default');
const records = (ip: string) => ({
  isComplete: true,
  services: { 'default/web': { addresses: [ip], hosts: [], reverse: [], endpointPorts: [] } },
});

afterEach(async () => {
  await removeDnsProcess(options);
  expect([dnsProcesses(options.bridge), readdirSync(`${options.directory}/agent`)]).toEqual([[], []]);
});
afterAll(() => rmSync(options.directory, { recursive: true }));

test('a process of another version serves until its replacement has the records', async () => {
  await (await connect()).send(records('10.96.0.1'));
  const { version } = process;
  Object.defineProperty(process, 'version', { value: 'v99.0.0' });
  const next = await connect().finally(() => Object.defineProperty(process, 'version', { value: version }));
  // An agent sends this until it knows the Services.
  expect(await next.send({ services: {}, isComplete: false })).toEqual({});
  expect([await resolve(), dnsProcesses(options.bridge).length]).toEqual([['10.96.0.1'], 2]);
  expect(await next.send(records('10.96.0.2'))).toEqual({});
  expect([await resolve(), dnsProcesses(options.bridge).length]).toEqual([['10.96.0.2'], 1]);
});

test('the process outlives an agent that is killed in the middle of an update', async () => {
  await (await connect()).send(records('10.96.0.1'));
  const pids = dnsProcesses(options.bridge);
  await once(
    createConnection(`${options.directory}/agent/dns/control.sock`).end('{"services":').resume(),
    'close',
  );
  await (await connect()).send({ services: {}, isComplete: false });
  expect([await resolve(), dnsProcesses(options.bridge)]).toEqual([['10.96.0.1'], pids]);
});

test('a pause of the agent is not taken for a hung process', async () => {
  const reply = (await connect()).send(records('10.96.0.1'));
  await clock.sleep(0);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, DNS_LIMITS.process.silenceMs + 500);
  expect(await reply).toEqual({});
});

test('a port that is in use is reported, and taken once it is free', async () => {
  const other = await sockets.listen(
    { address, port: 53 },
    async () => undefined,
    () => {},
  );
  const connection = await connect();
  const status = await connection.send(records('10.96.0.1')).finally(() => other.close());
  expect(status.failure).toContain('EADDRINUSE');
  expect(await connection.send(records('10.96.0.1'))).toEqual({});
  expect(await resolve()).toEqual(['10.96.0.1']);
});
