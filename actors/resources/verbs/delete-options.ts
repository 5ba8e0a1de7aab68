// Validates the values of a delete request's options.

import { MAX_GRACE_SECONDS } from '../../../schemas/deletion.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { causesText, Findings } from '../../../schemas/findings.ts';

/** The longest grace period, in seconds, that still gives a valid date: 68 years. */

const POLICIES = ['Foreground', 'Background', 'Orphan'] as const;

export interface DeleteOptions {
  readonly gracePeriodSeconds?: number | null;
  readonly propagationPolicy?: (typeof POLICIES)[number];
  readonly preconditions?: { readonly uid?: string; readonly resourceVersion?: string };
}

/** Errors: `INVALID`. */
export function checkDeleteOptions(given: object): DeleteOptions {
  const { gracePeriodSeconds, propagationPolicy } = given as DeleteOptions;
  const findings = new Findings();
  const grace = gracePeriodSeconds ?? 0;
  if (!(Number.isInteger(grace) && grace >= 0 && grace <= MAX_GRACE_SECONDS))
    findings.invalid('gracePeriodSeconds', grace, `must be from 0 to ${MAX_GRACE_SECONDS}`);
  // Kubernetes lists "nil" for an absent policy.
  if (propagationPolicy && !POLICIES.includes(propagationPolicy))
    findings.unsupported('propagationPolicy', propagationPolicy, [...POLICIES, 'nil']);
  if (findings.clean) return given;
  const { causes } = findings;
  throw new TroupeError('INVALID', `DeleteOptions.meta.k8s.io "" is invalid: ${causesText(causes)}`, {
    details: { kind: 'DeleteOptions', causes },
  });
}
