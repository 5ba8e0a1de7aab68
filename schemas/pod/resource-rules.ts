// Validates resource requests and limits.
import { child, type Findings } from '../findings.ts';
import { NOT_NEGATIVE } from '../metadata-rules.ts';
import { qualifiedNameErrors } from '../names.ts';
import { compareQuantities, nanosOf, parseQuantity } from '../quantity.ts';
import type { ResourceRequirements } from './container.ts';
import type { PodSpec } from './pod-spec.ts';

const STANDARD = ['cpu', 'memory', 'ephemeral-storage'];
const NANOS_PER_UNIT = 1_000_000_000n;
const HUGE_PAGES = 'hugepages-';

export function checkResources(resources: ResourceRequirements, path: string, findings: Findings): void {
  const { limits = {}, requests = {} } = resources;
  checkAmounts(limits, child(path, 'limits'), findings);
  checkAmounts(requests, child(path, 'requests'), findings);
  for (const [name, request] of Object.entries(requests)) {
    const limit = limits[name];
    if (limit === undefined) {
      if (isNonOvercommittable(name)) {
        findings.required(child(path, 'limits'), 'Limit must be set for non overcommitable resources');
      }
      continue;
    }
    const order = compareQuantities(request, limit);
    const field = child(path, 'requests');
    if (isNonOvercommittable(name) && order !== 0) {
      findings.invalid(field, request, `must be equal to ${name} limit of ${limit}`);
    } else if (order > 0) {
      findings.invalid(field, request, `must be less than or equal to ${name} limit of ${limit}`);
    }
  }
  const names = [...Object.keys(limits), ...Object.keys(requests)];
  const hasCpuOrMemory = names.some((name) => name === 'cpu' || name === 'memory');
  if (!hasCpuOrMemory && names.some((name) => name.startsWith(HUGE_PAGES))) {
    findings.forbidden(path, 'HugePages require cpu or memory');
  }
}

/** Validates pod-level resources, the overhead, and the resource claims of the containers. */
export function checkPodLevelResources(spec: PodSpec, findings: Findings): void {
  if (spec.resources !== undefined) checkPodResources(spec.resources, findings);
  if (spec.overhead !== undefined) checkResources({ limits: spec.overhead }, 'spec.overhead', findings);
  const claims = new Set((spec.resourceClaims ?? []).map(({ name }) => name));
  for (const list of ['initContainers', 'containers'] as const) {
    spec[list]?.forEach(({ resources }, i) => {
      const path = `spec.${list}[${i}].resources.claims`;
      checkClaims(resources?.claims ?? [], path, claims, findings);
    });
  }
}

/** Pod-level resources support only cpu, memory and huge pages. */
function checkPodResources(resources: ResourceRequirements, findings: Findings): void {
  const path = 'spec.resources';
  for (const list of ['limits', 'requests'] as const) {
    for (const name of Object.keys(resources[list] ?? {})) {
      if (name === 'cpu' || name === 'memory' || name.startsWith(HUGE_PAGES)) continue;
      findings.unsupported(`${path}.${list}[${name}]`, name, ['cpu', 'hugepages-', 'memory']);
    }
  }
  checkResources(resources, path, findings);
  if (resources.claims !== undefined)
    findings.forbidden(`${path}.claims`, 'may not be set for pod-level resources');
}

function checkClaims(
  references: NonNullable<ResourceRequirements['claims']>,
  path: string,
  claims: ReadonlySet<string>,
  findings: Findings,
): void {
  const seen = new Set<string>();
  references.forEach(({ name, request }, i) => {
    const at = `${path}[${i}]`;
    const claimId = request ? `${name}/${request}` : name;
    if (name === '') findings.required(`${at}.name`);
    else if (!claims.has(name)) findings.notFound(`${at}.name`, name);
    else if (seen.has(claimId)) findings.duplicate(at, claimId);
    seen.add(claimId);
  });
}

function checkAmounts(amounts: Readonly<Record<string, string>>, path: string, findings: Findings): void {
  for (const [name, amount] of Object.entries(amounts)) {
    const field = `${path}[${name}]`;
    findings.invalidEach(field, name, qualifiedNameErrors(name));
    if (!name.includes('/') && !STANDARD.includes(name) && !name.startsWith(HUGE_PAGES)) {
      findings.invalid(field, name, 'must be a standard resource type or fully qualified');
      findings.invalid(field, name, 'must be a standard resource for containers');
    }
    if (name.startsWith('requests.') && name.includes('/')) {
      findings.invalid(field, name, "doesn't follow extended resource name standard");
    }
    if (name.startsWith(HUGE_PAGES)) checkHugePages(name, amount, field, findings);
    const nanos = nanosOf(amount);
    if (nanos < 0n) findings.invalid(field, amount, NOT_NEGATIVE);
    if (name.includes('/') && nanos % NANOS_PER_UNIT !== 0n)
      findings.invalid(field, amount, 'must be an integer');
  }
}

/** The amount must be a multiple of the page size in the resource's name. */
function checkHugePages(name: string, amount: string, field: string, findings: Findings): void {
  const size = parseQuantity(name.slice(HUGE_PAGES.length));
  const nanos = nanosOf(amount);
  if (size.ok && size.nanos > 0n && nanos >= 0n && nanos % size.nanos === 0n) return;
  if (nanos >= 0n) findings.invalid(field, amount, `${amount} is not positive integer multiple of ${name}`);
}

/** Whether the resource cannot be overcommitted: huge pages and extended resources. */
function isNonOvercommittable(name: string): boolean {
  return name.startsWith(HUGE_PAGES) || (name.includes('/') && !name.includes('kubernetes.io/'));
}
