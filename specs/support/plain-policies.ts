// The NetworkPolicy rules of a node by their definition, with no index and no cache.
import type { View } from '../../actors/runtime/index.ts';
import { blockSpans, includes, merged, spansOf, without } from '../../schemas/address-spans.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { gatewayAddress } from '../../schemas/pod-gateway.ts';
import type { Allowance, NodePolicies, Span } from '../../schemas/protocols/network-policy.ts';
import { matches, selectorOf } from '../../schemas/selector.ts';

const DNS = { metadata: { namespace: 'kube-system', labels: { 'k8s-app': 'kube-dns' } } };

const holds = (selector: object = {}, labels: any) => matches(orThrow(selectorOf(selector)), labels);
const addressOf = ({ status }: any) => (status.phase === 'Failed' ? [] : spansOf(status.podIP));
const numbersOf = (pod: any, { port, protocol }: any): number[] =>
  pod.spec.containers[0].ports.flatMap((one: any) =>
    one.name === port && one.protocol === protocol ? one.containerPort : [],
  );
const allow = (peers: object | undefined, { protocol, port, endPort = port }: any = {}) => ({
  peers,
  protocol,
  ports: port && [port, endPort],
});

/** The rules with each address set in the place of its index. */
export function expandedRules({ namespaces, pods, addressSets, localPeers }: NodePolicies) {
  const expand = ({ peers, ...rest }: Allowance) => {
    const { uids = [], spans = [] } = localPeers.find(({ set }) => set === peers) ?? {};
    return {
      ...rest,
      peers: peers === undefined ? undefined : { addresses: addressSets[peers], uids, spans },
    };
  };
  const entries = Object.entries(pods).map(([uid, { ingress, egress }]) => [
    uid,
    { ingress: ingress?.map(expand), egress: egress?.map(expand) },
  ]);
  return { namespaces, pods: Object.fromEntries(entries) };
}

/** In the form of {@link expandedRules}. */
export function plainRules(view: View, node: string) {
  const all = (plural: string): any[] => [...view.all(plural)].map(({ record }) => record.object);
  const named = (plural: string, name: string) => all(plural).find(({ metadata }) => metadata.name === name);
  const pods = all('pods').filter(({ spec }) => spec.nodeName && !spec.hostNetwork);
  const addressed = pods.filter((pod) => addressOf(pod).length > 0);
  const policies = all('networkpolicies').sort((a, b) => a.metadata.name.localeCompare(b.metadata.name));
  const namespaces = [...new Set(policies.map(({ metadata }) => metadata.namespace))].sort();

  const isPeer = (own: string, peers: any[], { metadata: { namespace, labels } }: any) =>
    peers.some(({ ipBlock, namespaceSelector, podSelector }) => {
      if (ipBlock || !holds(podSelector, labels)) return false;
      if (!namespaceSelector) return namespace === own;
      const { metadata } = named('namespaces', namespace) ?? {};
      return (
        metadata && holds(namespaceSelector, { ...metadata.labels, 'kubernetes.io/metadata.name': namespace })
      );
    });
  const blocksOf = (peers: any[]) => peers.flatMap(({ ipBlock }) => (ipBlock ? blockSpans(ipBlock) : []));
  const setOf = (fixed: Span[], members: any[]) => {
    const local = members.filter(({ spec }) => spec.nodeName === node);
    return {
      addresses: merged([...fixed, ...members.flatMap(addressOf)]),
      uids: local.map(({ metadata }) => metadata.uid).sort(),
      spans: without(local.flatMap(addressOf), fixed),
    };
  };
  const peerSet = (own: string, peers: any[]) =>
    peers.length === 0
      ? undefined
      : setOf(
          blocksOf(peers),
          addressed.filter((pod) => isPeer(own, peers, pod)),
        );

  const ingress = (own: string, pod: any, { from, ports }: any) =>
    (ports.length === 0 ? [{}] : ports)
      .flatMap((one: any) =>
        typeof one.port === 'string' ? numbersOf(pod, one).map((port) => ({ ...one, port })) : one,
      )
      .map((port: object) => allow(peerSet(own, from), port));
  const toNamedPort = (own: string, to: any[], one: any) =>
    [...new Set(addressed.flatMap((pod) => numbersOf(pod, one)))].sort().flatMap((port) => {
      const listening = addressed.filter((pod) => numbersOf(pod, one).includes(port));
      const selected = listening.filter((pod) => to.length === 0 || isPeer(own, to, pod));
      const others = listening.filter((pod) => !selected.includes(pod)).flatMap(addressOf);
      const set = setOf(
        others.filter(([address]) => includes(blocksOf(to), address)),
        selected,
      );
      return set.addresses.length === 0 ? [] : allow(set, { ...one, port });
    });
  const toDns = (own: string, { to, ports }: any) =>
    Object.entries({ UDP: 'dns', TCP: 'dns-tcp' }).flatMap(([protocol, name]) => {
      const covers = ({ port = 53, endPort = port, protocol: given }: any) =>
        given === protocol && (port === name || (port <= 53 && endPort >= 53));
      if ((to.length > 0 && !isPeer(own, to, DNS)) || (ports.length > 0 && !ports.some(covers))) return [];
      return allow(setOf(spansOf(gatewayAddress(named('nodes', node).spec.podCIDR)), []), {
        protocol,
        port: 53,
      });
    });
  const egress = (own: string, _pod: any, { to, ports }: any) => [
    ...(ports.length === 0 ? [{}] : ports).flatMap((one: any) =>
      typeof one.port === 'string' ? toNamedPort(own, to, one) : allow(peerSet(own, to), one),
    ),
    ...toDns(own, { to, ports }),
  ];

  const local = pods.filter(
    ({ spec, metadata }) => spec.nodeName === node && namespaces.includes(metadata.namespace),
  );
  const entries = local.map((pod) => {
    const { uid, namespace, labels } = pod.metadata;
    const rules = (type: string, resolve: typeof ingress) => {
      const isolating = policies.filter(
        ({ metadata, spec }) =>
          metadata.namespace === namespace &&
          spec.policyTypes.includes(type) &&
          holds(spec.podSelector, labels),
      );
      if (isolating.length === 0) return undefined;
      return isolating
        .flatMap(({ spec }) => spec[type.toLowerCase()])
        .flatMap((rule) => resolve(namespace, pod, rule));
    };
    return [uid, { ingress: rules('Ingress', ingress), egress: rules('Egress', egress) }];
  });
  return { namespaces, pods: Object.fromEntries(entries) };
}
