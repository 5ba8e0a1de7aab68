// Compares a node's DNS server with CoreDNS, whose kubernetes plugin watches the same cluster. Services and queries are
// generated from a seed.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { decode, encode, type RecordType } from 'dns-packet';
import { DNS_LIMITS } from '../../actors/node/ports/dns-limits.ts';
import type { DnsEndpoint, DnsTransport } from '../../actors/node/ports/dns-sockets.ts';
import { RealDnsSockets } from '../../drivers/dns/real-sockets.ts';
import { seededRandom } from '../../messaging/memory/seeded-random.ts';
import { systemClock } from '../../messaging/system/index.ts';
import type { Service } from '../../schemas/service/kind.ts';
import { condaProgram } from './conda-programs.ts';
import { sliceOf } from './fake-service-view.ts';
import { type RealCluster, until } from './real-cluster.ts';

type Client = RealCluster['client'];

const DOMAIN = 'default.svc.cluster.local';
const PORTS = [
  { name: 'http', port: 80, protocol: 'TCP' },
  { name: 'syslog', port: 514, protocol: 'UDP' },
];
const PREFIXES = ['', 'h0.', 'h1.', 'none.', '_http._tcp.', '_syslog._udp.', '_http._udp.', 'a.b.c.'];
const OTHER_NAMES = ['none', 'svc', 'pod', 'default.svc', 'none.svc', 'none.default.svc', 'g0.none.svc'];
/** TXT is left out, because CoreDNS answers it with NOERROR even for a name that does not exist. */
const TYPES = ['A', 'AAAA', 'SRV', 'CNAME', 'MX'] as const;
/** For other types, CoreDNS denies the first name, gives the second the port 0, and omits the CNAME of the third. */
const SINGLE_QUESTIONS = [
  ['dns-version.cluster.local', 'TXT'],
  ['10-1-2-3.default.pod.cluster.local', 'A'],
  [`alias.${DOMAIN}`, 'A'],
  [`alias.${DOMAIN}`, 'CNAME'],
] as const;
const sockets = new RealDnsSockets(systemClock(), DNS_LIMITS);
const random = seededRandom('coredns');

/** Resolves to a line for each query that gets another code or other records. */
export async function differencesFromCoreDns(
  client: Client,
  kubeconfig: string,
  address: string,
): Promise<string[]> {
  const questions = await createServices(client);
  const ours = { address, port: 53 };
  const theirs = { address, port: 1053 };
  const plugin = `kubernetes cluster.local in-addr.arpa {\nkubeconfig ${kubeconfig}\npods insecure\n}`;
  const corefile = `${kubeconfig}.corefile`;
  writeFileSync(corefile, `.:${theirs.port} {\nbind ${address}\n${plugin}\n}\n`);
  const child = spawn(condaProgram('coredns'), ['-conf', corefile], { stdio: 'ignore' });
  const exited = once(child, 'exit');
  try {
    for (const server of [ours, theirs]) {
      const last = () => ask(server, `last.${DOMAIN}`, 'A', 'udp').catch(String);
      await until(
        'the last Service has records',
        async () => (await last()).includes('192.0.2.1') || undefined,
      );
    }
    const differences: string[] = [];
    for (const [name, type] of questions) {
      const mixed = name.replace(/[a-z]/g, (letter) => (random.below(8) ? letter : letter.toUpperCase()));
      const way = random.below(2) ? 'udp' : 'tcp';
      const [got, expected] = await Promise.all([ask(ours, mixed, type, way), ask(theirs, mixed, type, way)]);
      if (got !== expected) differences.push(`${type} ${name}: ${got}, CoreDNS: ${expected}`);
    }
    return differences;
  } finally {
    child.kill('SIGKILL');
    await exited;
    rmSync(corefile);
  }
}

/** Resolves to the questions to ask. */
async function createServices(client: Client): Promise<(readonly [string, RecordType])[]> {
  const create = async (name: string, spec: Record<string, unknown>) =>
    (await client.create({ apiVersion: 'v1', kind: 'Service', metadata: { name }, spec })) as Service;
  const names = OTHER_NAMES.map((name) => `${name}.cluster.local`);
  const addresses: string[] = [];
  for (let index = 0; index < 12; index += 1) {
    const name = `g${index}`;
    const isHeadless = index % 2 === 1;
    const ports = index % 3 === 2 ? [{ port: 81, protocol: 'TCP' }] : PORTS.slice(random.below(2));
    const endpoints = Array.from({ length: random.below(5) }, (_, at) => ({
      addresses: [`10.9.${index}.${at + 1}`],
      hostname: random.below(2) ? `h${at}` : undefined,
      conditions: { ready: random.below(4) > 0 },
    }));
    const { spec } = await create(name, { ports, clusterIP: isHeadless ? 'None' : undefined });
    await client.create(sliceOf(name, endpoints, { ports }));
    names.push(...[...PREFIXES, `10-9-${index}-1.`].map((prefix) => `${prefix}${name}.${DOMAIN}`));
    const named = endpoints.filter(({ hostname, conditions }) => hostname && conditions.ready);
    addresses.push(...(isHeadless ? named.flatMap((one) => one.addresses) : [spec!.clusterIP!]));
  }
  await create('alias', { type: 'ExternalName', externalName: `g0.${DOMAIN}` });
  await create('last', { clusterIP: 'None' });
  await client.create(sliceOf('last', ['192.0.2.1']));
  names.push(`last.${DOMAIN}`);
  return [
    ...SINGLE_QUESTIONS,
    ...names.flatMap((name) => TYPES.map((type) => [name, type] as const)),
    ...addresses.map((one) => [`${one.split('.').reverse().join('.')}.in-addr.arpa`, 'PTR'] as const),
  ];
}

/** The response code and the sorted answers. */
async function ask(server: DnsEndpoint, name: string, type: RecordType, way: DnsTransport): Promise<string> {
  const bytes = encode({ type: 'query', id: 1, questions: [{ name, type }] });
  const response = await sockets.exchange({ server, bytes, way, timeoutMs: 10_000, isAnswer: () => true });
  const records = decode(Buffer.from(response)).answers!.map((one) =>
    `${one.name} ${one.type} ${JSON.stringify((one as { data: unknown }).data)}`.toLowerCase(),
  );
  return [`code ${response[3]! & 0xf}`, ...records.sort()].join('; ');
}
