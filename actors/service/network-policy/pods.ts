// The pods that NetworkPolicies select, indexed by node, namespace, label and port name.

import { idOfKey, keyOf } from '../../../messaging/identity.ts';
import { spansOf } from '../../../schemas/address-spans.ts';
import type { PolicyPort } from '../../../schemas/network-policy.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../../schemas/pod/phase.ts';
import { isSidecar } from '../../../schemas/pod/resource-amounts.ts';
import { matches, type Selector } from '../../../schemas/selector.ts';
import { summarize, ViewIndex } from '../../resources/index.ts';
import type { View, ViewEntry } from '../../runtime/index.ts';

/** The parts of a pod that policies depend on. Policies neither isolate nor select a pod on the host network. */
export const endpointOf = summarize(({ key, record }: ViewEntry<Pod>) => {
  const { metadata, spec, status } = record.object;
  if (!spec?.nodeName || spec.hostNetwork) return undefined;
  const hasEnded = isTerminalPhase(status?.phase);
  const containers = [...spec.containers, ...(spec.initContainers ?? []).filter(isSidecar)];
  return {
    uid: metadata.uid!,
    namespace: idOfKey(key).namespace,
    labels: metadata.labels,
    node: spec.nodeName,
    address: hasEnded ? [] : spansOf(status?.podIP),
    ports: containers.flatMap(({ ports = [] }) => ports.filter(({ name }) => name)),
  };
});
export type Endpoint = NonNullable<ReturnType<typeof endpointOf>>;

export const namespaceOf = summarize(({ record }) => {
  const { name, labels } = record.object.metadata;
  return { name, labels: { ...labels, 'kubernetes.io/metadata.name': name } };
});

export interface PodQuery {
  /** A name, or a selector of namespaces. */
  readonly namespace: string | Selector;
  readonly selector: Selector;
}

const nodeTerm = (node: string) => `node:${node}`;
export const portTerm = (name: unknown) => `port:${name}`;

/** Lists of terms. A pod that the selector matches has a term of each list. The last list is the widest. */
export function requiredTerms(namespace: string, { requirements }: Selector): string[][] {
  const listing = requirements.filter(({ operator }) => operator === '=' || operator === 'in');
  const lists = listing.map(({ key, values }) => values.map((value) => `${namespace} ${key}=${value}`));
  return [...lists, [namespace]];
}

const pods = new ViewIndex('pods', (entry) => {
  const pod = endpointOf(entry);
  if (!pod) return [];
  const ports = pod.ports.map(({ name }) => portTerm(name));
  const labels = Object.entries(pod.labels ?? {}).map(([key, value]) => `${pod.namespace} ${key}=${value}`);
  return [nodeTerm(pod.node), pod.namespace, ...labels, ...ports];
});

const podsUnder = (view: View, term: string) =>
  Array.from(pods.get(view, term).values(), (entry) => endpointOf(entry)!);

export const podsOn = (view: View, node: string) => podsUnder(view, nodeTerm(node));
export const podsWithPort = (view: View, { port }: PolicyPort) => podsUnder(view, portTerm(port));

export function podsOf(view: View, { namespace, selector }: PodQuery): Endpoint[] {
  const sizeOf = (terms: string[]) => terms.reduce((sum, term) => sum + pods.get(view, term).size, 0);
  const names =
    typeof namespace === 'string'
      ? [namespace]
      : Array.from(view.all('namespaces'), namespaceOf).flatMap(({ name, labels }) =>
          matches(namespace, labels) ? name : [],
        );
  return names
    .flatMap((name) => requiredTerms(name, selector).sort((a, b) => sizeOf(a) - sizeOf(b))[0]!)
    .flatMap((term) => podsUnder(view, term))
    .filter(({ labels }) => matches(selector, labels));
}

export function selects(view: View, query: PodQuery, pod: Pick<Endpoint, 'namespace' | 'labels'>): boolean {
  if (!matches(query.selector, pod.labels)) return false;
  if (typeof query.namespace === 'string') return query.namespace === pod.namespace;
  const entry = view.get(keyOf({ plural: 'namespaces', namespace: '', name: pod.namespace }));
  return entry !== undefined && matches(query.namespace, namespaceOf(entry).labels);
}

/** The numbers that a named port has in the pod. */
export function numbersOf({ ports }: Endpoint, { port, protocol }: PolicyPort): number[] {
  return ports
    .filter((one) => one.name === port && one.protocol === protocol)
    .map((one) => one.containerPort);
}
