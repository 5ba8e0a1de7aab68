// The actor's side of a reconcile message: runs the kind's `observe` and builds the message that the machine receives.

import { keyOf } from '../../../messaging/identity.ts';
import { type Effect, stateOf } from '../../machines/index.ts';
import {
  type ActorMessage,
  type ActorReply,
  type EntryOf,
  type LoadedRecord,
  type View,
  type ViewEntry,
  verbOf,
} from '../../runtime/index.ts';
import type { AdmittedActor } from '../admission/pipeline.ts';
import type { ObserveScope, SharedRule } from '../definition/observation.ts';
import { type ReferenceWatch, type SelectorWatch, schemaOf } from '../definition/watch.ts';
import { controlledEntries, referencedKey, selectedEntries } from './relations.ts';
import { WRITE_OBJECTS } from './writes.ts';

/** Delay of a reconcile that cannot run yet, such as while the view reloads. */
export const POSTPONE_MS = 250;
/** Writes that had no effect are repeated after this time. */
const REWRITE_MS = 1_000;

interface Reply {
  requeueMs?: number;
  read: number;
}

export class Reconciler {
  private readonly actor: AdmittedActor;
  private readonly view: View;
  private readonly sharedRule: SharedRule | undefined;
  /** Effects that must finish before the next reconcile. */
  private readonly running = new Set<Promise<void>>();
  private reply: Reply = { read: 0 };

  constructor(
    actor: AdmittedActor,
    { view, sharedRule }: { view: View; sharedRule: SharedRule | undefined },
  ) {
    this.sharedRule = sharedRule;
    this.actor = actor;
    this.view = view;
  }

  /**
   * Returns the message to decide on, with its event unchanged if there is nothing to do. Throws if `observe` throws.
   */
  observe(message: ActorMessage, loaded: LoadedRecord | undefined, nowMs: number): ActorMessage {
    const reply: Reply = { read: 0 };
    this.reply = reply;
    const answer = (given: ActorReply) => message.answer(given.ok ? { ok: true, value: reply } : given);
    const idle = { ...message, options: undefined, answer };
    const entry = this.view.get(keyOf(this.actor.id));
    // The dispatcher sends another message when the view shows the object.
    if (!loaded || !entry) return idle;
    if (this.running.size > 0) {
      reply.requeueMs = 0;
      return { ...idle, answer: (given) => void Promise.all(this.running).then(() => answer(given)) };
    }
    if (!this.view.isSynced) {
      reply.requeueMs = POSTPONE_MS;
      return idle;
    }
    const isQuarantined = loaded.record.actor.quarantine !== undefined;
    try {
      const event =
        this.sharedRule?.verbFor(entry, this.view) ??
        this.actor.definition.observe?.(this.scope(loaded, entry, nowMs, reply));
      if (event && verbOf(event)) return { ...idle, event, options: event.options };
      return event && !isQuarantined ? { ...idle, event, origin: { type: 'observation' } } : idle;
    } catch (error) {
      if (isQuarantined) return idle;
      // A TroupeError would count as a rejected request, but this is a fault in the kind's code.
      throw new Error(error instanceof Error ? error.message : String(error), { cause: error });
    }
  }

  /** Delays the next reconcile while an effect runs that it would otherwise request again. */
  track({ type }: Effect, work: Promise<void> | undefined, isCommitted: boolean): void {
    if (!work || (isCommitted && type !== WRITE_OBJECTS)) return;
    if (type === WRITE_OBJECTS)
      this.reply.requeueMs = Math.min(this.reply.requeueMs ?? REWRITE_MS, REWRITE_MS);
    const running: Promise<void> = work.finally(() => this.running.delete(running));
    this.running.add(running);
  }

  private scope(
    { record, revision }: LoadedRecord,
    entry: ViewEntry,
    nowMs: number,
    reply: Reply,
  ): ObserveScope {
    const { view, actor } = this;
    const { object } = record;
    const counted = <Plural extends string>(entries: ViewEntry[]) => {
      reply.read += entries.length;
      return entries as EntryOf<Plural>[];
    };
    return {
      ...stateOf(record),
      self: actor.id,
      revision,
      view,
      nowMs,
      owned: (kind) => counted(controlledEntries(view, schemaOf(kind), object.metadata)),
      watched(declared, given) {
        const watch = declared as unknown as SelectorWatch | ReferenceWatch;
        if ('references' in watch) {
          const keys = watch
            .references(object, entry)
            .map((name) => referencedKey(schemaOf(watch.kind), name, entry.key));
          return counted(keys.flatMap((key) => view.get(key) ?? []));
        }
        const selector = given ?? watch.selector(object, entry);
        return selector
          ? counted(selectedEntries(view, watch, selector, { kind: actor.definition.kind, object }))
          : [];
      },
      requeueIn(ms) {
        reply.requeueMs = Math.min(reply.requeueMs ?? ms, ms);
      },
    };
  }
}
