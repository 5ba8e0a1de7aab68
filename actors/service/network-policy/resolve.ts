// Resolves NetworkPolicies into the addresses and port numbers that the pods of one node may use.

import { idOfKey, keyOf } from '../../../messaging/identity.ts';
import { blockSpans, includes, merged, spansOf, without } from '../../../schemas/address-spans.ts';
import type { PolicyPeer, PolicyPort } from '../../../schemas/network-policy.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../../schemas/pod/phase.ts';
import { isSidecar } from '../../../schemas/pod/resource-amounts.ts';
import { gatewayAddress } from '../../../schemas/pod-gateway.ts';
import type {
  Allowance,
  Isolation,
  LocalPeers,
  NodePolicies,
  Span,
} from '../../../schemas/protocols/network-policy.ts';
import type { LabelSelector } from '../../../schemas/references.ts';
import { matches, selectorOf } from '../../../schemas/selector.ts';
import { entriesIn, sortedEntriesIn } from '../../admission/namespaced.ts';
import { summarize } from '../../resources/index.ts';
import type { View, ViewEntry } from '../../runtime/index.ts';

export const POLICIES = 'networkpolicies';

/** The parts of a pod that policies depend on. Policies neither isolate nor select a pod on the host network. */
export const endpointOf = summarize(({ record }: ViewEntry<Pod>) => {
  const { metadata, spec, status } = record.object;
  if (!spec?.nodeName || spec.hostNetwork) return undefined;
  const hasEnded = isTerminalPhase(status?.phase);
  const containers = [...spec.containers, ...(spec.initContainers ?? []).filter(isSidecar)];
  return {
    uid: metadata.uid!,
    labels: metadata.labels,
    node: spec.nodeName,
    address: hasEnded ? [] : spansOf(status?.podIP),
    ports: containers.flatMap(({ ports = [] }) => ports.filter(({ name }) => name)),
  };
});
type Endpoint = NonNullable<ReturnType<typeof endpointOf>>;

const namespaceOf = summarize(({ record }) => {
  const { name, labels } = record.object.metadata;
  return { name, labels: { ...labels, 'kubernetes.io/metadata.name': name } };
});

/** Each node serves DNS itself. Egress rules select that server as they would select the CoreDNS pods. */
const DNS = {
  namespace: 'kube-system',
  labels: { 'k8s-app': 'kube-dns' },
  port: 53,
  portNames: { UDP: 'dns', TCP: 'dns-tcp' },
};

const selector = (given: LabelSelector = {}) => orThrow(selectorOf(given));

export function resolvePolicies(view: View, node: string): NodePolicies {
  const resolver = new Resolver(view, node);
  const namespaces = [...new Set([...view.all(POLICIES)].map(({ key }) => idOfKey(key).namespace))].sort();
  const pods: Record<string, Isolation> = {};
  for (const namespace of namespaces) {
    const local = resolver.podsIn(namespace).filter((pod) => pod.node === node);
    local.sort((a, b) => (a.uid < b.uid ? -1 : 1));
    for (const { uid } of local) pods[uid] = {};
    for (const { record } of local.length > 0 ? sortedEntriesIn(view, POLICIES, namespace) : []) {
      const { podSelector, policyTypes = [], ingress = [], egress = [] } = record.object.spec!;
      const selected = selector(podSelector);
      for (const pod of local.filter(({ labels }) => matches(selected, labels))) {
        const own = pods[pod.uid]!;
        if (policyTypes.includes('Ingress')) {
          own.ingress ??= [];
          for (const { from, ports } of ingress)
            own.ingress.push(...resolver.ingress(namespace, pod, from, ports));
        }
        if (policyTypes.includes('Egress')) {
          own.egress ??= [];
          for (const { to, ports } of egress) own.egress.push(...resolver.egress(namespace, to, ports));
        }
      }
    }
  }
  const { addressSets, localPeers } = resolver;
  return { revision: view.revision, namespaces, pods, addressSets, localPeers };
}

class Resolver {
  readonly addressSets: Span[][] = [];
  readonly localPeers: LocalPeers[] = [];
  private readonly view: View;
  private readonly node: string;
  private readonly setsByContent = new Map<string, number>();
  private readonly setsByPeers = new Map<readonly PolicyPeer[], number>();

  constructor(view: View, node: string) {
    this.view = view;
    this.node = node;
  }

  podsIn(namespace: string): Endpoint[] {
    return entriesIn(this.view, 'pods', namespace).flatMap((entry) => endpointOf(entry) ?? []);
  }

  ingress(namespace: string, pod: Endpoint, from: PolicyPeer[] = [], ports: PolicyPort[] = []): Allowance[] {
    const peers = this.peerSet(namespace, from);
    if (ports.length === 0) return [{ peers }];
    return ports.flatMap((port) =>
      typeof port.port === 'string'
        ? numbersOf(pod, port).map((number) => allow(peers, { ...port, port: number }))
        : allow(peers, port),
    );
  }

  egress(namespace: string, to: PolicyPeer[] = [], ports: PolicyPort[] = []): Allowance[] {
    const peers = this.peerSet(namespace, to);
    const allowed = ports.flatMap((port) =>
      typeof port.port === 'string' ? this.toNamedPort(peers, port) : allow(peers, port),
    );
    return [...(ports.length === 0 ? [{ peers }] : allowed), ...this.toDns(namespace, to, ports)];
  }

  /** A named port can have a different number in each destination pod. */
  private toNamedPort(peers: number | undefined, port: PolicyPort): Allowance[] {
    const byNumber = new Map<number, { spans: Span[]; pods: Endpoint[] }>();
    const selected = this.localPeers.find(({ set }) => set === peers)?.uids;
    for (const entry of this.view.all('pods')) {
      const pod = endpointOf(entry);
      const address = pod?.address[0];
      if (!pod || !address) continue;
      for (const number of numbersOf(pod, port)) {
        if (peers !== undefined && !includes(this.addressSets[peers]!, address[0])) continue;
        if (!byNumber.has(number)) byNumber.set(number, { spans: [], pods: [] });
        // A pod that only an ipBlock selects may be outside of it at its next address.
        if (peers === undefined || selected?.includes(pod.uid)) byNumber.get(number)!.pods.push(pod);
        else byNumber.get(number)!.spans.push(address);
      }
    }
    return [...byNumber]
      .sort(([a], [b]) => a - b)
      .map(([number, { spans, pods }]) => allow(this.intern(spans, pods), { ...port, port: number }));
  }

  private toDns(namespace: string, to: readonly PolicyPeer[], ports: readonly PolicyPort[]): Allowance[] {
    const selects = (peer: PolicyPeer) =>
      !peer.ipBlock &&
      matches(selector(peer.podSelector), DNS.labels) &&
      this.namespacesOf(namespace, peer).includes(DNS.namespace);
    if (to.length > 0 && !to.some(selects)) return [];
    const entry = this.view.get(keyOf({ plural: 'nodes', namespace: '', name: this.node }));
    const podCIDR = entry?.record.object.spec?.podCIDR;
    if (!podCIDR) return [];
    return (['UDP', 'TCP'] as const).flatMap((protocol) => {
      const covers = ({ port = DNS.port, endPort }: PolicyPort) =>
        typeof port === 'string'
          ? port === DNS.portNames[protocol]
          : includes([[port, endPort ?? port]], DNS.port);
      if (ports.length > 0 && !ports.some((port) => port.protocol === protocol && covers(port))) return [];
      return allow(this.intern(spansOf(gatewayAddress(podCIDR))), { protocol, port: DNS.port });
    });
  }

  /** Returns the index of the peers' address set, or undefined for any address. */
  private peerSet(namespace: string, peers: readonly PolicyPeer[]): number | undefined {
    if (peers.length === 0) return undefined;
    if (!this.setsByPeers.has(peers)) {
      const blocks = peers.flatMap(({ ipBlock }) => (ipBlock ? blockSpans(ipBlock) : []));
      const pods = peers.flatMap((peer) => (peer.ipBlock ? [] : this.podsOf(namespace, peer)));
      this.setsByPeers.set(peers, this.intern(blocks, pods));
    }
    return this.setsByPeers.get(peers);
  }

  private podsOf(namespace: string, peer: PolicyPeer): Endpoint[] {
    const selected = selector(peer.podSelector);
    return this.namespacesOf(namespace, peer)
      .flatMap((name) => this.podsIn(name))
      .filter(({ labels, address }) => address.length > 0 && matches(selected, labels));
  }

  private namespacesOf(own: string, { namespaceSelector }: PolicyPeer): string[] {
    if (!namespaceSelector) return [own];
    const selected = selector(namespaceSelector);
    return [...this.view.all('namespaces')]
      .map(namespaceOf)
      .flatMap(({ name, labels }) => (matches(selected, labels) ? name : []));
  }

  /** Returns the index of the set that has these addresses and those of these pods. */
  private intern(fixed: readonly Span[], pods: readonly Endpoint[] = []): number {
    const addresses = merged([...fixed, ...pods.flatMap(({ address }) => address)]);
    const local = pods.filter(({ node }) => node === this.node);
    const uids = [...new Set(local.map(({ uid }) => uid))].sort();
    const spans = without(
      local.flatMap(({ address }) => address),
      fixed,
    );
    const content = [addresses, uids, spans].join(' ');
    if (!this.setsByContent.has(content)) {
      const set = this.addressSets.push(addresses) - 1;
      this.setsByContent.set(content, set);
      if (uids.length > 0) this.localPeers.push({ set, uids, spans });
    }
    return this.setsByContent.get(content)!;
  }
}

function numbersOf({ ports }: Endpoint, { port, protocol }: PolicyPort): number[] {
  return ports
    .filter((one) => one.name === port && one.protocol === protocol)
    .map((one) => one.containerPort);
}

function allow(peers: number | undefined, { protocol = 'TCP', port, endPort }: PolicyPort): Allowance {
  return { peers, protocol, ports: typeof port === 'number' ? [port, endPort ?? port] : undefined };
}
