// A pod's hostname, /etc/hosts and DNS settings.
import {
  NO_RESOLVER,
  parseResolvConf,
  podDnsOf,
  type Resolver,
} from '../../../../actors/node/agent/pod/dns.ts';
import { hostnameOf, kernelHostname, qualifiedNameOf } from '../../../../actors/node/agent/pod/hostname.ts';
import { hostsText } from '../../../../actors/node/agent/volumes/hosts.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';

const named = (name: string, spec: object) => aPod(name, {}, spec);
const long = 'a'.repeat(61);

test.each([
  ['web', {}, 'web'],
  ['web', { hostname: 'front' }, 'front'],
  ['web', { hostname: '' }, 'web'],
  ['web.v1', {}, 'web.v1'],
  [`${long}.-bc`, {}, long],
  [`${long}bcd`, {}, `${long}bc`],
  ['web', { subdomain: 'shop' }, 'web'],
  ['web', { subdomain: 'shop', setHostnameAsFQDN: true }, 'web.shop.default.svc.cluster.local'],
  ['web', { setHostnameAsFQDN: true }, 'web'],
])('the hostname of %s with %j is %s', (name, spec, hostname) => {
  expect(kernelHostname(named(name, spec), 'cluster.local')).toBe(hostname);
});

test('builds the FQDN from hostname, subdomain and namespace', () => {
  const pod = named('web', { hostname: 'front', subdomain: 'shop' });
  expect(hostnameOf(pod)).toBe('front');
  expect(qualifiedNameOf(pod, 'k8s.example')).toBe('front.shop.default.svc.k8s.example');
  expect(qualifiedNameOf(named('web', {}), 'k8s.example')).toBeUndefined();
});

test('an FQDN that is too long for the kernel keeps the pod Pending, with an Event', async () => {
  const { clock, host, recordedEvents, start } = agentFixture();
  const agent = await start();
  await clock.until(agent.ready);
  await clock.until(host.run(named('web', { hostname: long, subdomain: 'shop', setHostnameAsFQDN: true })));
  await clock.advance(500);
  const fqdn = `${long}.shop.default.svc.cluster.local`;
  expect(recordedEvents.map(({ reason, message }) => `${reason}: ${message}`)).toEqual([
    'FailedCreatePodSandBox: Failed to create pod sandbox: Failed to construct FQDN from pod hostname and cluster ' +
      `domain, FQDN ${fqdn} is too long (64 characters is the max, ${fqdn.length} characters requested)`,
  ]);
  expect(host.lastReportOf('web').status.phase).toBe('Pending');
  await agent.stop({ leavePods: true });
});

const machine = { servers: ['192.0.2.1'], searches: ['lan'], options: ['timeout:1', 'rotate'] };
const none: Resolver = { ...NO_RESOLVER, machine: () => machine };
const cluster: Resolver = { ...none, clusterServers: ['10.96.0.10'] };
const onLoopback = { ...machine, servers: ['127.0.0.11'] };
const inDocker = { ...cluster, machine: () => onLoopback };
const CLUSTER = {
  servers: ['10.96.0.10'],
  searches: ['default.svc.cluster.local', 'svc.cluster.local', 'cluster.local', 'lan'],
  options: ['ndots:5'],
};

test.each<[string, Resolver, object, object]>([
  ['with cluster DNS', cluster, {}, CLUSTER],
  ['without cluster DNS', none, {}, machine],
  ['dnsPolicy Default', cluster, { dnsPolicy: 'Default' }, machine],
  [
    'dnsPolicy Default with a resolver on loopback',
    inDocker,
    { dnsPolicy: 'Default' },
    { ...onLoopback, servers: CLUSTER.servers },
  ],
  [
    'dnsPolicy Default with a resolver on loopback and a server of its own',
    inDocker,
    { dnsPolicy: 'Default', dnsConfig: { nameservers: ['192.0.2.53'] } },
    { ...onLoopback, servers: [...onLoopback.servers, '192.0.2.53'] },
  ],
  [
    'hostNetwork with a resolver on loopback',
    inDocker,
    { dnsPolicy: 'Default', hostNetwork: true },
    onLoopback,
  ],
  ['hostNetwork', cluster, { hostNetwork: true }, machine],
  [
    'hostNetwork with ClusterFirstWithHostNet',
    cluster,
    { hostNetwork: true, dnsPolicy: 'ClusterFirstWithHostNet' },
    CLUSTER,
  ],
  [
    'dnsPolicy None',
    cluster,
    { dnsPolicy: 'None', dnsConfig: { nameservers: ['1.1.1.1'] } },
    { servers: ['1.1.1.1'], searches: [], options: [] },
  ],
  [
    'dnsConfig is merged',
    none,
    {
      dnsConfig: {
        nameservers: ['192.0.2.1', '1.1.1.1'],
        searches: ['lan', 'a.b'],
        options: [{ name: 'timeout', value: '9' }, { name: 'edns0' }],
      },
    },
    {
      servers: ['192.0.2.1', '1.1.1.1'],
      searches: ['lan', 'a.b'],
      options: ['timeout:9', 'rotate', 'edns0'],
    },
  ],
])('pod DNS settings: %s', (_what, resolver, spec, expected) => {
  expect(podDnsOf(resolver, named('web', spec))).toEqual({ dns: expected, omitted: [] });
});

test('omits nameservers and search domains over the resolver limits, with an Event', async () => {
  const { clock, host, recordedEvents, start } = agentFixture();
  const searches = Array.from({ length: 31 }, (_, i) => `s${i}`);
  const agent = await start({
    resolver: { machine: () => ({ ...machine, searches: ['lan', 'x'.repeat(254)] }) },
  });
  await clock.until(agent.ready);
  const nameservers = ['1.1.1.1', '2.2.2.2', '3.3.3.3'];
  await clock.until(host.run(named('web', { dnsConfig: { nameservers, searches: [...searches, 'late'] } })));
  await clock.advance(500);
  const messages = recordedEvents
    .filter(({ reason }) => reason === 'DNSConfigForming')
    .map(({ message }) => message);
  expect(messages).toEqual([
    'Nameserver limits were exceeded, some nameservers have been omitted, the applied nameserver line is: ' +
      '192.0.2.1 1.1.1.1 2.2.2.2',
    'Search Line limits were exceeded, some search paths have been omitted, the applied search line is: ' +
      ['lan', ...searches].join(' '),
  ]);
  await agent.stop({ leavePods: true });
});

test('parses resolv.conf like libc', () => {
  const text =
    '# no\nnameserver 1.1.1.1 ; first\nsearch a b\nnameserver ::1\nsearch c\noptions ndots:2 rotate\nx\n';
  expect(parseResolvConf(text)).toEqual({
    servers: ['1.1.1.1', '::1'],
    searches: ['c'],
    options: ['ndots:2', 'rotate'],
  });
});

test.each([
  ['search .', { searches: [] }],
  ['search lan. . corp', { searches: ['lan', 'corp'] }],
  ['search a\ndomain lan', { searches: ['lan'] }],
  ['options edns0\r\noptions rotate', { options: ['edns0', 'rotate'] }],
])('parses %j in resolv.conf', (text, expected) => {
  expect(parseResolvConf(text)).toMatchObject(expected);
});

test('/etc/hosts lists the pod under the configured cluster domain', () => {
  const pod = named('web', { hostname: 'front', subdomain: 'shop' });
  const text = hostsText(pod, { clusterDomain: 'k8s.example', ips: ['10.0.0.1'], computer: '' });
  expect(text).toMatch(/\n10\.0\.0\.1\tfront\.shop\.default\.svc\.k8s\.example\tfront\n$/);
});
