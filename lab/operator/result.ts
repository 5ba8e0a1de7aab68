// The result of an operator's test.
import type { UnexpectedExit } from '../programs/runs.ts';
import type { Judgement } from '../reports/verdict.ts';
import type { OperatorDifference } from './expectation.ts';
import type { OperatorFault } from './faults.ts';

export interface OperatorRunResult {
  readonly fault: Pick<OperatorFault, 'id' | 'type' | 'description'>;
  /** `not-reached`: the request or event of the fault did not occur. `timed-out`: the operator was never idle. */
  readonly outcome: 'passed' | 'failed' | 'not-reached' | 'timed-out';
  /** The last step that ran: 0 for the start, then the steps from 1. */
  readonly step: number;
  readonly differences: readonly OperatorDifference[];
  /** How often the operator exited by itself. */
  readonly exits: number;
  /** What RBAC denied it. Absent if nothing. */
  readonly denials?: readonly string[];
}

export interface OperatorReport extends Judgement {
  readonly seed: number;
  /** The ServiceAccount whose permissions the operator had under faults. Absent: an administrator's. */
  readonly serviceAccount?: string;
  readonly runs: readonly OperatorRunResult[];
  /** The first exit of the operator that no fault caused. */
  readonly unexpectedExit?: UnexpectedExit;
  /** The fields whose values were not compared, because they differ between undisturbed runs. */
  readonly varyingFields: readonly string[];
  readonly warnings: readonly string[];
}
