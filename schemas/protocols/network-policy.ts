// The NetworkPolicy rules that a host sends to a node for its pods, with selectors and port names resolved. Nodes
// therefore need no access to other nodes' pods, and no text from a manifest reaches the packet filter.
import * as t from 'io-ts';

/** An inclusive range of ports, or of IPv4 addresses as numbers. */
const Span = t.tuple([t.number, t.number]);
export type Span = t.TypeOf<typeof Span>;

/** Allows connections that match every field present. `peers` is an index into the address sets. */
const Allowance = t.partial({ peers: t.number, protocol: t.keyof({ TCP: 0, UDP: 0, SCTP: 0 }), ports: Span });
export type Allowance = t.TypeOf<typeof Allowance>;

/** An absent direction is unrestricted; an empty one allows nothing. */
const Isolation = t.partial({ ingress: t.array(Allowance), egress: t.array(Allowance) });
export type Isolation = t.TypeOf<typeof Isolation>;

/**
 * The node's own pods that an address set selects by label, and the spans that it contains only for them. The node
 * replaces these spans, since its pods can get new addresses while no host is reachable.
 */
const LocalPeers = t.type({ set: t.number, uids: t.array(t.string), spans: t.array(Span) });
export type LocalPeers = t.TypeOf<typeof LocalPeers>;

export const NodePolicies = t.type(
  {
    /** Includes every change up to this revision. */
    revision: t.number,
    /** The namespaces that have policies. */
    namespaces: t.array(t.string),
    /** The node's pods in those namespaces, by uid. */
    pods: t.record(t.string, Isolation),
    addressSets: t.array(t.array(Span)),
    localPeers: t.array(LocalPeers),
  },
  'NodePolicies',
);
export type NodePolicies = t.TypeOf<typeof NodePolicies>;
