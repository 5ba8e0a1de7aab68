// Validates a Pod. The rules for its parts are in the other `*-rules.ts` files of this folder.

import { isAddress, NOT_ADDRESS } from '../addresses.ts';
import type { Findings } from '../findings.ts';
import { NOT_NEGATIVE } from '../metadata-rules.ts';
import { labelErrors, qualifiedNameErrors, subdomainErrors } from '../names.ts';
import type { KubeObject } from '../object.ts';
import { checkContainers } from './container-rules.ts';
import type { Pod } from './kind.ts';
import { checkLifecycle } from './lifecycle-rules.ts';
import { checkPlacement } from './placement-rules.ts';
import type { PodSpec } from './pod-spec.ts';
import { checkPodLevelResources } from './resource-rules.ts';
import { checkPodSecurity } from './security-rules.ts';
import { SUBSCRIBED } from './subscribed-gate.ts';
import { checkVolumes } from './volume-rules.ts';
import { warnAboutPod } from './warnings.ts';

const MAX_DEADLINE_SECONDS = 2 ** 31 - 1;
const MAX_NAMESERVERS = 3;
const MAX_SEARCHES = 32;
const MAX_SEARCH_CHARS = 2_048;

/** The stored specs that had no findings in an update. A stored object is never modified. */
const cleanSpecs = new WeakSet<PodSpec>();

/** Reports everything that Kubernetes rejects in a Pod. */
export function checkPod(pod: Pod, findings: Findings, stored?: KubeObject): void {
  const spec = pod.spec!;
  warnAboutPod(pod, findings);
  const isStored = spec === stored?.spec && pod.metadata.name === stored.metadata.name;
  // Of the remaining rules, only those of the lifecycle read more than the spec and the name.
  if (isStored && cleanSpecs.has(spec)) checkLifecycle(pod, findings);
  else checkSpec(pod, findings);
  if (isStored && findings.clean && findings.warnings.length === 0) cleanSpecs.add(spec);
}

function checkSpec(pod: Pod, findings: Findings): void {
  const spec = pod.spec!;
  checkVolumes(spec, pod.metadata.name, findings);
  checkContainers(spec, findings);
  checkPodLevelResources(spec, findings);
  checkLifecycle(pod, findings);
  checkTimes(spec, findings);
  checkNames(spec, findings);
  checkDns(spec, findings);
  checkPlacement(spec, findings);
  if (spec.securityContext !== undefined) checkPodSecurity(spec.securityContext, findings);
  if (spec.shareProcessNamespace && spec.hostPID) {
    const detail = 'ShareProcessNamespace and HostPID cannot both be enabled';
    findings.invalid('spec.shareProcessNamespace', true, detail);
  }
  spec.readinessGates?.forEach(({ conditionType }, i) => {
    const path = `spec.readinessGates[${i}].conditionType`;
    if (conditionType !== '') findings.invalidEach(path, conditionType, qualifiedNameErrors(conditionType));
    if (conditionType.startsWith('nats.troupe.dev/') && conditionType !== SUBSCRIBED)
      findings.invalid(path, conditionType, `unknown gate: use ${SUBSCRIBED}`);
  });
}

function checkTimes(spec: PodSpec, findings: Findings): void {
  const { activeDeadlineSeconds: deadline, terminationGracePeriodSeconds: grace } = spec;
  if (deadline !== undefined && (deadline < 1 || deadline > MAX_DEADLINE_SECONDS)) {
    const detail = `must be between 1 and ${MAX_DEADLINE_SECONDS}, inclusive`;
    findings.invalid('spec.activeDeadlineSeconds', deadline, detail);
  }
  if (grace !== undefined && grace < 0) {
    findings.invalid('spec.terminationGracePeriodSeconds', grace, NOT_NEGATIVE);
  }
}

function checkNames(spec: PodSpec, findings: Findings): void {
  for (const field of ['hostname', 'subdomain'] as const) {
    const name = spec[field];
    if (name) findings.invalidEach(`spec.${field}`, name, labelErrors(name));
  }
  for (const field of ['nodeName', 'serviceAccountName', 'runtimeClassName', 'priorityClassName'] as const) {
    const name = spec[field];
    if (name) findings.invalidEach(`spec.${field}`, name, subdomainErrors(name));
  }
}

function checkDns(spec: PodSpec, findings: Findings): void {
  spec.hostAliases?.forEach(({ ip, hostnames }, i) => {
    const path = `spec.hostAliases[${i}]`;
    if (ip !== '' && !isAddress(ip)) findings.invalid(`${path}.ip`, ip, NOT_ADDRESS);
    hostnames?.forEach((name, j) => {
      findings.invalidEach(`${path}.hostnames[${j}]`, name, subdomainErrors(name));
    });
  });
  const { nameservers = [], searches = [] } = spec.dnsConfig ?? {};
  const path = 'spec.dnsConfig';
  if (spec.dnsPolicy === 'None') {
    if (spec.dnsConfig === undefined) {
      findings.required(path, 'must provide `dnsConfig` when `dnsPolicy` is None');
    } else if (nameservers.length === 0) {
      const detail = 'must provide at least one DNS nameserver when `dnsPolicy` is None';
      findings.required(`${path}.nameservers`, detail);
    }
  }
  if (nameservers.length > MAX_NAMESERVERS) {
    const detail = `must not have more than ${MAX_NAMESERVERS} nameservers`;
    findings.invalid(`${path}.nameservers`, nameservers, detail);
  }
  if (searches.length > MAX_SEARCHES) {
    const detail = `must not have more than ${MAX_SEARCHES} search paths`;
    findings.invalid(`${path}.searches`, searches, detail);
  }
  if (searches.join(' ').length > MAX_SEARCH_CHARS) {
    const detail = `must not have more than ${MAX_SEARCH_CHARS} characters (including spaces) in the search list`;
    findings.invalid(`${path}.searches`, searches, detail);
  }
  searches.forEach((search, i) => {
    // A search domain may contain underscores, as SRV names do, and may end with a dot.
    const name = search.replace(/\.$/, '').replaceAll('_', 'a');
    if (search !== '.') findings.invalidEach(`${path}.searches[${i}]`, search, subdomainErrors(name));
  });
  spec.dnsConfig?.options?.forEach(({ name }, i) => {
    if (!name) findings.required(`${path}.options[${i}]`, 'must not be empty');
  });
  nameservers.forEach((server, i) => {
    if (!isAddress(server)) findings.invalid(`${path}.nameservers[${i}]`, server, NOT_ADDRESS);
  });
}
