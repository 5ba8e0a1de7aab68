// Computes the quota usage of one object, and of all stored objects in a namespace.
import { fromToken, idOfKey, toToken } from '../../../messaging/identity.ts';
import { KINDS } from '../../../schemas/built-in-kinds.ts';
import { groupOf } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../../schemas/pod/phase.ts';
import type { PodSpec } from '../../../schemas/pod/pod-spec.ts';
import { qosClassOf } from '../../../schemas/pod/qos.ts';
import {
  COUNTED_RESOURCES,
  type QuotaSpec,
  type ResourceQuota,
  type ScopeRequirement,
} from '../../../schemas/resource-quota.ts';
import type { Service } from '../../../schemas/service/kind.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import { summarize } from '../../resources/index.ts';
import type { View, ViewEntry } from '../../runtime/index.ts';
import { type Amounts, podTotal, sum } from '../amounts.ts';
import { entriesIn } from '../namespaced.ts';

export const QUOTAS = 'resourcequotas';
const PER_CLASS = '.storageclass.storage.k8s.io/';

export interface Usage {
  readonly amounts: Amounts;
  /**
   * The scopes that apply to the object's kind, each with the object's value: its class names, or whether the scope
   * matches.
   */
  readonly scopes?: Readonly<Record<string, string | readonly string[] | boolean>>;
  /** When a pod that is stuck terminating, as on a lost node, stops being charged. Epoch milliseconds. */
  readonly chargedUntil?: number;
}

const COUNT_NAMES = new Map(
  KINDS.map((kind) => [kind.plural, `count/${[kind.plural, groupOf(kind)].filter(Boolean).join('.')}`]),
);
const COUNTED_KINDS = new Map([...COUNT_NAMES].map(([plural, name]) => [name, plural]));
const TERMINATED_POD_USAGE: Amounts = { 'count/pods': '1' };

/** The kinds that a quota limits. */
export function limitedKinds({ hard = {} }: QuotaSpec = {}): Set<string> {
  return new Set(
    Object.keys(hard).map((name) => {
      if (name.startsWith('count/')) return COUNTED_KINDS.get(name) ?? toToken(name.slice('count/'.length));
      if (COUNTED_RESOURCES.includes(name)) return name.split('.')[0]!;
      return name === 'requests.storage' || name.includes(PER_CLASS) ? 'persistentvolumeclaims' : 'pods';
    }),
  );
}

export const kindsLimitedBy = summarize(({ record }: ViewEntry<ResourceQuota>) =>
  limitedKinds(record.object.spec),
);
export const usageIn = summarize(({ key, record }) => usageOf(idOfKey(key).plural, record.object));

export function usageOf(plural: string, object: KubeObject<unknown, unknown>): Usage {
  const counts = { [plural]: '1', [COUNT_NAMES.get(plural) ?? `count/${fromToken(plural)}`]: '1' };
  if (plural === 'pods') return podUsage(object as Pod, counts);
  if (plural === 'persistentvolumeclaims') return claimUsage(object as VolumeClaim, counts);
  return { amounts: plural === 'services' ? { ...counts, ...serviceAmounts(object as Service) } : counts };
}

function podUsage({ metadata, spec: given, status }: Pod, amounts: Record<string, string>): Usage {
  const spec = given!;
  const isBestEffort = qosClassOf(spec) === 'BestEffort';
  const scopes = {
    Terminating: spec.activeDeadlineSeconds !== undefined,
    NotTerminating: spec.activeDeadlineSeconds === undefined,
    BestEffort: isBestEffort,
    NotBestEffort: !isBestEffort,
    PriorityClass: spec.priorityClassName ?? '',
    CrossNamespacePodAffinity: crossesNamespaces(spec),
  };
  if (isTerminalPhase(status?.phase)) return { amounts: TERMINATED_POD_USAGE, scopes };
  for (const [name, amount] of Object.entries(sum([podTotal(spec, 'requests'), spec.overhead]))) {
    amounts[`requests.${name}`] = amount;
    if (!name.includes('/')) amounts[name] = amount;
  }
  for (const [name, amount] of Object.entries(sum([podTotal(spec, 'limits'), spec.overhead]))) {
    amounts[`limits.${name}`] = amount;
  }
  const { deletionTimestamp, deletionGracePeriodSeconds: grace = 0 } = metadata;
  return {
    amounts,
    scopes,
    chargedUntil: deletionTimestamp ? Date.parse(deletionTimestamp) + grace * 1_000 : undefined,
  };
}

function crossesNamespaces({ affinity }: PodSpec): boolean {
  return [affinity?.podAffinity, affinity?.podAntiAffinity]
    .flatMap((rules) => [
      ...(rules?.requiredDuringSchedulingIgnoredDuringExecution ?? []),
      ...(rules?.preferredDuringSchedulingIgnoredDuringExecution ?? []).map((one) => one.podAffinityTerm),
    ])
    .some(
      ({ namespaces = [], namespaceSelector }) => namespaces.length > 0 || namespaceSelector !== undefined,
    );
}

function claimUsage({ spec, status }: VolumeClaim, amounts: Record<string, string>): Usage {
  for (const prefix of spec?.storageClassName ? ['', `${spec.storageClassName}${PER_CLASS}`] : ['']) {
    amounts[`${prefix}persistentvolumeclaims`] = '1';
    amounts[`${prefix}requests.storage`] = spec?.resources?.requests?.storage ?? '0';
  }
  // A modification can fail, so until it ends the claim is charged to every class that its volume may have.
  const classes = [
    spec?.volumeAttributesClassName ?? '',
    status?.currentVolumeAttributesClassName ?? '',
    status?.modifyVolumeStatus?.targetVolumeAttributesClassName ?? '',
  ].filter(Boolean);
  return { amounts, scopes: { VolumeAttributesClass: classes.length > 0 ? classes : '' } };
}

function serviceAmounts({ spec }: Service): Amounts {
  const { type, ports = [], allocateLoadBalancerNodePorts: allocates = true } = spec!;
  if (type === 'NodePort') return { 'services.nodeports': String(ports.length) };
  if (type !== 'LoadBalancer') return {};
  const opened = ports.filter(({ nodePort }) => allocates || nodePort);
  return { 'services.loadbalancers': '1', 'services.nodeports': String(opened.length) };
}

export function isInScope({ scopes: own = {} }: Usage, { scopes = [], scopeSelector }: QuotaSpec): boolean {
  const isMatch = ({ scopeName, operator, values = [] }: ScopeRequirement) => {
    const value = own[scopeName];
    if (value === undefined) return false;
    if (operator === 'In' || operator === 'NotIn')
      return [value].flat().some((one) => values.includes(String(one)) === (operator === 'In'));
    return Boolean(value) === (operator === 'Exists');
  };
  return scopes.every((scope) => own[scope]) && (scopeSelector?.matchExpressions ?? []).every(isMatch);
}

/** The part of an object's usage that a quota limits. */
export function chargeOf(usage: Usage, spec: QuotaSpec, nowMs: number): Amounts {
  if (!isInScope(usage, spec)) return {};
  const amounts =
    usage.chargedUntil !== undefined && usage.chargedUntil <= nowMs ? TERMINATED_POD_USAGE : usage.amounts;
  const charge: Record<string, string> = {};
  for (const name in amounts) if (spec.hard?.[name] !== undefined) charge[name] = amounts[name]!;
  return charge;
}

/** `changesAt` is the next time at which the result changes without a write. */
export function storedUsage(
  view: View,
  { metadata, spec = {} }: ResourceQuota,
  nowMs: number,
): { used: Amounts; changesAt: number } {
  const usages = [...limitedKinds(spec)].flatMap((plural) =>
    entriesIn(view, plural, metadata.namespace!).map(usageIn),
  );
  const zeros = Object.fromEntries(Object.keys(spec.hard ?? {}).map((name) => [name, '0']));
  return {
    used: sum([zeros, ...usages.map((usage) => chargeOf(usage, spec, nowMs))]),
    changesAt: usages.reduce(
      (next, { chargedUntil = 0 }) => (chargedUntil > nowMs ? Math.min(next, chargedUntil) : next),
      Number.POSITIVE_INFINITY,
    ),
  };
}
