// Decides what the errors of a write's attempts prove about the write. Every sender that sends a write more than once
// uses it: the client, the router and the outbox.
//
// An error describes only its own attempt, unless the actor has stored it. An attempt without such an error may have
// been applied, or may still arrive. So a write is reported as not applied only if its rejection is stored, or if each
// of its attempts has failed with an error that proves this. docs/guarantees.md has the contract.
import type { TroupeError } from '../schemas/errors.ts';
import { isFinal, isNotApplied, unknownOutcome, wasApplied } from './outcome.ts';

export type Outcome =
  /** The write was applied, but its result is lost. */
  | 'applied'
  /** The actor has stored a rejection, so no attempt can be applied. */
  | 'rejected'
  /** Each attempt so far has failed without an effect. */
  | 'notApplied'
  | 'unknown';

/** The attempts of one write. They may overlap. Call `failed` or `changedNothing` at most once for each. */
export class Attempts {
  /** The number of attempts that have been applied, or may still be. */
  #possiblyApplied = 0;

  /** For a write that may have been sent before by a sender whose attempts are unknown, such as one that crashed. */
  static resumed(): Attempts {
    const attempts = new Attempts();
    attempts.begin();
    return attempts;
  }

  get mayBeApplied(): boolean {
    return this.#possiblyApplied > 0;
  }

  /** True if only one attempt counts, so that its reply is valid for the write even if the actor has not stored it. */
  get isAlone(): boolean {
    return this.#possiblyApplied === 1;
  }

  /** Counts an attempt before it is sent. Returns the `isRetry` of its stamp: true if another one may be applied. */
  begin(): boolean {
    this.#possiblyApplied += 1;
    return this.#possiblyApplied > 1;
  }

  /** Records the error of one attempt. The attempt still counts unless the error proves that it was not applied. */
  failed(error: TroupeError): void {
    if (isNotApplied(error)) this.#possiblyApplied -= 1;
  }

  /** Records that one attempt has succeeded without a change, and that the actor has not stored its outcome. */
  changedNothing(): void {
    this.#possiblyApplied -= 1;
  }

  /** The outcome of the write if the sender stops with this error. */
  outcomeOf(error: TroupeError): Outcome {
    if (wasApplied(error)) return 'applied';
    if (isFinal(error)) return 'rejected';
    return isNotApplied(error) && !this.mayBeApplied ? 'notApplied' : 'unknown';
  }

  /** The error to report for the write: `TIMEOUT` in place of one that would wrongly say "not applied". */
  errorFor(error: TroupeError): TroupeError {
    return this.outcomeOf(error) === 'unknown' && isNotApplied(error) ? unknownOutcome(error) : error;
  }
}
