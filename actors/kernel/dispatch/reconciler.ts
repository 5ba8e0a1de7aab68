// The actor's side of a reconcile message: runs the kind's `observe` and builds the message that the machine receives.
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { isVerb, type Loaded } from '../decide.ts';
import type { ActorDefinition } from '../definition.ts';
import type { Answer, Mail } from '../mailbox.ts';
import { stateOf } from '../record.ts';
import type { Seen, View } from '../view.ts';
import type { ObserveScope } from './observation.ts';
import { controlledEntries, keyBeside, selectedEntries } from './relations.ts';
import { schemaOf } from './watch.ts';

/** Delay of a reconcile that cannot run yet. */
export const POSTPONE_MS = 250;

interface Actor {
  readonly id: ActorId;
  readonly definition: ActorDefinition;
}

interface Reply {
  requeueMs?: number;
  read: number;
}

export class Reconciler {
  private readonly actor: Actor;
  private readonly view: View;
  private isPerforming = false;

  constructor(actor: Actor, view: View) {
    this.actor = actor;
    this.view = view;
  }

  /** The message to decide on. It keeps its event when there is nothing to do. Throws what `observe` throws. */
  observe(mail: Mail, loaded: Loaded | undefined, nowMs: number): Mail {
    const reply: Reply = { read: 0 };
    const answer = (given: Answer) => mail.answer(given.ok ? { ok: true, value: reply } : given);
    const idle = { ...mail, options: undefined, answer };
    const entry = this.view.get(keyOf(this.actor.id));
    // The dispatcher sends another message when the view shows the object.
    if (!loaded || !entry) return idle;
    if (this.isPerforming || !this.view.isWhole) {
      reply.requeueMs = POSTPONE_MS;
      return idle;
    }
    const isQuarantined = loaded.record.actor.quarantine !== undefined;
    try {
      const event = this.actor.definition.observe?.(this.scope(loaded, entry, nowMs, reply));
      return event && (!isQuarantined || isVerb(event)) ? { ...idle, event, isObserved: true } : idle;
    } catch (error) {
      if (isQuarantined) return idle;
      // A TroupeError would count as a refused request. This one is a fault of the kind.
      throw new Error(error instanceof Error ? error.message : String(error), { cause: error });
    }
  }

  /** Replies when the effects of a step without a commit have finished, so that they do not overlap with the next. */
  async replyAfter(mail: Mail, effects: readonly unknown[]): Promise<void> {
    this.isPerforming = true;
    await Promise.all(effects);
    this.isPerforming = false;
    mail.answer({ ok: true, value: undefined });
  }

  private scope({ record, revision }: Loaded, entry: Seen, nowMs: number, reply: Reply): ObserveScope {
    const { view, actor } = this;
    const { object } = record;
    const counted = (entries: Seen[]) => {
      reply.read += entries.length;
      return entries;
    };
    return {
      ...stateOf(record),
      self: actor.id,
      revision,
      view,
      nowMs,
      owned: (kind) => counted(controlledEntries(view, schemaOf(kind), object.metadata)),
      watched(watch) {
        if ('references' in watch) {
          const keys = watch
            .references(object, entry)
            .map((name) => keyBeside(schemaOf(watch.kind), name, entry.key));
          return counted(keys.flatMap((key) => view.get(key) ?? []));
        }
        const selector = watch.selector(object, entry);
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
