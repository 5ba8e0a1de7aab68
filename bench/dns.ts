// Measures the query rate and latency of a node's DNS process. The baseline is dnsmasq, queried by the same client in
// the same run. Needs root.
import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { encode } from 'dns-packet';
import { connectDnsProcess, removeDnsProcess } from '../actors/node/agent/real/dns-process.ts';
import { DNS_LIMITS } from '../actors/node/drivers/dns/limits.ts';
import { systemClock } from '../messaging/system/index.ts';
import { type Figure, quantile } from './figures.ts';

/** A loopback address on which no resolver of the computer listens. */
const ADDRESS = '127.53.0.1';
const SERVICES = 1_000;
const IN_FLIGHT = 32;
const WARM_MS = 1_000;
const LOAD_MS = 4_000;
const QUERY_TIMEOUT_MS = 1_000;

interface Sample {
  readonly rate: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

const nameOf = (index: number) => `s${index}.default.svc.cluster.local`;
const addressOf = (index: number) => `10.96.${index >> 8}.${index & 255}`;

/** `dns-queries-…`: A records of Services over UDP. Baseline: dnsmasq with the same names in a hosts file. */
export async function dnsQueries(): Promise<Figure[]> {
  const ours = await withTroupeDns(sendQueries);
  const theirs = await withDnsmasq(sendQueries);
  return [
    { name: 'dns-queries-rate', value: ours.rate, unit: '/s', baseline: theirs.rate },
    { name: 'dns-queries-p50', value: ours.p50Ms, unit: 'ms', baseline: theirs.p50Ms },
    { name: 'dns-queries-p99', value: ours.p99Ms, unit: 'ms', baseline: theirs.p99Ms },
  ];
}

async function withTroupeDns(measure: (port: number) => Promise<Sample>): Promise<Sample> {
  const services = Array.from({ length: SERVICES }, (_, index) => [
    `default/s${index}`,
    { addresses: [addressOf(index)], hosts: [], reverse: [], endpointPorts: [] },
  ]);
  const directory = mkdtempSync('/tmp/troupe-bench-dns-');
  const options = { bridge: `bench-${process.pid}`, directory, clock: systemClock() };
  const { signal } = new AbortController();
  try {
    const connection = await connectDnsProcess(options, {
      address: ADDRESS,
      domain: 'cluster.local',
      signal,
      onClose: () => {},
    });
    const { failure } = await connection.send({ services: Object.fromEntries(services), isComplete: true });
    connection.close();
    if (failure) throw new Error(failure);
    return await measure(DNS_LIMITS.port);
  } finally {
    await removeDnsProcess(options);
    rmSync(directory, { recursive: true, force: true });
  }
}

async function withDnsmasq(measure: (port: number) => Promise<Sample>): Promise<Sample> {
  const directory = mkdtempSync('/tmp/troupe-bench-dns-');
  const hosts = join(directory, 'hosts');
  const lines = Array.from({ length: SERVICES }, (_, index) => `${addressOf(index)} ${nameOf(index)}`);
  writeFileSync(hosts, `${lines.join('\n')}\n`, { mode: 0o644 });
  const port = await freePort();
  const flags = ['--keep-in-foreground', '--conf-file=/dev/null', '--no-resolv', '--no-hosts', '--pid-file'];
  flags.push(`--port=${port}`, `--listen-address=${ADDRESS}`, '--bind-interfaces', `--addn-hosts=${hosts}`);
  // Stay root, because the dnsmasq user cannot read the directory.
  flags.push('--user=root', '--local-ttl=5');
  const child = spawn('dnsmasq', flags, { stdio: 'ignore' });
  const exited = new Promise((resolve) => child.once('close', resolve));
  try {
    return await measure(port);
  } finally {
    child.kill();
    await exited;
    rmSync(directory, { recursive: true, force: true });
  }
}

async function freePort(): Promise<number> {
  const socket = createSocket('udp4');
  await new Promise<void>((resolve) => socket.bind(0, ADDRESS, resolve));
  const { port } = socket.address();
  await new Promise<void>((resolve) => socket.close(resolve));
  return port;
}

/** Keeps a fixed number of queries in flight, and replaces those that time out. */
async function sendQueries(port: number): Promise<Sample> {
  const socket = createSocket('udp4');
  await new Promise<void>((resolve) => socket.connect(port, ADDRESS, resolve));
  // Queries fail until the server is listening.
  socket.on('error', () => {});
  const queries = Array.from({ length: SERVICES }, (_, index) =>
    encode({ type: 'query', id: 0, flags: 0x0100, questions: [{ name: nameOf(index), type: 'A' }] }),
  );
  const sent = new Map<number, number>();
  const took: number[] = [];
  let next = 0;
  let since = Number.POSITIVE_INFINITY;
  const sendQuery = () => {
    const id = next++ & 0xffff;
    const bytes = Buffer.from(queries[next % SERVICES]!);
    bytes.writeUInt16BE(id, 0);
    sent.set(id, performance.now());
    socket.send(bytes);
  };
  socket.on('message', (answer) => {
    const id = answer.readUInt16BE(0);
    const at = sent.get(id);
    if (at === undefined || answer.readUInt16BE(6) !== 1) return;
    sent.delete(id);
    const now = performance.now();
    if (at >= since) took.push(now - at);
    sendQuery();
  });
  const refillTimer = setInterval(() => {
    for (const [id, at] of sent) if (performance.now() - at > QUERY_TIMEOUT_MS) sent.delete(id);
    for (let missing = IN_FLIGHT - sent.size; missing > 0; missing -= 1) sendQuery();
  }, 50);
  await new Promise((resolve) => setTimeout(resolve, WARM_MS));
  since = performance.now();
  await new Promise((resolve) => setTimeout(resolve, LOAD_MS));
  const seconds = (performance.now() - since) / 1_000;
  clearInterval(refillTimer);
  await new Promise<void>((resolve) => socket.close(resolve));
  return { rate: took.length / seconds, p50Ms: quantile(took, 0.5), p99Ms: quantile(took, 0.99) };
}
