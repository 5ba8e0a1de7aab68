// Decides whether NetworkPolicies let a connection through. Where the other end is not known exactly, a rule that may
// select it counts as selecting it, so a connection that is reported as blocked is blocked. Pure.
import type { NetworkPolicy, PolicyPeer, PolicyPort } from '../network-policy.ts';
import type { Pod } from '../pod/kind.ts';
import type { LabelSelector } from '../references.ts';
import { matches, selectorOf } from '../selector.ts';
import { type ClusterObjects, indexedBy, lookUp, neighbors } from './cause.ts';

const NAMESPACE_NAME = 'kubernetes.io/metadata.name';

type Labels = Readonly<Record<string, string>>;

/** The other end of a connection. */
export type Peer =
  /** Without `namespaceLabels`, only the name of the namespace is known. */
  | {
      readonly type: 'pod';
      readonly namespace: string;
      readonly labels?: Labels;
      readonly namespaceLabels?: Labels;
    }
  /** `elsewhere` is a pod of another namespace or an address, and `external` an address. */
  | { readonly type: 'anyone' | 'elsewhere' | 'external' };

/** A port of the destination pod. */
export interface Destination {
  readonly number: number;
  readonly protocol: string;
  readonly name?: string;
}

export function peerOf({ metadata: { namespace = '', labels = {} } }: Pod, objects: ClusterObjects): Peer {
  const { object } = lookUp('Namespace', '', namespace, objects);
  return { type: 'pod', namespace, labels, namespaceLabels: object && (object.metadata.labels ?? {}) };
}

/** Each pod is compared with the same selectors. */
const parsedSelectors = new WeakMap<LabelSelector, ReturnType<typeof selectorOf>>();

function selects(selector: LabelSelector | undefined, labels: Labels | undefined): boolean {
  if (!selector || !labels) return true;
  const parsed = parsedSelectors.get(selector) ?? selectorOf(selector);
  parsedSelectors.set(selector, parsed);
  return parsed._tag === 'Right' && matches(parsed.right, labels);
}

function isSelected(
  { ipBlock, namespaceSelector, podSelector }: PolicyPeer,
  own: string,
  peer: Peer,
): boolean {
  if (ipBlock || peer.type === 'anyone') return true;
  const name = namespaceSelector ? namespaceSelector.matchLabels?.[NAMESPACE_NAME] : own;
  if (peer.type !== 'pod') return peer.type === 'elsewhere' && name !== own;
  const labels = peer.namespaceLabels && { ...peer.namespaceLabels, [NAMESPACE_NAME]: peer.namespace };
  return (
    (name ?? peer.namespace) === peer.namespace &&
    selects(namespaceSelector, labels) &&
    selects(podSelector, peer.labels)
  );
}

function covers({ port, endPort, protocol = 'TCP' }: PolicyPort, to: Destination): boolean {
  if (protocol !== to.protocol) return false;
  if (typeof port === 'string') return port === to.name;
  return port === undefined || (port <= to.number && to.number <= (endPort ?? port));
}

export function rulesOf({ spec }: NetworkPolicy, direction: 'ingress' | 'egress') {
  const rules: readonly { from?: PolicyPeer[]; to?: PolicyPeer[]; ports?: PolicyPort[] }[] =
    spec?.[direction] ?? [];
  return rules.map(({ from, to, ports = [] }) => ({ peers: from ?? to ?? [], ports }));
}

const withFirstLabel = indexedBy<NetworkPolicy>(({ spec }) => [
  Object.entries(spec?.podSelector?.matchLabels ?? {})[0]?.join(),
]);

/** The policies that isolate the pod, those with rules first, if none allows the connection. Otherwise empty. */
export function blockingPolicies(
  pod: Pod,
  direction: 'ingress' | 'egress',
  { peer, port }: { readonly peer: Peer; readonly port: Destination },
  objects: ClusterObjects,
): NetworkPolicy[] {
  if (pod.spec?.hostNetwork) return [];
  const { namespace = '', labels = {} } = pod.metadata;
  const all = neighbors<NetworkPolicy>(pod, 'NetworkPolicy', objects);
  const terms = [undefined, ...Object.entries(labels).map(String)];
  const isolating = terms
    .flatMap((term) => withFirstLabel(all, term))
    .filter(
      ({ spec }) =>
        spec?.policyTypes?.some((type) => type.toLowerCase() === direction) &&
        selects(spec.podSelector, labels),
    );
  const isAllowed = isolating
    .flatMap((policy) => rulesOf(policy, direction))
    .some(
      ({ peers, ports }) =>
        (peers.length === 0 || peers.some((one) => isSelected(one, namespace, peer))) &&
        (ports.length === 0 || ports.some((one) => covers(one, port))),
    );
  const count = (policy: NetworkPolicy): number => rulesOf(policy, direction).length;
  return isAllowed
    ? []
    : isolating.sort(
        (left, right) => count(right) - count(left) || left.metadata.name.localeCompare(right.metadata.name),
      );
}
