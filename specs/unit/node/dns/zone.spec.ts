// The cluster zone according to the Kubernetes DNS specification 1.1.0: every record type, negative answers, and
// updates when a Service changes.

import type { DnsRecord } from '../../../../actors/node/agent/network/dns/records.ts';
import { namesViewOf } from '../../../../actors/node/agent/network/dns/service-names.ts';
import { Zone } from '../../../../actors/node/agent/network/dns/zone.ts';
import { seededRandom } from '../../../../messaging/memory/seeded-random.ts';
import { FakeServiceView, sliceOf } from '../../../support/fake-service-view.ts';

const http = { name: 'http', port: 80, protocol: 'TCP' };
let services: FakeServiceView;
let zone: Zone;

beforeEach(() => {
  services = new FakeServiceView();
  zone = new Zone({
    view: namesViewOf(services.view),
    random: seededRandom('zone'),
    domain: 'cluster.local',
    address: () => '10.244.1.1',
  });
  const ports = [http, { name: 'dns', port: 53, protocol: 'UDP' }, { port: 9_000, protocol: 'TCP' }];
  services.service('web', { clusterIP: '10.96.0.10', ports });
  services.slice(sliceOf('web', ['10.244.1.5'], { ports: [{ ...http, port: 8080 }] }));
  services.service('db', { clusterIP: 'None', ports: [http] });
  const first = { addresses: ['10.244.1.7'], hostname: 'db-0', conditions: { ready: true } };
  const unready = { addresses: ['10.244.1.9'], hostname: 'db-2', conditions: { ready: false } };
  const ports8080 = [{ ...http, port: 8080 }];
  services.slice(sliceOf('db', [first, unready], { ports: ports8080 }));
  services.slice(sliceOf('db', ['10.244.2.8'], { name: 'db-two', ports: ports8080 }));
  services.service('outer', { type: 'ExternalName', externalName: 'example.com' });
  services.service('inner', { type: 'ExternalName', externalName: 'web.default.svc.cluster.local' });
});

function lookup(name: string, type = 'A'): string[] {
  const answer = zone.answer({ name, type });
  if (!answer) return ['not ours'];
  const code = answer.rcode === 3 ? ['NXDOMAIN'] : answer.rcode === 0 ? [] : [`code ${answer.rcode}`];
  return [...code, ...(answer.answers ?? []).map(textOf).sort()];
}

function textOf({ name, type, data }: DnsRecord): string {
  if (type === 'SRV') return `${name} SRV ${data.priority} ${data.weight} ${data.port} ${data.target}`;
  return `${name} ${type} ${typeof data === 'string' ? data : JSON.stringify(data)}`;
}

const at = (name: string) => `${name}.default.svc.cluster.local`;

test.each([
  ['the address of a Service', at('web'), 'A', [`${at('web')} A 10.96.0.10`]],
  [
    'a name in mixed case',
    'WEB.Default.SVC.cluster.LOCAL',
    'A',
    ['WEB.Default.SVC.cluster.LOCAL A 10.96.0.10'],
  ],
  ['AAAA for an IPv4-only Service', at('web'), 'AAAA', []],
  ['a port', at('_http._tcp.web'), 'SRV', [`${at('_http._tcp.web')} SRV 0 100 80 ${at('web')}`]],
  ['a UDP port', at('_dns._udp.web'), 'SRV', [`${at('_dns._udp.web')} SRV 0 100 53 ${at('web')}`]],
  ['a port of the other protocol', at('_http._udp.web'), 'SRV', ['NXDOMAIN']],
  ['the parent name of ports', at('_tcp.web'), 'SRV', []],
  ['no such port', at('_ftp._tcp.web'), 'SRV', ['NXDOMAIN']],
  ['an unnamed port', at('_._tcp.web'), 'SRV', ['NXDOMAIN']],
  ['an endpoint of a Service', at('10-244-1-5.web'), 'A', [`${at('10-244-1-5.web')} A 10.244.1.5`]],
  [
    'the ready endpoints of a headless Service',
    at('db'),
    'A',
    [`${at('db')} A 10.244.1.7`, `${at('db')} A 10.244.2.8`],
  ],
  ['an endpoint by its hostname', at('db-0.db'), 'A', [`${at('db-0.db')} A 10.244.1.7`]],
  ['an endpoint without a hostname', at('10-244-2-8.db'), 'A', [`${at('10-244-2-8.db')} A 10.244.2.8`]],
  ['the IP name of an endpoint that has a hostname', at('10-244-1-7.db'), 'A', ['NXDOMAIN']],
  ['an endpoint that is not ready', at('db-2.db'), 'A', ['NXDOMAIN']],
  [
    'a port of each endpoint',
    at('_http._tcp.db'),
    'SRV',
    [
      `${at('_http._tcp.db')} SRV 0 50 8080 ${at('10-244-2-8.db')}`,
      `${at('_http._tcp.db')} SRV 0 50 8080 ${at('db-0.db')}`,
    ],
  ],
  ['an ExternalName', at('outer'), 'A', [`${at('outer')} CNAME example.com`]],
  ['the CNAME of an ExternalName', at('outer'), 'CNAME', [`${at('outer')} CNAME example.com`]],
  [
    'an ExternalName for a name of the cluster',
    at('inner'),
    'A',
    [`${at('inner')} CNAME ${at('web')}`, `${at('web')} A 10.96.0.10`],
  ],
  [
    'the specification version',
    'dns-version.cluster.local',
    'TXT',
    ['dns-version.cluster.local TXT ["1.1.0"]'],
  ],
  ['the name server', 'cluster.local', 'NS', ['cluster.local NS ns.dns.cluster.local']],
  ['the name server address', 'ns.dns.cluster.local', 'A', ['ns.dns.cluster.local A 10.244.1.1']],
  [
    'a pod by its address',
    '10-244-1-5.any.pod.cluster.local',
    'A',
    ['10-244-1-5.any.pod.cluster.local A 10.244.1.5'],
  ],
  ['an invalid pod address', '10-244-1-555.any.pod.cluster.local', 'A', ['NXDOMAIN']],
  [
    'a Service by its address',
    '10.0.96.10.in-addr.arpa',
    'PTR',
    [`10.0.96.10.in-addr.arpa PTR ${at('web')}`],
  ],
  [
    'an endpoint by its address',
    '7.1.244.10.in-addr.arpa',
    'PTR',
    [`7.1.244.10.in-addr.arpa PTR ${at('db-0.db')}`],
  ],
  ['an endpoint of a Service that has an address', '5.1.244.10.in-addr.arpa', 'PTR', ['not ours']],
  ['no such Service', at('none'), 'A', ['NXDOMAIN']],
  ['no such namespace', 'web.none.svc.cluster.local', 'A', ['NXDOMAIN']],
  ['a namespace', 'default.svc.cluster.local', 'A', []],
  ['a namespace without Services', 'none.svc.cluster.local', 'A', ['NXDOMAIN']],
  ['the parent name of all Services', 'svc.cluster.local', 'A', []],
  ['a name outside svc and pod', 'web.default.cluster.local', 'A', ['NXDOMAIN']],
  ['an external name', 'example.com', 'A', ['not ours']],
  ['a name with a similar suffix', 'notcluster.local', 'A', ['not ours']],
] as const)('lookup of %s', (_what, name, type, expected) => {
  expect(lookup(name, type)).toEqual(expected);
});

test('an SRV response includes the addresses of its targets', () => {
  const { additionals } = zone.answer({ name: at('_http._tcp.db'), type: 'SRV' })!;
  expect(additionals!.map(textOf).sort()).toEqual([
    `${at('10-244-2-8.db')} A 10.244.2.8`,
    `${at('db-0.db')} A 10.244.1.7`,
  ]);
});

test('serves AAAA and PTR records for user-defined IPv6 endpoints', () => {
  const slice = sliceOf('db', ['fd00::1:a'], { name: 'db-six', ports: [{ ...http, port: 8080 }] });
  services.slice({ ...slice, addressType: 'IPv6' } as typeof slice);
  const name = at('fd00--1-a.db');
  expect(lookup(at('db'), 'AAAA')).toEqual([`${at('db')} AAAA fd00::1:a`]);
  expect(lookup(at('db'))).toHaveLength(2);
  expect(lookup(name, 'AAAA')).toEqual([`${name} AAAA fd00::1:a`]);
  expect(lookup(name)).toEqual([]);
  const pointer = `a.0.0.0.1.0.0.0.${'0.'.repeat(20)}0.0.d.f.ip6.arpa`;
  expect(lookup(pointer, 'PTR')).toEqual([`${pointer} PTR ${name}`]);
  const { additionals } = zone.answer({ name: at('_http._tcp.db'), type: 'SRV' })!;
  expect(additionals!.map(textOf)).toContain(`${name} AAAA fd00::1:a`);
});

test('a negative response includes the SOA with its TTL', () => {
  for (const [name, type] of [
    [at('none'), 'A'],
    [at('web'), 'AAAA'],
  ] as const) {
    const { authorities } = zone.answer({ name, type })!;
    expect(authorities).toEqual([
      expect.objectContaining({
        name: 'cluster.local',
        type: 'SOA',
        data: expect.objectContaining({ minimum: 5 }),
      }),
    ]);
  }
});

test('a headless Service without ready endpoints has no A or SRV records', () => {
  services.slice(sliceOf('db', [{ addresses: ['10.244.1.7'], conditions: { ready: false } }]));
  services.drop('db-two');
  expect(lookup(at('db'))).toEqual(['NXDOMAIN']);
  expect(lookup(at('_http._tcp.db'), 'SRV')).toEqual(['NXDOMAIN']);
  expect(lookup('7.1.244.10.in-addr.arpa', 'PTR')).toEqual(['not ours']);
});

test('includes unready endpoints with publishNotReadyAddresses', () => {
  services.service('db', { clusterIP: 'None', ports: [http], publishNotReadyAddresses: true });
  expect(lookup(at('db-2.db'))).toEqual([`${at('db-2.db')} A 10.244.1.9`]);
});

test('reflects changes and deletions immediately', () => {
  services.slice(sliceOf('db', ['10.244.3.3'], { name: 'db-two' }));
  expect(lookup(at('db'))).toEqual([`${at('db')} A 10.244.1.7`, `${at('db')} A 10.244.3.3`]);
  expect(lookup('8.2.244.10.in-addr.arpa', 'PTR')).toEqual(['not ours']);
  services.service('web', undefined);
  expect(lookup(at('web'))).toEqual(['NXDOMAIN']);
  expect(lookup('10.0.96.10.in-addr.arpa', 'PTR')).toEqual(['not ours']);
});

test.each([[[]], [['AAAA']], [['A']]])(
  'each address comes first about equally often, between queries for %j',
  (others: string[]) => {
    const firsts = Array.from({ length: 200 }, () => {
      for (const type of others) zone.answer({ name: at('db'), type });
      return zone.answer({ name: at('db'), type: 'A' })!.answers![0]!.data;
    });
    expect(Math.abs(firsts.filter((first) => first === '10.244.1.7').length - 100)).toBeLessThan(30);
  },
);

test('returns SERVFAIL for a CNAME loop', () => {
  services.service('a', { type: 'ExternalName', externalName: at('b') });
  services.service('b', { type: 'ExternalName', externalName: at('a') });
  expect(lookup(at('a'))).toEqual(['code 2']);
});

test('returns NXDOMAIN for an ExternalName that is too long for DNS', () => {
  services.service('long', { type: 'ExternalName', externalName: `${'a'.repeat(64)}.com` });
  expect(lookup(at('long'))).toEqual(['NXDOMAIN']);
});

test('a change to one of 1,000 Services reads only that Service', () => {
  for (let index = 0; index < 1_000; index += 1)
    services.service(`s${index}`, { clusterIP: `10.97.${index >> 8}.${index & 255}` });
  services.lookups = 0;
  services.slice(sliceOf('s7', ['10.244.1.5']));
  expect(services.lookups).toBe(1);
});

test('returns SERVFAIL instead of NXDOMAIN before the Services are synced', () => {
  services.view.hasSynced = false;
  expect(lookup(at('none'))).toEqual(['code 2']);
});
