// The public types and the options of `app.project`.
import type { KubeObject } from '../../schemas/object.ts';
import { fields, integer, mandatory, must, ofType } from '../../schemas/options.ts';

export interface ProjectionOptions {
  /**
   * The projection stores its position under this name. Replicas that use the same name take turns, and a new name
   * starts again with every actor.
   */
  readonly name: string;
  /**
   * Your function gets at most this many changes at once. A batch also ends at about 8 MiB of records. Default: 500.
   */
  readonly batchSize?: number;
  /**
   * Called when every actor has been delivered. Remove what you have stored with a lower `sequence`, because
   * those actors no longer exist. After a restore, or an outage that is longer than the history, nothing else reports
   * their deletion.
   */
  readonly prune: (sequence: number, scope: ProjectionScope) => unknown;
}

export const PROJECTION_OPTIONS = fields<ProjectionOptions>({
  name: mandatory(
    must(
      'up to 63 letters, digits, "-" and "_"',
      (name) => typeof name === 'string' && /^[\w-]{1,63}$/.test(name),
    ),
  ),
  batchSize: integer(1, 10_000),
  prune: mandatory(ofType('function')),
});

export interface ProjectionScope {
  /** Aborted when this replica stops running the projection. */
  readonly signal: AbortSignal;
}

interface ChangeOfActor {
  readonly id: string;
  /** Empty for a kind without namespaces. */
  readonly namespace: string;
  /** The revision of the actor's last commit. */
  readonly revision: number;
  /** Higher than that of every change that this projection has delivered before. It needs a 64-bit integer. */
  readonly sequence: number;
}

/** What a projection gets of an actor of this kind, in the plain form that JSON has. */
export type ProjectedState<Kind> = (Kind extends { readonly '~state'?: infer State }
  ? NonNullable<State>
  : unknown) & {
  /** The object, as `get` returns it. */
  readonly object: Kind extends { readonly types?: { readonly object: infer Own } } ? Own : KubeObject;
};

/**
 * The current state of an actor that has changed. With handlers, `state` is their state. With a machine, it is the
 * state value, and `context` is the whole context.
 */
export type ActorChange<Kind = unknown> = ChangeOfActor &
  (
    | ({ readonly deleted: false } & ProjectedState<Kind>)
    | ({ readonly deleted: true } & { readonly [Name in keyof ProjectedState<Kind>]?: undefined })
  );

/** Stores a batch, which has each actor at most once. If it rejects, the actors of the batch are delivered again. */
export type ApplyChanges<Kind = unknown> = (changes: ActorChange<Kind>[], scope: ProjectionScope) => unknown;

export interface ProjectionStatus {
  /** True if some replica runs the projection now. */
  readonly isRunning: boolean;
  /** True until every actor has been delivered. */
  readonly isRebuilding: boolean;
  /** How long the oldest change has waited for its delivery, or 0. */
  readonly lagMs: number;
  /** While the projection lags: why the last attempt of this replica failed, or which actor is refused. */
  readonly error?: string;
}
