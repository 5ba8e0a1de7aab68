// The kind NetworkPolicy, networking.k8s.io/v1: which connections the selected pods may accept and open.

import type * as t from 'io-ts';
import ipaddr from 'ipaddr.js';
import { isNetwork, NOT_NETWORK } from './addresses.ts';
import { age, name } from './columns/column.ts';
import type { Findings } from './findings.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { portNameErrors, portNumberErrors } from './names.ts';
import { type KubeObject, objectOf } from './object.ts';
import { orThrow } from './or-throw.ts';
import { labelSelector } from './references.ts';
import { choice, int32, intOrString, text } from './scalars.ts';
import { checkLabelSelector, formatSelector, selectorOf } from './selector.ts';
import { list, struct } from './shape.ts';

const port = struct(
  'NetworkPolicyPort',
  {},
  {
    endPort: meta(int32, 'The last port of a range that starts at port.'),
    port: meta(intOrString, 'A number, or the name of a port of the destination pod. Default: all ports.'),
    protocol: meta(choice('TCP', 'UDP', 'SCTP'), { description: 'The protocol to allow.', default: 'TCP' }),
  },
);

const peer = struct(
  'NetworkPolicyPeer',
  {},
  {
    ipBlock: meta(
      struct(
        'IPBlock',
        { cidr: meta(text, 'The addresses to allow, such as 10.0.0.0/16.') },
        { except: meta(list(text), 'Ranges within cidr to leave out.') },
      ),
      'A range of addresses.',
    ),
    namespaceSelector: meta(labelSelector, "Selects namespaces. Default: the policy's namespace."),
    podSelector: meta(labelSelector, 'Selects pods in those namespaces. Default: all pods.'),
  },
);

const ports = meta(list(port), 'Destination ports. Empty allows all.');
const peers = meta(list(peer), 'The other ends of the connections. Empty allows all.');

const policySpec = struct(
  'NetworkPolicySpec',
  {},
  {
    egress: meta(
      list(struct('NetworkPolicyEgressRule', {}, { ports, to: peers })),
      'Allowed outbound traffic.',
    ),
    ingress: meta(
      list(struct('NetworkPolicyIngressRule', {}, { from: peers, ports })),
      'Allowed inbound traffic.',
    ),
    podSelector: meta(labelSelector, 'The pods to isolate; {} selects all in the namespace.'),
    policyTypes: meta(
      list(choice('Ingress', 'Egress')),
      'The directions to isolate. Default: Ingress, and Egress if there are egress rules.',
    ),
  },
);

export type PolicyPort = t.TypeOf<typeof port>;
export type PolicyPeer = t.TypeOf<typeof peer>;
export type NetworkPolicy = KubeObject<t.TypeOf<typeof policySpec>, never>;

export const networkPolicyKind: Kind<'networkpolicies', NetworkPolicy> = {
  kind: 'NetworkPolicy',
  apiVersion: 'networking.k8s.io/v1',
  plural: 'networkpolicies',
  singular: 'networkpolicy',
  shortNames: ['netpol'],
  namespaced: true,
  categories: [],
  status: 'none',
  columns: [
    name,
    {
      header: 'Pod-Selector',
      cell: ({ spec }: NetworkPolicy) => formatSelector(orThrow(selectorOf(spec?.podSelector))) || '<none>',
    },
    age,
  ],
  codec: meta(
    objectOf('NetworkPolicy', 'networking.k8s.io/v1', policySpec),
    'Restricts the network traffic to and from the selected pods.',
  ),
  defaults: setDefaults,
  rules: checkPolicy,
};

function setDefaults(policy: NetworkPolicy): NetworkPolicy {
  const spec = policy.spec!;
  spec.podSelector ??= {};
  if (!spec.policyTypes?.length) spec.policyTypes = spec.egress?.length ? ['Ingress', 'Egress'] : ['Ingress'];
  for (const rule of [...(spec.ingress ?? []), ...(spec.egress ?? [])]) {
    for (const one of rule.ports ?? []) one.protocol ||= 'TCP';
  }
  return policy;
}

function checkPolicy({ spec = {} }: NetworkPolicy, findings: Findings): void {
  checkLabelSelector(spec.podSelector, 'spec.podSelector', findings);
  const checkRule = (path: string, field: string, peers: PolicyPeer[] = [], ports: PolicyPort[] = []) => {
    for (const [i, one] of ports.entries()) checkPort(one, `${path}.ports[${i}]`, findings);
    for (const [i, one] of peers.entries()) checkPeer(one, `${path}.${field}[${i}]`, findings);
  };
  const { ingress = [], egress = [], policyTypes = [] } = spec;
  for (const [i, rule] of ingress.entries()) checkRule(`spec.ingress[${i}]`, 'from', rule.from, rule.ports);
  for (const [i, rule] of egress.entries()) checkRule(`spec.egress[${i}]`, 'to', rule.to, rule.ports);
  for (const [i, type] of policyTypes.entries()) {
    if (!type) findings.unsupported(`spec.policyTypes[${i}]`, type, ['Ingress', 'Egress']);
  }
  if (policyTypes.length > 2) {
    findings.invalid('spec.policyTypes', policyTypes, 'may not specify more than two policyTypes');
  }
}

function checkPort({ port, endPort }: PolicyPort, path: string, findings: Findings): void {
  if (port !== undefined) {
    const errors = typeof port === 'number' ? portNumberErrors(port) : portNameErrors(port);
    findings.invalidEach(`${path}.port`, port, errors);
  }
  if (endPort === undefined) return;
  const field = `${path}.endPort`;
  if (typeof port !== 'number') {
    const why = port === undefined ? 'not specified' : 'non-numeric';
    findings.invalid(field, endPort, `may not be specified when \`port\` is ${why}`);
    return;
  }
  if (endPort < port) findings.invalid(field, port, 'must be greater than or equal to `port`');
  findings.invalidEach(field, endPort, portNumberErrors(endPort));
}

function checkPeer(
  { ipBlock, namespaceSelector, podSelector }: PolicyPeer,
  path: string,
  findings: Findings,
): void {
  checkLabelSelector(podSelector, `${path}.podSelector`, findings);
  checkLabelSelector(namespaceSelector, `${path}.namespaceSelector`, findings);
  if (ipBlock?.cidr) checkBlock(ipBlock.cidr, ipBlock.except ?? [], `${path}.ipBlock`, findings);
  const selects = namespaceSelector ?? podSelector;
  if (!ipBlock && !selects) findings.required(path, 'must specify a peer');
  if (ipBlock && selects) findings.forbidden(path, 'may not specify both ipBlock and another peer');
}

function checkBlock(cidr: string, except: readonly string[], path: string, findings: Findings): void {
  if (!isNetwork(cidr)) {
    findings.invalid(`${path}.cidr`, cidr, NOT_NETWORK);
    return;
  }
  const [outer, outerBits] = ipaddr.parseCIDR(cidr);
  for (const [i, one] of except.entries()) {
    if (!isNetwork(one)) {
      findings.invalid(`${path}.except[${i}]`, one, NOT_NETWORK);
      continue;
    }
    const [inner, bits] = ipaddr.parseCIDR(one);
    const isInside = inner.kind() === outer.kind() && bits > outerBits && inner.match(outer, outerBits);
    if (!isInside) findings.invalid(`${path}.except[${i}]`, one, 'must be a strict subset of `cidr`');
  }
}
