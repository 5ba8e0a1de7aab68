// The LimitRange kind. At admission it gives containers default resources and checks pods and claims against bounds.

import { causesText } from '../../schemas/findings.ts';
import { sameJson } from '../../schemas/json.ts';
import { type LimitRangeItem, limitRangeKind } from '../../schemas/limit-range.ts';
import type { Container } from '../../schemas/pod/container.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { resizeFindings } from '../../schemas/pod/resize-rules.ts';
import { compareQuantities, nanosOf } from '../../schemas/quantity.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import {
  type AdmissionHost,
  type AdmissionRequest,
  defineKind,
  forbidden,
  passiveMachine,
} from '../resources/index.ts';
import { type Amounts, podTotal } from './amounts.ts';
import { sortedEntriesIn } from './namespaced.ts';

const ANNOTATION = 'kubernetes.io/limit-ranger';

interface Resources {
  readonly requests?: Amounts;
  readonly limits?: Amounts;
}

export const LimitRange = defineKind({
  schema: limitRangeKind,
  machine: passiveMachine,
  admission: [
    { name: 'LimitRanger', kinds: ['pods'], operations: ['CREATE'], mutate: setDefaults, validate: checkPod },
    {
      name: 'LimitRangerResize',
      kinds: ['pods'],
      operations: ['UPDATE'],
      mutate(request, host) {
        if (request.subresource === 'resize') setResizeDefaults(request, host);
      },
      validate: (request, host) => (request.subresource === 'resize' ? checkPod(request, host) : undefined),
    },
    { name: 'LimitRangerClaims', kinds: ['persistentvolumeclaims'], validate: checkClaim },
  ],
});

function itemsFor({ id }: AdmissionRequest, { view }: AdmissionHost): LimitRangeItem[] {
  return sortedEntriesIn(view, 'limitranges', id.namespace).flatMap(
    ({ record }) => record.object.spec?.limits ?? [],
  );
}

function fillContainers({ spec }: Pod, items: readonly LimitRangeItem[]): string[] {
  const changes: string[] = [];
  for (const item of items) {
    if (item.type !== 'Container') continue;
    for (const one of spec!.containers) changes.push(...fill(one, item, 'container'));
    for (const one of spec!.initContainers ?? []) changes.push(...fill(one, item, 'init container'));
  }
  return changes;
}

function setDefaults(request: AdmissionRequest<Pod>, host: AdmissionHost): void {
  const { metadata } = request.object;
  const changes = fillContainers(request.object, itemsFor(request, host));
  if (changes.length === 0) return;
  metadata.annotations = {
    ...metadata.annotations,
    [ANNOTATION]: `LimitRanger plugin set: ${changes.join('; ')}`,
  };
}

/** Leaves out defaults that would make a valid resize invalid. The annotation cannot change in a resize. */
function setResizeDefaults(request: AdmissionRequest<Pod>, host: AdmissionHost): void {
  const items = itemsFor(request, host);
  const filled = structuredClone(request.object);
  if (fillContainers(filled, items).length === 0) return;
  const review = (pod: Pod) => {
    const { causes, warnings } = resizeFindings(request.oldObject!, pod);
    const outside = items.flatMap((item) => podViolations(pod, item));
    return { error: causes.length > 0 ? causesText(causes) : outside[0], warnings };
  };
  const { error, warnings } = review(filled);
  const problem = error ?? warnings[0];
  if (problem !== undefined && review(request.object).error === undefined)
    request.warn(`LimitRange defaults are not set, because Kubernetes would reject the result: ${problem}`);
  else fillContainers(request.object, items);
}

/** Sets a container's missing requests and limits. Returns descriptions of the changes, for the annotation. */
function fill(container: Container, item: LimitRangeItem, noun: string): string[] {
  return (['request', 'limit'] as const).flatMap((word) => {
    const defaults = (word === 'limit' ? item.default : item.defaultRequest) ?? {};
    const given = container.resources?.[`${word}s`];
    const missing = Object.keys(defaults).filter((name) => given?.[name] === undefined);
    if (missing.length === 0) return [];
    container.resources = { ...container.resources, [`${word}s`]: { ...defaults, ...given } };
    return `${missing.sort().join(', ')} ${word} for ${noun} ${container.name}`;
  });
}

function checkPod(request: AdmissionRequest<Pod>, host: AdmissionHost): void {
  check(request, host, (item) => podViolations(request.object, item));
}

function podViolations(pod: Pod, item: LimitRangeItem): string[] {
  const spec = pod.spec!;
  if (item.type === 'Pod')
    return violations(item, { requests: podTotal(spec, 'requests'), limits: podTotal(spec, 'limits') });
  if (item.type !== 'Container') return [];
  return [...spec.containers, ...(spec.initContainers ?? [])].flatMap((one) =>
    violations(item, one.resources ?? {}),
  );
}

function checkClaim(request: AdmissionRequest<VolumeClaim>, host: AdmissionHost): void {
  const requests = request.object.spec?.resources?.requests;
  if (sameJson(requests, request.oldObject?.spec?.resources?.requests)) return;
  check(request, host, ({ type, min, max }) =>
    type === 'PersistentVolumeClaim' ? violations({ type, min, max }, { requests }, 'request') : [],
  );
}

function check(
  request: AdmissionRequest,
  host: AdmissionHost,
  find: (item: LimitRangeItem) => string[],
): void {
  const found = itemsFor(request, host).flatMap(find);
  if (found.length === 0) return;
  const distinct = [...new Set(found)];
  throw forbidden(request.id, distinct.length === 1 ? found[0]! : `[${distinct.join(', ')}]`);
}

/** `capped` is the amount that must be set when there is a maximum. */
function violations(
  item: LimitRangeItem,
  resources: Resources,
  capped: 'request' | 'limit' = 'limit',
): string[] {
  const bounds = (word: string, all: Amounts = {}, needed: typeof capped, sign: number) =>
    Object.entries(all).flatMap(([name, bound]) => {
      const rule = `${word} ${name} usage per ${item.type} is ${bound}`;
      const amounts = { request: resources.requests?.[name], limit: resources.limits?.[name] };
      if (amounts[needed] === undefined) return `${rule}.  No ${needed} is specified`;
      const outside = ([needed, 'request', 'limit'] as const).find(
        (one) => compareQuantities(amounts[one] ?? bound, bound) === sign,
      );
      return outside ? `${rule}, but ${outside} is ${amounts[outside]}` : [];
    });
  const ratios = Object.entries(item.maxLimitRequestRatio ?? {}).flatMap(([name, maxRatio]) => {
    const rule = `${name} max limit to request ratio per ${item.type} is ${maxRatio}, but`;
    const request = nanosOf(resources.requests?.[name] ?? '0');
    const limit = nanosOf(resources.limits?.[name] ?? '0');
    if (request === 0n) return `${rule} no request is specified or request is 0`;
    if (limit === 0n) return `${rule} no limit is specified or limit is 0`;
    if (limit * nanosOf('1') <= request * nanosOf(maxRatio)) return [];
    return `${rule} provided ratio is ${(Number(limit) / Number(request)).toFixed(6)}`;
  });
  return [
    ...bounds('minimum', item.min, 'request', -1),
    ...bounds('maximum', item.max, capped, 1),
    ...ratios,
  ];
}
