// How strongly counts show that a new pod fails more of its work than the old pods. Pure.
//
// The evidence is the logarithm of a likelihood ratio. One hypothesis is that the new pod also fails a share of the
// work that the old pods would handle. The other is that both sides fail at one rate, whatever that is. If they do, the
// product of such ratios reaches a level L with a probability of at most 1/L, however often it is looked at. So an
// outage that hits both sides is no evidence, and a trial can be judged every second.

export interface Outcomes {
  /** Pieces of work that have ended, including those that have failed. */
  readonly done: number;
  readonly failed: number;
}

/** The shares that are tested. The small one finds a rare failure in much work, and the large one is quick. */
export const FAILING_SHARES = [0.08, 0.5] as const;

/** `usual` gives the old pods' rate of failures. */
export function evidenceOf(fresh: Outcomes, old: Outcomes, usual: Outcomes, failingShare: number): number {
  if (fresh.done === 0 || old.done === 0) return 0;
  const oldRate = (usual.failed + 0.1) / (usual.done + 10);
  const freshRate = oldRate + (1 - oldRate) * failingShare;
  const commonRate = (freshRate * fresh.done + oldRate * old.done) / (fresh.done + old.done);
  const logRatio = ({ done, failed }: Outcomes, rate: number) =>
    failed * Math.log(rate / commonRate) + (done - failed) * Math.log((1 - rate) / (1 - commonRate));
  return logRatio(fresh, freshRate) + logRatio(old, oldRate);
}

/** The evidence of two totals, whenever their work was done. */
export function totalEvidence(fresh: Outcomes, old: Outcomes): number {
  return Math.max(...FAILING_SHARES.map((share) => evidenceOf(fresh, old, old, share)));
}
