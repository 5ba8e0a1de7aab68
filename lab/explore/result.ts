// What an exploration reports.
import type { Judgement } from '../reports/verdict.ts';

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
  /** What the option `accept` calls it, if it can be accepted. */
  readonly name?: string;
  readonly message: string;
  /** What happened in the shrunk run. */
  readonly story: readonly { readonly atMs: number; readonly text: string }[];
  /** The value for the option `replay`. */
  readonly replay?: string;
  /** `file:line` of the code that threw, or else of the work, the assignment or the invariant, if it is known. */
  readonly source?: string;
  /** Of each machine in the shrunk run. */
  readonly paths?: readonly ExplorePath[];
}

/** What one actor did, in the names of its kind's chart. */
export interface ExplorePath {
  readonly kind: string;
  readonly id: string;
  /** In the order in which it took them. */
  readonly transitions: readonly string[];
  /** The states that it ended in, with their ancestors. */
  readonly active: readonly string[];
  /** Its last state value. */
  readonly value: unknown;
}

/** A kind's machine and its child machines, in the names of `neverReached`. */
export interface ExploreChart {
  readonly kind: string;
  readonly states: readonly {
    readonly name: string;
    readonly key: string;
    /** The root of a machine has none. */
    readonly parent?: string;
    readonly type: 'atomic' | 'compound' | 'parallel' | 'final' | 'history';
    readonly isInitial: boolean;
  }[];
  readonly transitions: readonly {
    readonly name: string;
    readonly source: string;
    readonly targets: readonly string[];
    readonly trigger: string;
  }[];
}

export interface Exploration extends Judgement {
  /** The whole report, as text. */
  readonly summary: string;
  /** Without the runs that shrank a failure. */
  readonly runs: number;
  /** The events that the actors accepted from clients, and the actors that clients created. */
  readonly events: number;
  /** The first of `failures`. */
  readonly failure?: ExploreFailure;
  /** The distinct failures in the order of their discovery, and then what was `untested`. None is accepted. */
  readonly failures: readonly ExploreFailure[];
  /** All sequences of up to `depth` events and faults have run. `runs` is the part of the runs that was not random. */
  readonly exhaustive: { readonly depth: number; readonly runs: number };
  readonly charts: readonly ExploreChart[];
  /** A mutation or a handler counts as a transition, which is reached when it returns. */
  readonly neverReached: { readonly states: readonly string[]; readonly transitions: readonly string[] };
  readonly warnings: readonly string[];
}

/** A failure within one run. */
export interface Finding extends Pick<ExploreFailure, 'check' | 'name' | 'message'> {
  /** Tells it from other findings of its check. Default: the words of the message. */
  readonly subject?: string;
  /** What an invariant or a handler threw. */
  readonly cause?: unknown;
  /** The user's function to point at, if the cause has no frame in the user's source. */
  readonly code?: unknown;
}
