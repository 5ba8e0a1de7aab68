// The cluster's DNS zone, following the Kubernetes DNS specification 1.1.0. Answers queries for the cluster domain and
// reverse queries for its addresses. It watches the node's view of Services and recomputes only the Service that
// changed. Does no I/O.

import type { Random } from '../../../../../messaging/ports.ts';
import {
  type Answer,
  type DnsRecord,
  type Question,
  RCODE,
  type SoaData,
  type SrvData,
  TTL_SECONDS,
} from './records.ts';
import type { NamesView, ServiceNames, SrvPort } from './service-names.ts';

const SPECIFICATION = '1.1.0';
const REVERSE = '.arpa';
/** Maximum length of a CNAME chain. */
const MAX_CNAME_DEPTH = 8;

export interface ZoneOptions {
  readonly view: NamesView;
  readonly random: Random;
  /** The cluster domain, such as `cluster.local`. */
  readonly domain: string;
  /** Returns the DNS server's own address, or undefined while it has none. */
  readonly address: () => string | undefined;
}

export interface ZoneAnswer extends Answer {
  /** The name outside the cluster that ends the CNAME chain. The query handler resolves it upstream. */
  readonly outside?: string;
}

/** The records of one name, by type. */
interface RecordSet {
  readonly A?: readonly string[];
  readonly AAAA?: readonly string[];
  readonly CNAME?: readonly string[];
  readonly NS?: readonly string[];
  readonly PTR?: readonly string[];
  readonly SOA?: readonly SoaData[];
  readonly SRV?: readonly SrvData[];
  readonly TXT?: readonly (readonly string[])[];
}

/** An empty non-terminal: a name that has subdomains but no records. */
const EMPTY_NON_TERMINAL: RecordSet = {};

export class Zone {
  /** Changes whenever a record may have changed. */
  serial = 1;
  private readonly options: ZoneOptions;
  /** Keyed by namespace, then by Service name. */
  private readonly services = new Map<string, Map<string, ServiceNames>>();
  /** PTR targets by reverse name, such as `10.0.96.10.in-addr.arpa`. */
  private readonly reverse = new Map<string, Map<string, readonly string[]>>();
  private readonly stopListening: () => void;

  constructor(options: ZoneOptions) {
    this.options = options;
    const { view } = options;
    this.stopListening = view.onChange((key) => this.updateService(key));
    for (const key of view.keys()) this.updateService(key);
  }

  stop(): void {
    this.stopListening();
  }

  /** Returns undefined for a name outside the cluster zone. */
  answer(question: Question): ZoneAnswer | undefined {
    const { domain } = this.options;
    const name = question.name.toLowerCase();
    if (name.endsWith(REVERSE)) return this.resolveReverse(question, name);
    if (name !== domain && !name.endsWith(`.${domain}`)) return undefined;
    // NXDOMAIN could be wrong until the view has synced.
    return this.options.view.hasSynced ? this.resolveName(question) : { rcode: RCODE.SERVFAIL };
  }

  private updateService(key: string): void {
    const { view } = this.options;
    const [namespace = '', service = ''] = key.split('/');
    const before = this.services.get(namespace)?.get(service);
    const now = view.names(key);
    for (const address of before?.reverse.keys() ?? []) {
      const pointer = reverseNameOf(address);
      const names = this.reverse.get(pointer);
      names?.delete(key);
      if (names?.size === 0) this.reverse.delete(pointer);
    }
    const inNamespace = this.services.get(namespace) ?? new Map<string, ServiceNames>();
    if (now) this.services.set(namespace, inNamespace.set(service, now));
    else if (inNamespace.delete(service) && inNamespace.size === 0) this.services.delete(namespace);
    for (const [address, hosts] of now?.reverse ?? []) {
      const pointer = reverseNameOf(address);
      const names = this.reverse.get(pointer) ?? new Map<string, readonly string[]>();
      const full = hosts.map((host) => this.qualifiedName(namespace, service, host));
      this.reverse.set(pointer, names.set(key, full));
    }
    this.serial = (this.serial + 1) >>> 0;
  }

  private qualifiedName(namespace: string, service: string, host = ''): string {
    return `${host && `${host}.`}${service}.${namespace}.svc.${this.options.domain}`;
  }

  private resolveName(question: Question): ZoneAnswer {
    const { domain } = this.options;
    const answers: DnsRecord[] = [];
    const additionals: DnsRecord[] = [];
    let { name } = question;
    for (let aliases = 0; aliases <= MAX_CNAME_DEPTH; aliases += 1) {
      const content = this.lookup(name.toLowerCase().slice(0, -domain.length - 1));
      const alias = content?.CNAME?.[0];
      if (alias === undefined || question.type === 'CNAME') {
        const here = content ? this.recordsOf(name, question.type, content) : [];
        answers.push(...here);
        const targets = new Set(here.flatMap((one) => (one.type === 'SRV' ? [one.data.target] : [])));
        for (const target of targets) additionals.push(...this.addressesOf(target));
        const rcode = content ? RCODE.NOERROR : RCODE.NXDOMAIN;
        const authorities = here.length === 0 ? [this.soaRecord(domain)] : [];
        return { rcode, isOurs: true, answers, authorities, additionals };
      }
      answers.push({ name, type: 'CNAME', data: alias });
      name = alias;
      const lower = name.toLowerCase();
      if (lower !== domain && !lower.endsWith(`.${domain}`)) {
        return { rcode: RCODE.NOERROR, isOurs: true, answers, outside: name };
      }
    }
    return { rcode: RCODE.SERVFAIL };
  }

  private recordsOf(name: string, type: string, content: RecordSet): DnsRecord[] {
    const known = content[type as keyof RecordSet] ?? [];
    const records = known.map((data) => ({ name, type, data }) as DnsRecord);
    // Many clients use only the first record. With a counter, regular queries could always get the same one.
    const first = records.length > 1 ? this.options.random.below(records.length) : 0;
    return [...records.slice(first), ...records.slice(0, first)];
  }

  private addressesOf(name: string): DnsRecord[] {
    const content = this.lookup(name.slice(0, -this.options.domain.length - 1));
    return (['A', 'AAAA'] as const).flatMap((type) =>
      (content?.[type] ?? []).map((data) => ({ name, type, data })),
    );
  }

  private resolveReverse(question: Question, name: string): ZoneAnswer | undefined {
    const names = this.reverse.get(name);
    if (!names) return undefined;
    const known = [...names.values()].flat();
    const answers = this.recordsOf(question.name, question.type, { PTR: known });
    const authorities = answers.length === 0 ? [this.soaRecord(name.split('.').slice(-2).join('.'))] : [];
    return { rcode: RCODE.NOERROR, isOurs: true, answers, authorities };
  }

  /** Returns the records of a name relative to the cluster domain, or undefined if the name does not exist. */
  private lookup(name: string): RecordSet | undefined {
    const { domain, address } = this.options;
    const server = `ns.dns.${domain}`;
    if (name === '') return { SOA: [this.soaRecord(domain).data], NS: [server] };
    if (name === 'dns-version') return { TXT: [[SPECIFICATION]] };
    if (name === 'dns') return EMPTY_NON_TERMINAL;
    if (name === 'ns.dns') return { A: [address()].filter((one) => one !== undefined) };
    const [family, namespace, ...path] = name.split('.').reverse();
    if (family === 'pod') return podRecords(namespace, path);
    return family === 'svc' ? this.serviceRecords(namespace, path) : undefined;
  }

  /**
   * `path` holds the labels in reverse order, starting with the Service name. As in CoreDNS, each name has both
   * addresses and SRV records: the members of many databases find each other by an SRV query for their Service.
   */
  private serviceRecords(namespace: string | undefined, path: readonly string[]): RecordSet | undefined {
    if (namespace === undefined) return EMPTY_NON_TERMINAL;
    const services = this.services.get(namespace);
    const [service, below, deeper, ...more] = path;
    if (service === undefined) return services && EMPTY_NON_TERMINAL;
    const names = services?.get(service);
    if (!names || more.length > 0) return undefined;
    const withPorts = (addresses: readonly string[], ports: readonly SrvPort[], only?: string): RecordSet => {
      const srv = () => srvData(ports, only, (host) => this.qualifiedName(namespace, service, host));
      return {
        ...byFamily(addresses),
        get SRV() {
          return srv();
        },
      };
    };
    const ports = names.servicePorts ?? names.endpointPorts;
    if (below === undefined)
      return names.external ? { CNAME: [names.external] } : withPorts(names.addresses, ports);
    if (!below.startsWith('_')) {
      const addresses = deeper === undefined ? names.hosts.get(below) : undefined;
      return addresses && withPorts(addresses, names.endpointPorts, below);
    }
    const named = ports.filter(({ name, protocol }) => name !== '' && below === `_${protocol}`);
    if (deeper === undefined) return named.length > 0 ? EMPTY_NON_TERMINAL : undefined;
    const matching = named.filter(({ name }) => deeper === `_${name}`);
    const addresses = matching.flatMap(
      ({ hosts }) => hosts?.flatMap((host) => names.hosts.get(host)!) ?? names.addresses,
    );
    return matching.length > 0 ? withPorts([...new Set(addresses)], matching) : undefined;
  }

  private soaRecord(name: string): Extract<DnsRecord, { type: 'SOA' }> {
    const { domain } = this.options;
    const { serial } = this;
    const times = { refresh: 7_200, retry: 1_800, expire: 86_400, minimum: TTL_SECONDS };
    return {
      name,
      type: 'SOA',
      data: { mname: `ns.dns.${domain}`, rname: `hostmaster.${domain}`, serial, ...times },
    };
  }
}

/** One record for each port number and host, or only for the host `only`. */
function srvData(
  ports: readonly SrvPort[],
  only: string | undefined,
  qualify: (host: string) => string,
): SrvData[] {
  const targets = new Map<string, { port: number; target: string }>();
  for (const { port, hosts = [''] } of ports) {
    for (const host of hosts) {
      if (only === undefined || host === only)
        targets.set(`${host}:${port}`, { port, target: qualify(host) });
    }
  }
  const weight = Math.max(1, Math.floor(100 / targets.size));
  return [...targets.values()].map((one) => ({ priority: 0, weight, ...one }));
}

function byFamily(addresses: readonly string[]): RecordSet {
  const isIPv6 = (address: string) => address.includes(':');
  return { A: addresses.filter((one) => !isIPv6(one)), AAAA: addresses.filter(isIPv6) };
}

/** `10.96.0.10` → `10.0.96.10.in-addr.arpa`. An IPv6 address expands to all 32 nibbles. */
function reverseNameOf(address: string): string {
  if (!address.includes(':')) return `${address.split('.').reverse().join('.')}.in-addr.arpa`;
  const [head = [], tail = []] = address.split('::').map((part) => part.split(':').filter(Boolean));
  const missing = Math.max(0, 8 - head.length - tail.length);
  const groups = [...head, ...Array<string>(missing).fill('0'), ...tail];
  const digits = groups.map((group) => group.toLowerCase().padStart(4, '0')).join('');
  return `${[...digits].reverse().join('.')}.ip6.arpa`;
}

/** Resolves any dashed IP address without checking that the pod exists, like CoreDNS' `pods insecure`. */
function podRecords(
  namespace: string | undefined,
  [dashed, ...more]: readonly string[],
): RecordSet | undefined {
  if (namespace === undefined || dashed === undefined) return EMPTY_NON_TERMINAL;
  const numbers = /^(\d{1,3})-(\d{1,3})-(\d{1,3})-(\d{1,3})$/.exec(dashed)?.slice(1);
  if (more.length > 0 || !numbers?.every((part) => Number(part) < 256 && String(Number(part)) === part)) {
    return undefined;
  }
  return { A: [numbers.join('.')] };
}
