// The change dispatcher. It maps each stored change to the actors that declared interest in it, keeps those that this
// host owns, coalesces per actor, and sends one `actor.reconcile` message to the actor's mailbox subject. It decides
// nothing.
//
// The message carries only its cause. The actor reads its dependencies from the view when its turn comes, so the
// message stays small however many pods it has, and a late or repeated one is harmless. An actor also reconciles when
// its own record changes and when a host takes over its shard, which is why the queue need not survive a crash.
//
// Reconciles are postponed while the view reloads. The queue retries with its own backoff, in place of the router,
// until the actor's shard is handed over.

import { type ActorId, idOfKey } from '../../../messaging/identity.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { sameJson } from '../../../schemas/json.ts';
import { RECONCILE } from '../../machines/index.ts';
import type { Change, Router, Runtime, View, ViewEntry } from '../../runtime/index.ts';
import type { ActorDefinition } from '../definition/definition.ts';
import type { Reconciled, SharedRule } from '../definition/observation.ts';
import type { SourceHost } from '../definition/watch.ts';
import type { Registry } from '../registry/registry.ts';
import { ReconcileTraces } from './reconcile-traces.ts';
import { POSTPONE_MS } from './reconciler.ts';
import { ownerRelation, type Relation, watchRelation } from './relations.ts';
import { type Processed, WorkQueue } from './work-queue.ts';

export interface DispatcherHost extends SourceHost {
  readonly sharedRule: SharedRule | undefined;
  readonly registry: Registry;
  readonly router: Router;
  readonly deadlines: Runtime['deadlines'];
  /** True while new work may start for the actor. */
  accepts(id: ActorId): boolean;
}

/** The timeout that detects a lost message. It doubles with each consecutive failure. */
const FIRST_TIMEOUT_MS = 1_000;
/**
 * An actor pauses 1 ms per this many objects that it read, so that a rollout of n pods does not cost n reads of n pods.
 */
const READS_PER_PAUSE_MS = 50;

export class Dispatcher {
  private readonly host: DispatcherHost;
  private readonly queue: WorkQueue;
  /** By the plural of the watched kind: each relation, with the plural of the watching kind. */
  private readonly relations = new Map<string, Map<Relation, string>>();
  /** Undoes the registration of each kind. */
  private readonly registered = new Map<string, readonly (() => unknown)[]>();
  private stopShared: (() => void) | undefined;
  private traces: ReconcileTraces | undefined;

  constructor(host: DispatcherHost) {
    this.host = host;
    this.queue = new WorkQueue(host.world.clock, (key, cause, failures) =>
      this.process(key, cause, failures),
    );
  }

  start(): void {
    const { view, registry, world } = this.host;
    this.traces = world.tracer && new ReconcileTraces(world.tracer, view);
    this.stopShared = this.host.sharedRule?.source(this.host, (key) => this.notify(key));
    for (const { kind } of registry.all) this.register(kind.plural);
    registry.onChange((plural) => {
      this.register(plural);
      for (const { key } of view.all(plural)) this.enqueue(key);
    });
    // An observer computes its delay from the wall clock.
    this.host.deadlines.clockSteps.onStep(() => this.queue.addDelayed());
    // The view keeps the kinds that actors own or watch, so none of their changes is quiet.
    view.afterChange((change) => this.dispatch(change));
  }

  stop(): void {
    this.queue.stop();
    this.stopShared?.();
    for (const plural of this.registered.keys()) this.unregister(plural);
  }

  /** Queues an actor, if it exists, is owned here and has something to observe. */
  enqueue(key: string, cause = key): void {
    const entry = this.host.view.get(key);
    if (this.queue.has(key)) this.traces?.queued(key);
    else if (entry && this.shouldReconcile(entry)) this.add(key, cause);
  }

  private add(key: string, cause: string): void {
    this.traces?.queued(key);
    this.queue.add(key, cause);
  }

  private shouldReconcile(entry: ViewEntry): boolean {
    const { registry, view } = this.host;
    const definition = registry.get(entry.key.slice(0, entry.key.indexOf('.')));
    if (!definition || !this.host.hasLease(idOfKey(entry.key))) return false;
    if (!view.isSynced || this.host.sharedRule?.verbFor(entry, view)) return true;
    return definition.observe !== undefined && needsReconcile(definition, entry, view);
  }

  private register(plural: string): void {
    this.unregister(plural);
    const definition = this.host.registry.get(plural);
    if (!definition) return;
    const { kind, owns = [], watches = [] } = definition;
    const add = (relation: Relation) => {
      const others = this.relations.get(relation.plural) ?? new Map<Relation, string>();
      this.relations.set(relation.plural, others.set(relation, plural));
      return () => others.delete(relation);
    };
    this.registered.set(plural, [
      ...owns.map((owned) => add(ownerRelation(kind, owned))),
      ...watches.map((watch) =>
        'source' in watch
          ? watch.source(this.host, (key) => this.notify(key))
          : add(watchRelation(kind, watch)),
      ),
    ]);
  }

  /** A source may call this while other read models are still processing the change, so the filter runs later. */
  private notify(key: string): void {
    if (this.host.hasLease(idOfKey(key))) this.add(key, key);
  }

  private unregister(plural: string): void {
    for (const undo of this.registered.get(plural) ?? []) undo();
    this.registered.delete(plural);
  }

  private dispatch(change: Change): void {
    const { view, world } = this.host;
    const { key } = change;
    if (!change.now) this.queue.forget(key);
    else this.enqueue(key);
    for (const [relation, plural] of this.relations.get(key.slice(0, key.indexOf('.'))) ?? []) {
      if (view.count(plural) === 0) continue;
      try {
        for (const actor of this.affectedActors(relation, change)) this.add(actor, key);
      } catch (error) {
        // The text of the error may quote the watched object, which can be a Secret.
        const fields = { kind: plural, key, error: error instanceof Error ? error.name : typeof error };
        world.trace.log('error', 'a watch failed; every actor of the kind reconciles', fields);
        for (const actor of view.all(plural)) this.enqueue(actor.key, key);
      }
    }
    this.traces?.dispatched();
  }

  private affectedActors({ actorsOf, summary, isMapped }: Relation, { now, before }: Change): string[] {
    const { host } = this;
    if (isMapped && summary && now && before && sameJson(summary(now), summary(before))) return [];
    const ownedHere = (entry: ViewEntry | undefined) =>
      entry ? [...actorsOf(entry, host.view)].filter((key) => host.hasLease(idOfKey(key))) : [];
    const [actorsBefore, actorsNow] = [ownedHere(before), ownedHere(now)];
    // Summarise now, while the record is decoded.
    const after = actorsNow.length > 0 ? summary?.(now!) : undefined;
    if (actorsBefore.length === 0 || actorsNow.length === 0 || !sameJson(actorsBefore, actorsNow))
      return [...actorsNow, ...actorsBefore];
    return summary && sameJson(after, summary(before!)) ? [] : actorsNow;
  }

  private process(key: string, cause: string, failures: number): Promise<Processed> | undefined {
    const { host } = this;
    const entry = host.view.get(key);
    const shouldRun = entry !== undefined && this.shouldReconcile(entry);
    entry?.compact();
    if (!shouldRun) return void this.traces?.skipped(key);
    const id = idOfKey(key);
    if (!host.view.isSynced || !host.accepts(id) || !host.owns(id))
      return Promise.resolve({ requeueMs: POSTPONE_MS });
    const withinMs = backOff(failures, FIRST_TIMEOUT_MS, host.limits.attemptTimeoutMs);
    if (!this.traces) return this.send(id, cause, withinMs);
    return this.traces.reconcile(key, (traceparent) => this.send(id, cause, withinMs, traceparent));
  }

  private send(id: ActorId, cause: string, withinMs: number, traceparent?: string): Promise<Processed> {
    const { host } = this;
    const sender = {
      from: cause,
      withinMs,
      traceparent,
      callerRetries: true,
      shouldContinue: () => host.accepts(id),
    };
    return host.router.ask(id, { type: RECONCILE, cause }, sender).then(({ value }) => {
      const { requeueMs, read = 0 } = (value ?? {}) as Reconciled;
      const { reconcilePauseMs = 0 } = host.registry.get(id.plural) ?? {};
      return { requeueMs, pauseMs: reconcilePauseMs + Math.floor(read / READS_PER_PAUSE_MS) };
    });
  }
}

/** Returns true if the kind's filter throws, so that the actor reconciles and its supervision handles the fault. */
function needsReconcile(definition: ActorDefinition, entry: ViewEntry, view: View): boolean {
  try {
    return definition.needsReconcile?.(entry, view) ?? true;
  } catch {
    return true;
  }
}
