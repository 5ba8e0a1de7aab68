// The annotation that gives each release of a Deployment a trial, and the condition that reports it. Pure.

/** For how long one pod of a new template serves beside the old pods, such as `30s`. */
export const TRIAL = 'troupe.dev/trial';
/** `Unknown` during the trial of the current template, `True` once it has passed, and `False` if it is rejected. */
export const TRIAL_CONDITION = 'TrialPassed';
