// What `testNats` reports.
import type { Outcome, UnexpectedExit } from '../programs/runs.ts';
import type { Judgement } from '../reports/verdict.ts';
import type { NatsFaultType } from './faults.ts';

export interface NatsDifference {
  readonly type:
    | 'lost-work'
    | 'repeated-work'
    | 'lost-update'
    | 'different-result'
    | 'never-acknowledged'
    | 'never-resumed'
    | 'command-failed';
  /** Such as `bucket balances ada`, `stream SHIPPED shipped.7` or `http POST /charges`. */
  readonly object: string;
  readonly message: string;
}

export interface NatsEvent {
  /** `client`, `NATS`, `HTTP`, `program`, or `program 2` and so on for further instances. */
  readonly actor: string;
  /** The other side of a message. */
  readonly peer?: string;
  /** Whether the message goes from the peer to the actor. */
  readonly isIncoming?: boolean;
  readonly text: string;
  readonly isFault?: boolean;
}

export interface NatsRunResult {
  /** The type `none` is a run without faults that already fails. */
  readonly fault: {
    readonly id: string;
    /** It is `kill` for the deploys, `redelivery` for `slow-dependency`, and `disconnect` for `outage`. */
    readonly type: NatsFaultType | 'none';
    readonly description: string;
  };
  /**
   * `not-reached`: the step of the fault did not occur, or the run has too many serial orders to judge.
   * `timed-out`: the program was never idle. Both are gaps.
   */
  readonly outcome: Outcome;
  readonly differences: readonly NatsDifference[];
  /** The events that led to a failure. Empty for a run that passed. */
  readonly events: readonly NatsEvent[];
  /** How often the program exited by itself, and was started again. */
  readonly exits: number;
}

export interface NatsReport extends Judgement {
  readonly seed: number;
  readonly runs: readonly NatsRunResult[];
  /** The first exit of the program that no fault caused. */
  readonly unexpectedExit?: UnexpectedExit;
  /** The IDs of the faults that the sample left out. */
  readonly notSampled: readonly string[];
  /** What was not compared, with the reason. */
  readonly notCompared: readonly string[];
  readonly warnings: readonly string[];
}
