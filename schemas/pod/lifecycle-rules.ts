// Validates how a pod's containers restart and terminate: restart policies, back-off annotations and sleep hooks.
import type { Findings } from '../findings.ts';
import type { Container } from './container.ts';
import type { Pod } from './kind.ts';

/**
 * Annotations that tune the restart back-off of one pod, in seconds: `base` is the first delay, and `most` the maximum.
 */
export const BACK_OFF_ANNOTATIONS = {
  base: 'troupe.dev/restart-backoff-base-seconds',
  most: 'troupe.dev/restart-backoff-max-seconds',
} as const;

const MIN_BACK_OFF_SECONDS = 0.1;
const MAX_BACK_OFF_SECONDS = 86_400;
const POLICIES = ['Always', 'OnFailure', 'Never'];
const MAX_RULES = 20;
const MAX_EXIT_CODES = 255;

export function checkLifecycle({ metadata, spec }: Pod, findings: Findings): void {
  checkBackOff(metadata.annotations ?? {}, findings);
  const grace = spec!.terminationGracePeriodSeconds ?? 30;
  spec!.containers.forEach((container, i) => {
    const path = `spec.containers[${i}]`;
    const { restartPolicy } = container;
    if (restartPolicy && !POLICIES.includes(restartPolicy)) {
      findings.unsupported(`${path}.restartPolicy`, restartPolicy, POLICIES);
    }
    checkRules(container, path, findings);
    checkSleep(container, path, grace, findings);
  });
  spec!.initContainers?.forEach((container, i) => {
    checkRules(container, `spec.initContainers[${i}]`, findings);
    checkSleep(container, `spec.initContainers[${i}]`, grace, findings);
  });
}

/** Parses a back-off annotation. Undefined if it is absent or invalid. */
export function backOffSeconds(text: string | undefined): number | undefined {
  const seconds = text === undefined || text.trim() === '' ? Number.NaN : Number(text);
  return seconds >= MIN_BACK_OFF_SECONDS && seconds <= MAX_BACK_OFF_SECONDS ? seconds : undefined;
}

function checkBackOff(annotations: Readonly<Record<string, string>>, findings: Findings): void {
  for (const key of Object.values(BACK_OFF_ANNOTATIONS)) {
    const text = annotations[key];
    if (text === undefined || backOffSeconds(text) !== undefined) continue;
    const detail = `must be a number of seconds between ${MIN_BACK_OFF_SECONDS} and ${MAX_BACK_OFF_SECONDS}`;
    findings.invalid(`metadata.annotations[${key}]`, text, detail);
  }
  const { base, most } = BACK_OFF_ANNOTATIONS;
  const [baseSeconds, maxSeconds] = [backOffSeconds(annotations[base]), backOffSeconds(annotations[most])];
  if (baseSeconds !== undefined && maxSeconds !== undefined && maxSeconds < baseSeconds) {
    findings.invalid(`metadata.annotations[${most}]`, annotations[most], `must not be less than ${base}`);
  }
}

function checkRules(container: Container, path: string, findings: Findings): void {
  const rules = container.restartPolicyRules ?? [];
  if (rules.length === 0) return;
  if (!container.restartPolicy) {
    findings.required(`${path}.restartPolicy`, 'must specify restartPolicy when restart rules are used');
  }
  if (container.restartPolicy === 'Always' && path.startsWith('spec.initContainers')) {
    findings.forbidden(`${path}.restartPolicyRules`, 'may not be set for sidecar containers');
  }
  if (rules.length > MAX_RULES) findings.tooMany(`${path}.restartPolicyRules`, rules.length, MAX_RULES);
  rules.forEach(({ exitCodes }, i) => {
    const at = `${path}.restartPolicyRules[${i}].exitCodes`;
    if (!exitCodes) findings.required(at, 'must be specified');
    const values = exitCodes ? (exitCodes.values ?? []) : [0];
    if (values.length === 0)
      findings.invalid(`${at}.values`, values, 'at least 1 exit code must be specified');
    if (values.length > MAX_EXIT_CODES) findings.tooMany(`${at}.values`, values.length, MAX_EXIT_CODES);
  });
}

/** A sleep hook must fit into the termination grace period. */
function checkSleep({ lifecycle }: Container, path: string, grace: number, findings: Findings): void {
  for (const hook of ['postStart', 'preStop'] as const) {
    const seconds = lifecycle?.[hook]?.sleep?.seconds;
    if (seconds === undefined || seconds < 0 || seconds <= grace) continue;
    const detail = `must be non-negative and less than terminationGracePeriodSeconds (${grace})`;
    findings.invalid(`${path}.lifecycle.${hook}.sleep.seconds`, seconds, detail);
  }
}
