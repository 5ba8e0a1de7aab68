// Asks the running supervisor of a state directory to change to a new plan.
import type { Clock } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { directoryFlag } from '../printed-command.ts';
import { askControl } from '../state/control-socket.ts';
import type { ClusterPlan, StateDirectory } from '../state/state-directory.ts';

/** A supervisor that was just spawned is still loading its code. */
const LISTENS_WITHIN_MS = 5_000;
const POLL_MS = 100;

export interface PlanRequest {
  /** The plan from which `after` was derived. */
  readonly before: ClusterPlan;
  readonly after: ClusterPlan;
  /** The time in which the processes must become ready. */
  readonly withinMs: number;
}

export interface PlanRequestOptions {
  readonly paths: StateDirectory;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** Receives a line for each step. */
  readonly log: (line: string) => void;
  readonly withinMs: number;
  /** How long the supervisor may take to open its socket. */
  readonly listensWithinMs?: number;
}

/**
 * Resolves when the new plan runs and is saved. Errors: `SETUP` if the previous plan runs again; `CONFLICT` during or
 * after another change; `TIMEOUT` if `signal` is aborted.
 */
export async function requestPlan(
  { paths, clock, signal, log, withinMs, listensWithinMs = LISTENS_WITHIN_MS }: PlanRequestOptions,
  before: ClusterPlan,
  after: ClusterPlan,
): Promise<void> {
  const request: PlanRequest = { before, after, withinMs };
  const isDone = await poll({ clock, delayMs: POLL_MS, withinMs: listensWithinMs }, signal, () =>
    askControl(paths.control('up'), request, signal, log),
  ).catch((cause: unknown) => {
    if (!hasCode(cause, 'UNAVAILABLE')) throw cause;
    const outcome = `the supervisor finishes the change, or goes back if it fails: see ${paths.log('up')}`;
    throw signal.aborted
      ? new TroupeError('TIMEOUT', `interrupted; ${outcome}`)
      : new TroupeError('SETUP', 'the supervisor exited; its next start has the previous flags', { cause });
  });
  if (isDone) return;
  if (signal.aborted) throw new TroupeError('TIMEOUT', 'interrupted');
  throw new TroupeError(
    'SETUP',
    'the flags were not changed, because an earlier release of Troupe still runs the cluster: ' +
      `run "troupe stop --keep-containers${directoryFlag(paths.directory)}", and then this command again`,
  );
}
