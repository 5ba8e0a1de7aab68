// The rules for the annotation that gives a Deployment's releases a trial. Pure.
import type { Findings } from '../findings.ts';
import type { KubeObject } from '../object.ts';
import { parseDuration } from '../time.ts';
import { TRIAL } from '../trial-annotation.ts';

const PATH = `metadata.annotations[${TRIAL}]`;
const MIN_TRIAL_MS = 10_000;
const MAX_TRIAL_MS = 3_600_000;

/** Undefined if the annotation is missing or invalid. */
export function trialMsOf({ metadata }: Pick<KubeObject, 'metadata'>): number | undefined {
  const ms = parseDuration(metadata.annotations?.[TRIAL] ?? '') ?? 0;
  return ms >= MIN_TRIAL_MS && ms <= MAX_TRIAL_MS ? ms : undefined;
}

/** `allowsSurge` is false if the Deployment's strategy has no room for one more pod. */
export function checkTrial(deployment: KubeObject, allowsSurge: boolean, findings: Findings): void {
  const value = deployment.metadata.annotations?.[TRIAL];
  if (value === undefined) return;
  if (trialMsOf(deployment) === undefined)
    findings.invalid(PATH, value, 'must be a duration from 10s to 1h, such as "30s"');
  if (!allowsSurge) {
    const detail =
      'a trial runs one more pod, so it needs the strategy RollingUpdate with a `maxSurge` above 0';
    findings.forbidden(PATH, detail);
  }
}
