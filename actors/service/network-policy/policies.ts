// NetworkPolicies with their selectors compiled, indexed by the pods that they isolate and by those that they allow.

import { idOfKey } from '../../../messaging/identity.ts';
import { blockSpans, merged } from '../../../schemas/address-spans.ts';
import type { PolicyPeer, PolicyPort } from '../../../schemas/network-policy.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import type { Span } from '../../../schemas/protocols/network-policy.ts';
import type { LabelSelector } from '../../../schemas/references.ts';
import { selectorOf } from '../../../schemas/selector.ts';
import { summarize, ViewIndex } from '../../resources/index.ts';
import type { EntryOf, View } from '../../runtime/index.ts';
import { type Endpoint, type PodQuery, portTerm, requiredTerms, selects } from './pods.ts';

export const POLICIES = 'networkpolicies';

/** The `from` or `to` of a rule. */
export interface Peers {
  /** Equal for peers that always have the same addresses. */
  readonly id: string;
  /** The rule lists no peer, so it allows every address. */
  readonly isAny: boolean;
  readonly queries: readonly PodQuery[];
  readonly blocks: readonly Span[];
  /** If given, only the pods with this named port count. */
  readonly port?: PolicyPort;
}

export interface Rule {
  readonly peers: Peers;
  /** A named port of an egress rule has its own peers. */
  readonly ports: readonly { readonly port: PolicyPort; readonly peers?: Peers }[];
}

export interface Policy {
  readonly key: string;
  readonly isolated: PodQuery;
  /** Undefined for a direction that the policy does not restrict. */
  readonly ingress: readonly Rule[] | undefined;
  readonly egress: readonly Rule[] | undefined;
  /** Those of all its rules and ports. */
  readonly peers: readonly Peers[];
}

const selector = (given: LabelSelector = {}) => orThrow(selectorOf(given));

function compilePeers(own: string, given: readonly PolicyPeer[] = [], port?: PolicyPort): Peers {
  const queries = given
    .filter(({ ipBlock }) => !ipBlock)
    .map(({ namespaceSelector, podSelector }) => ({
      namespace: namespaceSelector ? selector(namespaceSelector) : own,
      selector: selector(podSelector),
    }));
  const blocks = merged(given.flatMap(({ ipBlock }) => (ipBlock ? blockSpans(ipBlock) : [])));
  const peers = { isAny: given.length === 0, queries, blocks, port };
  return { id: JSON.stringify(peers), ...peers };
}

export const policyOf = summarize(({ key, record }: EntryOf<typeof POLICIES>): Policy => {
  const { namespace } = idOfKey(key);
  const { podSelector, policyTypes = [], ...spec } = record.object.spec!;
  const ingress = policyTypes.includes('Ingress')
    ? (spec.ingress ?? []).map<Rule>(({ from, ports = [] }) => ({
        peers: compilePeers(namespace, from),
        ports: ports.map((port) => ({ port })),
      }))
    : undefined;
  const egress = policyTypes.includes('Egress')
    ? (spec.egress ?? []).map<Rule>(({ to, ports = [] }) => ({
        peers: compilePeers(namespace, to),
        ports: ports.map((port) =>
          typeof port.port === 'string' ? { port, peers: compilePeers(namespace, to, port) } : { port },
        ),
      }))
    : undefined;
  const peers = [...(ingress ?? []), ...(egress ?? [])].flatMap((rule) => [
    rule.peers,
    ...rule.ports.flatMap((port) => port.peers ?? []),
  ]);
  return { key, isolated: { namespace, selector: selector(podSelector) }, ingress, egress, peers };
});

/** True if pods can be among the peers because of their port and address alone. */
export const reachesByAddress = ({ port, isAny, blocks }: Peers) => !!port && (isAny || blocks.length > 0);

/** Stands for the namespace in the terms of a query that selects namespaces. */
const ANY_NAMESPACE = '*';
/** Marks a term that a longer one continues. */
const CONTINUED = ' …';

/**
 * The pods of a release have some labels in common, so one label can be too wide to find a policy by. Its term is the
 * path of all the labels that it requires, in sorted order. A pod follows only the paths that some policy continues.
 */
function termsOf({ namespace, selector }: PodQuery): string[] {
  let path = typeof namespace === 'string' ? namespace : ANY_NAMESPACE;
  const labels = selector.requirements.flatMap(({ key, operator, values }) =>
    operator === '=' ? `${key}=${values[0]}` : [],
  );
  if (labels.length === 0) return [path + CONTINUED, ...requiredTerms(path, selector)[0]!];
  const terms: string[] = [];
  for (const label of labels.sort()) {
    terms.push(path + CONTINUED);
    path += ` ${label}`;
  }
  return [...terms, path];
}

/** The terms under which the index can have a query that selects the pod. */
function pathsOf(index: PolicyIndex, view: View, namespace: string, pod: Endpoint): string[] {
  const labels = Object.entries(pod.labels ?? {}).map(([key, value]) => `${key}=${value}`);
  const follow = (path: string, rest: readonly string[]): string[] =>
    index.get(view, path + CONTINUED).size === 0
      ? [path]
      : [path, ...rest.flatMap((label, at) => follow(`${path} ${label}`, rest.slice(at + 1)))];
  return follow(namespace, labels.sort());
}

type PolicyIndex = ViewIndex<typeof POLICIES>;

const byIsolated = new ViewIndex(POLICIES, (entry) => termsOf(policyOf(entry).isolated));
const byPeer = new ViewIndex(POLICIES, (entry) =>
  policyOf(entry).peers.flatMap((peers) => [
    ...peers.queries.flatMap(termsOf),
    ...(reachesByAddress(peers) ? [portTerm(peers.port!.port)] : []),
  ]),
);

function policiesUnder(index: PolicyIndex, view: View, terms: readonly string[]): Policy[] {
  const found = new Set<Policy>();
  for (const term of terms) for (const entry of index.get(view, term).values()) found.add(policyOf(entry));
  return [...found];
}

/** Sorted by name, so that the order is the same on every host. */
export function policiesIsolating(view: View, pod: Endpoint): Policy[] {
  return policiesUnder(byIsolated, view, pathsOf(byIsolated, view, pod.namespace, pod))
    .filter(({ isolated }) => selects(view, isolated, pod))
    .sort((a, b) => (a.key < b.key ? -1 : 1));
}

/** Includes every policy that has one of the pods among its peers. */
export function policiesThatMayAllow(view: View, pods: readonly Endpoint[]): Policy[] {
  const terms = pods.flatMap((pod) => [
    ...pathsOf(byPeer, view, pod.namespace, pod),
    ...pathsOf(byPeer, view, ANY_NAMESPACE, pod),
    ...pod.ports.map(({ name }) => portTerm(name)),
  ]);
  return policiesUnder(byPeer, view, terms);
}
