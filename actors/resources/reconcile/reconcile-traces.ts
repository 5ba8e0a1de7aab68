// Carries traces through the dispatcher: from the record of a change to the reconcile message that it causes. When
// several changes coalesce, one is the parent and the others are links.
import { idOfKey } from '../../../messaging/identity.ts';
import { endWith, isTraceparent, type Tracer } from '../../../messaging/telemetry/tracer.ts';
import { objectAttributes, type View } from '../../runtime/index.ts';
import { POSTPONE_MS } from './reconciler.ts';
import type { Processed } from './work-queue.ts';

interface Cause {
  readonly key: string;
  readonly traceparent: string;
}

const MAX_CAUSES = 8;
/** Actors with a traced reconcile in the queue. Further ones reconcile without a trace. */
const MAX_ACTORS = 50_000;

const traceId = ({ traceparent }: Cause) => traceparent.slice(3, 35);

export class ReconcileTraces {
  private readonly tracer: Tracer;
  /** By actor, oldest first, with one cause per trace. */
  private readonly pending = new Map<string, Cause[]>();
  /** The change that the view's listeners are processing. */
  private current: Cause | undefined;

  /**
   * Must listen to the view before the watches do. Changes are not traced while the view reloads.
   */
  constructor(tracer: Tracer, view: View) {
    this.tracer = tracer;
    view.onChange(({ key, now }) => {
      const traceparent = view.isSynced ? now?.record.actor.traceparent : undefined;
      this.current = isTraceparent(traceparent) ? { key, traceparent } : undefined;
      if (!now) this.pending.delete(key);
    });
  }

  /** Called when the current change has been dispatched. */
  dispatched(): void {
    this.current = undefined;
  }

  /** Records that the current change queued this actor. */
  queued(key: string): void {
    if (this.current) this.add(key, [this.current]);
  }

  /** Called when the actor leaves the queue without a reconcile. */
  skipped(key: string): void {
    this.pending.delete(key);
  }

  /** Runs `send` in a span if a traced change queued the actor. A postponed or failed reconcile keeps its trace. */
  reconcile(key: string, send: (traceparent?: string) => Promise<Processed>): Promise<Processed> {
    const causes = this.pending.get(key);
    if (!causes) return send();
    this.pending.delete(key);
    // A change of the actor itself may be a new spec, which matters more than the progress of its dependents.
    const parent = causes.findLast((cause) => cause.key === key) ?? causes.at(-1)!;
    const id = idOfKey(key);
    const span = this.tracer.start(`${id.plural} dispatch`, {
      parent: parent.traceparent,
      links: causes.filter((cause) => cause !== parent).map(({ traceparent }) => traceparent),
      attributes: { ...objectAttributes(id), 'troupe.cause': parent.key },
    });
    const again = () => this.add(key, [...causes, ...(this.pending.get(key) ?? [])]);
    const sent = endWith(span, send(span?.traceparent));
    sent.then(({ requeueMs }) => requeueMs !== undefined && requeueMs <= POSTPONE_MS && again(), again);
    return sent;
  }

  private add(key: string, added: readonly Cause[]): void {
    let causes = this.pending.get(key);
    if (!causes && this.pending.size >= MAX_ACTORS) return;
    for (const cause of added)
      causes = [...(causes ?? []).filter((other) => traceId(other) !== traceId(cause)), cause];
    this.pending.set(key, causes!.slice(-MAX_CAUSES));
  }
}
