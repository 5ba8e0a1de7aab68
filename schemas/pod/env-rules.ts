// Validates environment variables and their sources.
import type { Findings } from '../findings.ts';
import { configKeyErrors, envNameErrors, qualifiedNameErrors, subdomainErrors } from '../names.ts';
import type { Container, EnvFromSource, EnvVar } from './container.ts';

const ENV_FIELDS = [
  'metadata.name',
  'metadata.namespace',
  'metadata.uid',
  'spec.nodeName',
  'spec.serviceAccountName',
  'status.hostIP',
  'status.hostIPs',
  'status.podIP',
  'status.podIPs',
];
const SUBSCRIPT = /^(.*)\['(.*)'\]$/;
const RESOURCES = [
  'limits.cpu',
  'limits.ephemeral-storage',
  'limits.memory',
  'requests.cpu',
  'requests.ephemeral-storage',
  'requests.memory',
];
const SIZES = ['1', '1k', '1M', '1G', '1T', '1P', '1E', '1Ki', '1Mi', '1Gi', '1Ti', '1Pi', '1Ei'];
const DIVISORS: Readonly<
  Record<string, { units: readonly string[]; unitsText: string; resourceName: string }>
> = {
  cpu: { units: ['1m', '1'], unitsText: '1m and 1', resourceName: 'cpu' },
  memory: { units: SIZES, unitsText: SIZES.join(', '), resourceName: 'memory' },
  'ephemeral-storage': { units: SIZES, unitsText: SIZES.join(', '), resourceName: 'local ephemeral storage' },
  hugepages: { units: SIZES, unitsText: SIZES.join(', '), resourceName: 'hugepages' },
};
const ONE_ONLY = 'may not have more than one field specified at a time';

export function checkEnv(container: Container, path: string, findings: Findings): void {
  container.env?.forEach((variable, i) => {
    checkVariable(variable, `${path}.env[${i}]`, findings);
  });
  container.envFrom?.forEach((source, i) => {
    checkEnvFrom(source, `${path}.envFrom[${i}]`, findings);
  });
}

function checkVariable(variable: EnvVar, path: string, findings: Findings): void {
  if (variable.name !== '') findings.invalidEach(`${path}.name`, variable.name, envNameErrors(variable.name));
  const source = variable.valueFrom;
  if (source === undefined) return;
  const at = `${path}.valueFrom`;
  const { fieldRef, resourceFieldRef, configMapKeyRef, secretKeyRef } = source;
  const given = [fieldRef, resourceFieldRef, configMapKeyRef, secretKeyRef, source.fileKeyRef].filter(
    (ref) => ref !== undefined,
  );
  if (given.length === 0) {
    const sources = '`fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`';
    findings.invalid(at, '', `must specify one of: ${sources}`);
  } else if (variable.value) {
    findings.invalid(at, '', 'may not be specified when `value` is not empty');
  } else if (given.length > 1) findings.invalid(at, '', ONE_ONLY);
  if (fieldRef?.fieldPath) checkFieldPath(fieldRef.fieldPath, `${at}.fieldRef`, findings);
  if (resourceFieldRef) checkResourceFieldRef(resourceFieldRef, `${at}.resourceFieldRef`, findings);
  checkKey(configMapKeyRef, `${at}.configMapKeyRef`, findings);
  checkKey(secretKeyRef, `${at}.secretKeyRef`, findings);
}

function checkFieldPath(fieldPath: string, at: string, findings: Findings): void {
  const [, map, key = ''] = SUBSCRIPT.exec(fieldPath) ?? [];
  if (map === undefined) {
    if (!ENV_FIELDS.includes(fieldPath)) {
      findings.unsupported(`${at}.fieldPath`, fieldPath, ENV_FIELDS);
    }
  } else if (map === 'metadata.labels') findings.invalidEach(at, key, qualifiedNameErrors(key));
  else if (map === 'metadata.annotations') {
    findings.invalidEach(at, key, qualifiedNameErrors(key.toLowerCase()));
  } else findings.invalid(at, map, 'does not support subscript');
}

interface ResourceFieldRef {
  readonly resource: string;
  readonly divisor?: string;
}

/** Validates a resourceFieldRef, of an environment variable or a downward API file. */
export function checkResourceFieldRef(
  { resource, divisor = '0' }: ResourceFieldRef,
  at: string,
  findings: Findings,
): void {
  if (resource === '') return;
  const isHuge = /^(limits|requests)\.hugepages-/.test(resource);
  if (!RESOURCES.includes(resource) && !isHuge) {
    findings.unsupported(`${at}.resource`, resource, RESOURCES);
    return;
  }
  const { units, unitsText, resourceName } =
    DIVISORS[isHuge ? 'hugepages' : resource.slice(resource.indexOf('.') + 1)]!;
  if (divisor === '0' || units.includes(divisor)) return;
  const detail = `only divisor's values ${unitsText} are supported with the ${resourceName} resource`;
  findings.invalid(`${at}.divisor`, resource, detail);
}

function checkKey(ref: { name?: string; key: string } | undefined, path: string, findings: Findings): void {
  if (ref === undefined) return;
  const { name = '' } = ref;
  findings.invalidEach(`${path}.name`, name, subdomainErrors(name));
  if (ref.key !== '') findings.invalidEach(`${path}.key`, ref.key, configKeyErrors(ref.key));
}

function checkEnvFrom(source: EnvFromSource, path: string, findings: Findings): void {
  const { prefix, configMapRef, secretRef } = source;
  if (prefix) findings.invalidEach(`${path}.prefix`, prefix, envNameErrors(prefix));
  if (configMapRef === undefined && secretRef === undefined) {
    findings.invalid(path, '', 'must specify one of: `configMapRef` or `secretRef`');
  } else if (configMapRef !== undefined && secretRef !== undefined) findings.invalid(path, '', ONE_ONLY);
  for (const [field, ref] of Object.entries({ configMapRef, secretRef })) {
    if (ref && !ref.name) findings.required(`${path}.${field}.name`);
    else if (ref?.name) findings.invalidEach(`${path}.${field}.name`, ref.name, subdomainErrors(ref.name));
  }
}
