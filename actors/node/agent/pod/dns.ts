// Computes a pod's resolver settings: the cluster's or the computer's according to `dnsPolicy`, merged with
// `dnsConfig`, deduplicated, and truncated to the resolver's limits with kubelet's warnings. Pure.
import type { Pod } from '../../../../schemas/pod/kind.ts';

/** Settings as in resolv.conf. */
export interface PodDns {
  readonly servers: readonly string[];
  readonly searches: readonly string[];
  readonly options: readonly string[];
}

/** A node's DNS configuration. */
export interface Resolver {
  /** Returns the computer's current settings. */
  readonly machine: () => PodDns;
  /** The cluster DNS servers. While there are none, pods get the computer's settings. */
  readonly clusterServers: readonly string[];
  readonly clusterDomain: string;
}

export const NO_RESOLVER: Resolver = {
  machine: () => EMPTY_DNS,
  clusterServers: [],
  clusterDomain: 'cluster.local',
};

/** Fills in defaults. Unless `given` lists cluster servers, they are read from `servers` on each access. */
export function resolverWith(given: Partial<Resolver>, servers: () => readonly string[]): Resolver {
  const resolver = { ...NO_RESOLVER, ...given };
  return {
    ...resolver,
    get clusterServers() {
      return given.clusterServers ?? servers();
    },
  };
}

const EMPTY_DNS: PodDns = { servers: [], searches: [], options: [] };
/** The limits of libc. */
const MAX_SERVERS = 3;
const MAX_SEARCHES = 32;
const MAX_SEARCH_LENGTH = 2_048;
const MAX_PATH_LENGTH = 253;

/** A pod's settings, and warnings about entries that had to be omitted. */
export function podDnsOf(resolver: Resolver, pod: Pod): { dns: PodDns; omitted: readonly string[] } {
  const { dnsConfig } = pod.spec!;
  const base = dnsForPolicy(resolver, pod);
  return truncate({
    servers: unique([...base.servers, ...(dnsConfig?.nameservers ?? [])]),
    searches: unique([...base.searches, ...(dnsConfig?.searches ?? [])]),
    options: mergeOptions(base.options, dnsConfig?.options ?? []),
  });
}

function dnsForPolicy({ machine, clusterServers, clusterDomain }: Resolver, { spec, metadata }: Pod): PodDns {
  const { dnsPolicy = 'ClusterFirst', hostNetwork } = spec!;
  if (dnsPolicy === 'None') return EMPTY_DNS;
  if (clusterServers.length === 0 || (hostNetwork && dnsPolicy !== 'ClusterFirstWithHostNet'))
    return machine();
  if (dnsPolicy === 'Default') {
    const own = machine();
    // The pod cannot reach a resolver on loopback, such as Docker's, but the node's server forwards to it.
    // A pod that lists further servers keeps using those.
    return isOnLoopback(own) && !spec!.dnsConfig?.nameservers?.length
      ? { ...own, servers: clusterServers }
      : own;
  }
  const services = `svc.${clusterDomain}`;
  const searches = [`${metadata.namespace ?? 'default'}.${services}`, services, clusterDomain];
  return { servers: clusterServers, searches: [...searches, ...machine().searches], options: ['ndots:5'] };
}

export function isOnLoopback({ servers }: PodDns): boolean {
  return servers.length > 0 && servers.every((server) => server.startsWith('127.') || server === '::1');
}

const unique = (values: readonly string[]) => [...new Set(values)];

/** The pod's options override base options with the same name. */
function mergeOptions(base: readonly string[], own: readonly { name?: string; value?: string }[]): string[] {
  const options = new Map<string, string>();
  for (const option of base) options.set(option.split(':')[0]!, option);
  for (const { name = '', value } of own) options.set(name, value ? `${name}:${value}` : name);
  return [...options.values()];
}

function truncate(whole: PodDns): { dns: PodDns; omitted: readonly string[] } {
  const servers = whole.servers.slice(0, MAX_SERVERS);
  const searches = whole.searches.filter(({ length }) => length <= MAX_PATH_LENGTH).slice(0, MAX_SEARCHES);
  while (searches.join(' ').length > MAX_SEARCH_LENGTH) searches.pop();
  const omitted: string[] = [];
  if (servers.length < whole.servers.length) {
    const line = `the applied nameserver line is: ${servers.join(' ')}`;
    omitted.push(`Nameserver limits were exceeded, some nameservers have been omitted, ${line}`);
  }
  if (searches.length < whole.searches.length) {
    const line = `the applied search line is: ${searches.join(' ')}`;
    omitted.push(`Search Line limits were exceeded, some search paths have been omitted, ${line}`);
  }
  return { dns: { ...whole, servers, searches }, omitted };
}

/** Parses a resolv.conf. As in libc, the last `search` or `domain` line wins, and options add up. */
export function parseResolvConf(text: string): PodDns {
  const servers: string[] = [];
  let searches: string[] = [];
  const options: string[] = [];
  for (const line of text.split('\n')) {
    const [word, ...values] = line
      .replace(/[#;].*$/, '')
      .trim()
      .split(/\s+/);
    if (word === 'nameserver' && values[0]) servers.push(values[0]);
    else if (word === 'search') searches = searchDomains(values);
    else if (word === 'domain') searches = searchDomains(values.slice(0, 1));
    else if (word === 'options') options.push(...values);
  }
  return { servers, searches, options };
}

/** Leaves out trailing dots and the root, as kubelet does. With systemd's `search .`, musl resolves no outside name. */
function searchDomains(values: readonly string[]): string[] {
  return values.map((domain) => domain.replace(/\.$/, '')).filter(Boolean);
}
