// Deduplicates the requests of one activation: looks each one up in the outcome table, and records its outcome.
import { HEADER } from '../../../messaging/envelope.ts';
import { asFinal } from '../../../messaging/outcome.ts';
import { hasCopies, type Identity } from '../../../messaging/session.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type CurrentRequest, outcomeOf, requestEntry } from '../store/outcomes.ts';
import { Recent } from '../store/recent.ts';
import type { ActivationHost, ActiveActor } from './activation-host.ts';
import { type Decision, isRequest } from './decide.ts';
import type { HeldRecord } from './held-record.ts';
import type { Answer, Mail } from './mailbox.ts';
import { repeatedReply, storedRefusal, storedReply } from './repeated-requests.ts';

/** An actor repeats a creation after any outage of its host, and must not bring back what was deleted meanwhile. */
const CREATION_WINDOW_MS = 3_600_000;
const UNSTORED_BYTES = 1024 * 1024;
const ENTRY_BYTES = 64;

/** By host, first attempts that were answered without a commit. NATS never duplicates a message, but the lab can. */
const unstoredByHost = new WeakMap<ActivationHost, Recent<true>>();

/** True if even a reply without a commit must be final and current. */
export function awaitsOutcome({ identity, from }: Mail): boolean {
  return identity !== undefined || from === 'api';
}

export class Requests {
  private readonly actor: ActiveActor;
  private readonly held: HeldRecord;
  private readonly host: ActivationHost;

  constructor(actor: ActiveActor, held: HeldRecord, host: ActivationHost) {
    this.actor = actor;
    this.held = held;
    this.host = host;
  }

  /** Undefined if the request is new. Errors: those of {@link outcomeOf}. */
  earlierReply(mail: Mail): Answer | Promise<Answer> | undefined {
    const { identity, id } = mail;
    const { actor, host } = this;
    const { now } = this.held;
    // Other messages are idempotent, so only an immediate duplicate is detected.
    const storedId = identity
      ? isEffectCreation(mail) && now?.record.actor.createdBy
      : now?.record.actor.applied;
    if (storedId === id) return storedReply(actor.definition, mail, now!.record, now!.revision);
    if (!identity) return undefined;
    const outcome = outcomeOf(this.held.outcomes, identity, {
      id,
      key: actor.key,
      nowMs: host.world.clock.now(),
    });
    if (outcome && isEffectCreation(mail))
      throw new TroupeError(
        'CONFLICT',
        `"${actor.key}" was created by this request and has since been deleted`,
      );
    if (outcome) return repeatedReply(host, actor, mail, outcome);
    if (isOnlyCopy(identity) && unstoredByHost.get(host)?.has(id))
      throw new TroupeError('TIMEOUT', `this request to "${actor.key}" was answered already`);
    return undefined;
  }

  /** The outcome entry to store with a decision; undefined if the message is not a request. */
  entryFor(mail: Mail, { headers }: Pick<Decision, 'headers'>): CurrentRequest | undefined {
    if (!isRequest(mail, this.actor.definition)) return undefined;
    const windowMs = isEffectCreation(mail) ? CREATION_WINDOW_MS : undefined;
    const reply = { result: headers?.[HEADER.result], warning: headers?.[HEADER.warning] };
    return Object.assign(requestEntry(mail.identity, mail.id, this.host.world.clock.now(), windowMs), reply);
  }

  /** Records a rejection and returns the error to reply with. Errors: those of a commit. */
  async refused(mail: Mail, refusal: TroupeError): Promise<TroupeError> {
    const isStored = await this.close(mail, () => ({
      ...this.entryFor(mail, {}),
      refusal: storedRefusal(refusal),
    }));
    return isStored ? asFinal(refusal) : refusal;
  }

  /** For a request that succeeded without changing anything. Errors: those of a commit. */
  async unchanged(mail: Mail, decision: Decision): Promise<void> {
    await this.close(mail, () => this.entryFor(mail, decision));
  }

  /** Commits only the outcome, if the request may have duplicates. The object and its resourceVersion do not change. */
  private async close(mail: Mail, entry: () => CurrentRequest | undefined): Promise<boolean> {
    const { held, host } = this;
    // Without a commit, nothing else shows that this host is not on the minority side of a partition.
    if (mail.from === 'api' && !hasCopies(mail.identity)) await held.confirm();
    if (isOnlyCopy(mail.identity)) {
      const unstored = unstoredByHost.get(host) ?? new Recent<true>(UNSTORED_BYTES);
      unstoredByHost.set(host, unstored);
      unstored.set(mail.id, true, mail.id.length + ENTRY_BYTES);
    }
    if (!hasCopies(mail.identity)) return false;
    const request = { ...entry(), isOutcomeOnly: true } as const;
    const before = held.now?.record;
    const actor = before && { ...before.actor, applied: mail.id, user: undefined, traceparent: undefined };
    const record = before && held.versioned({ object: before.object, actor: actor! });
    const revision = await (record ? held.store(record, request) : held.remove(mail.id, undefined, request));
    held.follow(record, revision);
    host.committed(this.actor, record, revision);
    return true;
  }
}

function isOnlyCopy(identity: Identity | undefined): boolean {
  return typeof identity === 'object' && !identity.isRetry;
}

function isEffectCreation({ identity, event }: Mail): boolean {
  return identity === 'effect' && event.type === 'object.create';
}
