// Resolves NetworkPolicies into the addresses and port numbers that the pods of one node may use. The work is
// proportional to the result: the pods of the node, their rules, and the sets of the model.

import { encodeText } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { includes, spansOf, without } from '../../../schemas/address-spans.ts';
import type { PolicyPort } from '../../../schemas/network-policy.ts';
import { gatewayAddress } from '../../../schemas/pod-gateway.ts';
import type {
  Allowance,
  Isolation,
  LocalPeers,
  NodePolicies,
  Span,
} from '../../../schemas/protocols/network-policy.ts';
import { type AddressSet, addressSet, jsonOf, type PolicyModel } from './model.ts';
import { type Endpoint, numbersOf, podsOn, selects } from './pods.ts';
import { type Peers, policiesIsolating, type Rule } from './policies.ts';

/** Each node serves DNS itself. Egress rules select that server as they would select the CoreDNS pods. */
const DNS = {
  namespace: 'kube-system',
  labels: { 'k8s-app': 'kube-dns' },
  port: 53,
  portNames: { UDP: 'dns', TCP: 'dns-tcp' },
};

export function resolvePolicies(model: PolicyModel, node: string): NodePolicies {
  const { view, namespaces } = model;
  const resolver = new Resolver(model, node);
  const local = namespaces.size > 0 ? podsOn(view, node).filter((pod) => namespaces.has(pod.namespace)) : [];
  const pods: Record<string, Isolation> = {};
  for (const pod of local.sort((a, b) => (a.uid < b.uid ? -1 : 1))) {
    const own: Isolation = {};
    for (const { ingress, egress } of policiesIsolating(view, pod)) {
      if (ingress) own.ingress ??= [];
      if (egress) own.egress ??= [];
      for (const rule of ingress ?? []) own.ingress!.push(...resolver.ingress(pod, rule));
      for (const rule of egress ?? []) own.egress!.push(...resolver.egress(rule));
    }
    pods[pod.uid] = own;
  }
  const { addressSets, localPeers } = resolver;
  return {
    revision: view.revision,
    namespaces: [...namespaces.keys()].sort(),
    pods,
    addressSets,
    localPeers,
  };
}

export function encodePolicies({ addressSets, ...rest }: NodePolicies): Uint8Array {
  return encodeText(
    `${JSON.stringify(rest).slice(0, -1)},"addressSets":[${addressSets.map(jsonOf).join()}]}`,
  );
}

class Resolver {
  readonly addressSets: Span[][] = [];
  readonly localPeers: LocalPeers[] = [];
  private readonly model: PolicyModel;
  private readonly node: string;
  private readonly indexes = new Map<AddressSet, number>();
  private readonly indexesByContent = new Map<string, number>();
  private dnsServer: AddressSet | undefined;

  constructor(model: PolicyModel, node: string) {
    this.model = model;
    this.node = node;
  }

  ingress(pod: Endpoint, rule: Rule): Allowance[] {
    if (rule.ports.length === 0) return [{ peers: this.peerSet(rule.peers) }];
    return rule.ports
      .flatMap(({ port }) =>
        typeof port.port === 'string' ? numbersOf(pod, port).map((one) => ({ ...port, port: one })) : port,
      )
      .map((port) => allow(this.peerSet(rule.peers), port));
  }

  egress(rule: Rule): Allowance[] {
    if (rule.ports.length === 0) return [{ peers: this.peerSet(rule.peers) }, ...this.toDns(rule)];
    // A named port can have a different number in each destination pod.
    const allowed = rule.ports.flatMap(({ port, peers }) =>
      peers
        ? this.model.setsOf(peers).map((set) => allow(this.indexOf(set), { ...port, port: set.port }))
        : allow(this.peerSet(rule.peers), port),
    );
    return [...allowed, ...this.toDns(rule)];
  }

  private toDns({ peers, ports }: Rule): Allowance[] {
    const { view } = this.model;
    if (!peers.isAny && !peers.queries.some((query) => selects(view, query, DNS))) return [];
    const entry = view.get(keyOf({ plural: 'nodes', namespace: '', name: this.node }));
    const podCIDR = entry?.record.object.spec?.podCIDR;
    if (!podCIDR) return [];
    return (['UDP', 'TCP'] as const).flatMap((protocol) => {
      const covers = ({ port = DNS.port, endPort }: PolicyPort) =>
        typeof port === 'string'
          ? port === DNS.portNames[protocol]
          : includes([[port, endPort ?? port]], DNS.port);
      if (ports.length > 0 && !ports.some(({ port }) => port.protocol === protocol && covers(port)))
        return [];
      this.dnsServer ??= addressSet(spansOf(gatewayAddress(podCIDR)));
      return allow(this.indexOf(this.dnsServer), { protocol, port: DNS.port });
    });
  }

  /** Returns the index of the peers' address set, or undefined for any address. */
  private peerSet(peers: Peers): number | undefined {
    return peers.isAny ? undefined : this.indexOf(this.model.setsOf(peers)[0]!);
  }

  private indexOf(set: AddressSet): number {
    if (!this.indexes.has(set)) this.indexes.set(set, this.intern(set));
    return this.indexes.get(set)!;
  }

  /** Sets that mean the same on this node share an index. */
  private intern({ addresses, digest, fixed, podsByNode }: AddressSet): number {
    const local = podsByNode.get(this.node) ?? [];
    const uids = local.map(({ uid }) => uid).sort();
    const spans = without(
      local.flatMap(({ address }) => address),
      fixed,
    );
    const content = [digest, uids, spans].join(' ');
    if (!this.indexesByContent.has(content)) {
      const set = this.addressSets.push(addresses) - 1;
      this.indexesByContent.set(content, set);
      if (uids.length > 0) this.localPeers.push({ set, uids, spans });
    }
    return this.indexesByContent.get(content)!;
  }
}

function allow(peers: number | undefined, { protocol = 'TCP', port, endPort }: PolicyPort): Allowance {
  return { peers, protocol, ports: typeof port === 'number' ? [port, endPort ?? port] : undefined };
}
