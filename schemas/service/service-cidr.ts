// The ServiceCIDR and IPAddress kinds, networking.k8s.io/v1. Service addresses are not allocated through them.
import type * as t from 'io-ts';
import ipaddr from 'ipaddr.js';
import { isAddress, isNetwork, NOT_ADDRESS, NOT_NETWORK } from '../addresses.ts';
import { age, name } from '../columns/column.ts';
import { conditionList } from '../condition-list.ts';
import { sameJson } from '../json.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { int64, text } from '../scalars.ts';
import { list, orZero, struct } from '../shape.ts';
import { onlyStored } from '../unsupported-fields.ts';

const API_VERSION = 'networking.k8s.io/v1';
/** The name of the ServiceCIDR that shows the cluster's Service range. */
export const DEFAULT_SERVICE_CIDR = 'kubernetes';

const cidrSpec = struct(
  'ServiceCIDRSpec',
  {
    cidrs: meta(orZero(list(text)), {
      description: 'One range of each IP family; immutable.',
      listType: 'atomic',
    }),
  },
  {},
);
const cidrStatus = struct(
  'ServiceCIDRStatus',
  {},
  { conditions: conditionList('ServiceCIDRCondition', { observedGeneration: int64 }) },
);
const addressSpec = struct(
  'IPAddressSpec',
  {
    parentRef: meta(
      struct('ParentReference', { resource: text, name: text }, { group: text, namespace: text }),
      'The object that has the address; immutable.',
    ),
  },
  {},
);

export type ServiceCIDR = KubeObject<t.TypeOf<typeof cidrSpec>, t.TypeOf<typeof cidrStatus>>;
export type IPAddress = KubeObject<t.TypeOf<typeof addressSpec>>;

export const serviceCidrKind: Kind<'servicecidrs', ServiceCIDR> = {
  kind: 'ServiceCIDR',
  apiVersion: API_VERSION,
  plural: 'servicecidrs',
  singular: 'servicecidr',
  shortNames: [],
  namespaced: false,
  categories: [],
  columns: [name, { header: 'CIDRs', cell: ({ spec }: ServiceCIDR) => spec!.cidrs.join(',') }, age],
  codec: meta(
    objectOf('ServiceCIDR', API_VERSION, cidrSpec, cidrStatus),
    'A range of Service addresses. Only the one named kubernetes is used.',
  ),
  rules({ metadata, spec }: ServiceCIDR, findings) {
    const { cidrs } = spec!;
    if (cidrs.length === 0) findings.required('spec.cidrs', 'at least one CIDR required');
    if (cidrs.length > 2) findings.invalid('spec.cidrs', cidrs, 'may only hold up to 2 values');
    if (cidrs.length === 2 && cidrs[0]!.includes(':') === cidrs[1]!.includes(':'))
      findings.invalid('spec.cidrs', cidrs, 'may specify no more than one IP for each IP family');
    for (const [i, cidr] of cidrs.entries())
      if (!isNetwork(cidr)) findings.invalid(`spec.cidrs[${i}]`, cidr, NOT_NETWORK);
    if (metadata.name !== DEFAULT_SERVICE_CIDR)
      findings.warn(onlyStored('an additional ServiceCIDR', 'no Service gets an address from it'));
  },
  updateRules(before: ServiceCIDR, { spec }: ServiceCIDR, findings) {
    if (!sameJson(before.spec!.cidrs, spec!.cidrs))
      findings.invalid('spec.cidrs', spec!.cidrs, 'field is immutable');
  },
};

export const ipAddressKind: Kind<'ipaddresses', IPAddress> = {
  kind: 'IPAddress',
  apiVersion: API_VERSION,
  plural: 'ipaddresses',
  singular: 'ipaddress',
  shortNames: ['ip'],
  namespaced: false,
  categories: [],
  status: 'none',
  warning: onlyStored('an IPAddress', 'it does not reserve the address'),
  columns: [name, { header: 'ParentRef', cell: parentText }],
  codec: meta(objectOf('IPAddress', API_VERSION, addressSpec), 'An IP address and its owner. Only stored.'),
  nameErrors(address) {
    if (!isAddress(address) || !ipaddr.isValid(address)) return [NOT_ADDRESS];
    const canonical = ipaddr.parse(address).toString();
    return canonical === address ? [] : [`must be in canonical form ("${canonical}")`];
  },
  updateRules(before: IPAddress, { spec }: IPAddress, findings) {
    if (!sameJson(before.spec!.parentRef, spec!.parentRef))
      findings.invalid('spec.parentRef', spec!.parentRef, 'field is immutable');
  },
};

function parentText({ spec }: IPAddress): string {
  const { resource, group, namespace, name } = spec!.parentRef;
  return [group ? `${resource}.${group}` : resource, namespace, name].filter(Boolean).join('/');
}
