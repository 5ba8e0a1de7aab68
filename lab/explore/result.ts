// What an exploration reports.

export interface ExploreFailure {
  /** `untested` means that the explorer could not test the application, or a part of it. */
  readonly check:
    | 'always'
    | 'whenIdle'
    | 'atRest'
    | 'stuck'
    | 'stopped'
    | 'exception'
    | 'deadlock'
    | 'repeated-work'
    | 'deploy'
    | 'endless'
    | 'untested';
  readonly message: string;
  /** What happened in the shrunk run. */
  readonly story: readonly { readonly atMs: number; readonly text: string }[];
  /** The value for the option `replay`. */
  readonly replay?: string;
}

export interface Exploration {
  readonly passed: boolean;
  /** The whole report, as text. */
  readonly summary: string;
  /** Without the runs that shrank a failure. */
  readonly runs: number;
  /** The events that the actors accepted from clients, and the actors that clients created. */
  readonly events: number;
  readonly failure?: ExploreFailure;
  /** A handler counts as a transition, which is reached when it returns. */
  readonly neverReached: { readonly states: readonly string[]; readonly transitions: readonly string[] };
  readonly warnings: readonly string[];
}

/** A failure within one run. */
export interface Finding extends Pick<ExploreFailure, 'check' | 'message'> {
  /** A shrunk run must fail with the same check and subject. */
  readonly subject?: string;
  /** What an invariant or a handler threw. */
  readonly cause?: unknown;
}
