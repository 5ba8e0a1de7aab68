// The addresses of the policies' peers, which all nodes share. They are computed at the first request, and kept until
// a change of the view alters them. The model also records which nodes those changes concern.

import { idOfKey } from '../../../messaging/identity.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { includes, merged } from '../../../schemas/address-spans.ts';
import { groupBy } from '../../../schemas/group-by.ts';
import { sameJson } from '../../../schemas/json.ts';
import type { Span } from '../../../schemas/protocols/network-policy.ts';
import { matches } from '../../../schemas/selector.ts';
import type { Change, View } from '../../runtime/index.ts';
import {
  type Endpoint,
  endpointOf,
  namespaceOf,
  numbersOf,
  type PodQuery,
  podsOf,
  podsWithPort,
  selects,
} from './pods.ts';
import {
  type Peers,
  POLICIES,
  type Policy,
  policiesThatMayAllow,
  policyOf,
  reachesByAddress,
} from './policies.ts';

type Peer = Pick<Endpoint, 'uid' | 'node' | 'address'>;

interface Member extends Peer {
  readonly numbers: readonly number[];
  /** False if only an ipBlock has its address. */
  readonly isSelected: boolean;
}

export interface AddressSet {
  /** The number of the named port, if the peers have one. */
  readonly port?: number;
  readonly addresses: Span[];
  /** Of the addresses. */
  readonly digest: string;
  /** The addresses that do not follow a pod to its next address. */
  readonly fixed: readonly Span[];
  /** The pods that give it the other addresses. */
  readonly podsByNode: ReadonlyMap<string, readonly Peer[]>;
}

const texts = new WeakMap<readonly Span[], string>();

/** Many nodes get the same addresses, so they are encoded once. */
export function jsonOf(addresses: readonly Span[]): string {
  if (!texts.has(addresses)) texts.set(addresses, JSON.stringify(addresses));
  return texts.get(addresses)!;
}

export function addressSet(fixed: readonly Span[], pods: readonly Peer[] = []): AddressSet {
  const addresses = merged([...fixed, ...pods.flatMap(({ address }) => address)]);
  const podsByNode = groupBy(pods, ({ node }) => node);
  return { addresses, digest: sha256(jsonOf(addresses)), fixed: merged(fixed), podsByNode };
}

export class PolicyModel {
  readonly view: View;
  /** The number of policies in each namespace that has any. */
  readonly namespaces = new Map<string, number>();
  private readonly onChange: () => void;
  private readonly stops: (() => void)[];
  /** By the ID of the peers. Only the peers of stored policies have an entry. */
  private readonly sets = new Map<string, readonly AddressSet[]>();
  private changed = noChanges();

  /** Calls `onChange` when {@link takeChangedNodes} may have something new. */
  constructor(view: View, onChange: () => void) {
    this.view = view;
    this.onChange = onChange;
    this.stops = [
      view.onEach([POLICIES], (change) => this.policyChanged(change)),
      view.onChange((change) => this.podChanged(change), ['pods']),
      view.onChange((change) => this.namespaceChanged(change), ['namespaces']),
    ];
  }

  stop(): void {
    for (const stop of this.stops) stop();
  }

  /** One set, or for a named port one for each number that it has in a pod, in ascending order. */
  setsOf(peers: Peers): readonly AddressSet[] {
    if (!this.sets.has(peers.id)) this.sets.set(peers.id, this.computeSets(peers));
    return this.sets.get(peers.id)!;
  }

  /** The nodes whose rules may have changed since the last call. */
  takeChangedNodes(): Set<string> {
    const { nodes, policies, isEveryNode } = this.changed;
    this.changed = noChanges();
    if (isEveryNode) for (const { key } of this.view.all('nodes')) nodes.add(idOfKey(key).name);
    else
      for (const { isolated } of policies)
        for (const { node } of podsOf(this.view, isolated)) nodes.add(node);
    return nodes;
  }

  private computeSets(peers: Peers): AddressSet[] {
    const { port, queries, blocks } = peers;
    const candidates = reachesByAddress(peers)
      ? podsWithPort(this.view, port!)
      : queries.flatMap((query) => podsOf(this.view, query));
    const members = [...new Set(candidates)].flatMap((pod) => this.membership(peers, pod) ?? []);
    if (!port) return [addressSet(blocks, members)];
    const numbers = [...new Set(members.flatMap(({ numbers }) => numbers))].sort((a, b) => a - b);
    return numbers.map((number) => {
      const listening = members.filter(({ numbers }) => numbers.includes(number));
      // A pod that only an ipBlock selects may be outside of it at its next address.
      const fixed = listening.flatMap(({ isSelected, address }) => (isSelected ? [] : address));
      const pods = listening.filter(({ isSelected }) => isSelected);
      return { ...addressSet(fixed, pods), port: number };
    });
  }

  /** All that the pod adds to the sets of the peers. */
  private membership({ port, queries, blocks, isAny }: Peers, pod: Endpoint | undefined): Member | undefined {
    if (!pod?.address[0] || (isAny && !port)) return undefined;
    const numbers = port ? numbersOf(pod, port) : [];
    if (port && numbers.length === 0) return undefined;
    const isSelected = isAny || queries.some((query) => selects(this.view, query, pod));
    if (!isSelected && !(port && includes(blocks, pod.address[0][0]))) return undefined;
    return { uid: pod.uid, node: pod.node, address: pod.address, numbers, isSelected };
  }

  private policyChanged({ key, now, before }: Change): void {
    const versions = [before, now].map((entry) => entry && policyOf(entry));
    if (sameJson(versions[0], versions[1])) return;
    for (const policy of versions) if (policy) this.invalidate(policy, policy.peers);
    const { namespace } = idOfKey(key);
    const previous = this.namespaces.get(namespace) ?? 0;
    const count = previous + (now ? 1 : 0) - (before ? 1 : 0);
    if (count > 0) this.namespaces.set(namespace, count);
    else this.namespaces.delete(namespace);
    // Every node has the list of the namespaces with policies.
    if (previous === 0 || count === 0) this.changed.isEveryNode = true;
  }

  private podChanged({ now, before }: Change): void {
    if (this.namespaces.size === 0) return;
    const [was, is] = [before, now].map((entry) => entry && endpointOf(entry));
    if (sameJson(was, is)) return;
    const versions = [was, is].filter((pod) => pod !== undefined);
    const isSameToItsNode = sameJson(was && { ...was, address: [] }, is && { ...is, address: [] });
    if (!isSameToItsNode && this.namespaces.has(versions[0]!.namespace)) {
      for (const { node } of versions) this.changed.nodes.add(node);
      this.onChange();
    }
    for (const policy of policiesThatMayAllow(this.view, versions)) {
      const altered = policy.peers.filter(
        (peers) => !sameJson(this.membership(peers, was), this.membership(peers, is)),
      );
      if (altered.length > 0) this.invalidate(policy, altered);
    }
  }

  private namespaceChanged({ now, before }: Change): void {
    if (this.namespaces.size === 0) return;
    const [was, is] = [before, now].map((entry) => entry && namespaceOf(entry).labels);
    if (sameJson(was, is)) return;
    const isAltered = ({ namespace }: PodQuery) =>
      typeof namespace !== 'string' &&
      (!!was && matches(namespace, was)) !== (!!is && matches(namespace, is));
    for (const entry of this.view.all(POLICIES)) {
      const policy = policyOf(entry);
      const altered = policy.peers.filter(({ queries }) => queries.some(isAltered));
      if (altered.length > 0) this.invalidate(policy, altered);
    }
  }

  private invalidate(policy: Policy, altered: readonly Peers[]): void {
    for (const { id } of altered) this.sets.delete(id);
    this.changed.policies.add(policy);
    this.onChange();
  }
}

const noChanges = () => ({ nodes: new Set<string>(), policies: new Set<Policy>(), isEveryNode: false });
