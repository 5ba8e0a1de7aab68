// The annotation that gives each release of a Deployment a trial, and the condition that reports it. Pure.
import type { Findings } from './findings.ts';

/** For how long one pod of a new template serves beside the old pods, such as `30s`. */
export const TRIAL = 'troupe.dev/trial';
/** `Unknown` during the trial of the current template, `True` once it has passed, and `False` if it is rejected. */
export const TRIAL_CONDITION = 'TrialPassed';

/** `path` is that of the metadata. */
export function checkNoTrial(
  { annotations }: { readonly annotations?: Readonly<Record<string, string>> },
  path: string,
  findings: Findings,
): void {
  if (annotations?.[TRIAL] !== undefined)
    findings.forbidden(`${path}.annotations[${TRIAL}]`, "may only be set in a Deployment's own metadata");
}
