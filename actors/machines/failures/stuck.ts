// Keeps the `Stuck` condition of one activation of a user's actor.
//
// A timer, a result or an observation has no sender who could be told that it failed. Its source repeats it, and the
// actor stores the cause in a commit of its own, which does not run the machine. Each later commit keeps the causes
// whose source is still in the record, so the commit with which the actor proceeds also removes the condition.

import { workName } from '../../../schemas/custom/work-names.ts';
import { type ErrorCode, hasCode, TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import { timestamp } from '../../../schemas/time.ts';
import {
  type ActorMessage,
  type ActorRecord,
  type Decision,
  decodeEntry,
  hostMessage,
  OutsideWriter,
  type StuckCause,
  type StuckSource,
  upgradeRecord,
  withInputs,
} from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import { workNameOf } from '../invocations/work.ts';
import { isKernelTimer } from '../lifecycle/kernel-timers.ts';
import { isOutdated } from '../lifecycle/release.ts';
import { upgradeStep } from '../lifecycle/upgrade-record.ts';
import { AppendTooLarge } from '../record/stored-log.ts';
import { messageOf, outboxOf, ROOT, timerEventType, withFields } from '../record/stored-machine.ts';
import { causeFrom, type Finding, RETRY, withStuck } from '../record/stored-stuck.ts';
import { releasesIn } from '../releases/kind-releases.ts';
import { NotJsonError } from '../xstate/json.ts';
import { REPORT, type ReportEvent } from '../xstate/protocol.ts';

/** The name of the commit in history. */
const MARK = 'kernel.stuck';
/** The property of that event with the cause. It is a symbol, so no message from the bus can have it. */
const CAUSE = Symbol('cause');

/** A further cause is stored when its source fails again after one of these has ended. */
const MAX_CAUSES = 8;

/** The errors that the same message gets again. */
const PERMANENT: readonly ErrorCode[] = ['STEP_FAILED', 'TOO_LARGE', 'CONFLICT', 'INVALID', 'BAD_REQUEST'];

export function isMark({ event }: ActorMessage): boolean {
  return CAUSE in event;
}

export class StuckTracker {
  private readonly owner: DurableOwner;
  /** True if the result of an effect has failed in this activation, which then repeats it. */
  private repeatsResult = false;
  /** The effects that have succeeded since they became a cause. */
  private readonly recovered = new Set<string>();

  constructor(owner: DurableOwner) {
    this.owner = owner;
  }

  /** Marks the actor if the failure of this message keeps it from proceeding. */
  onFailed(message: ActorMessage, error: TroupeError): void {
    if (isMark(message)) return;
    if (error.code === 'INTERNAL') {
      if (this.owner.definition.upgrades) this.markUnloadable().catch((fault) => this.warn(fault));
      return;
    }
    if (!PERMANENT.includes(error.code)) return;
    const record = this.owner.actor.current?.record;
    const unreadable = record && error.code === 'STEP_FAILED' && this.readError(record);
    const source = sourceOf(message, this.owner.host.world.clock.now());
    if (unreadable)
      this.mark(
        { type: 'record' },
        { reason: 'Unreadable', text: messageOf(unreadable), thrown: unreadable },
      );
    else if (source) {
      this.repeatsResult ||= message.origin.type === 'result';
      const isFault = error.code === 'STEP_FAILED';
      const name = source.type === 'timer' ? source.deadline : message.event.type;
      const text = isFault ? error.message : `${name}: ${error.message}`;
      const thrown = isFault ? error.cause : undefined;
      this.mark(source, { reason: reasonOf(error), text, thrown, name: this.nameOf(source, record) });
    }
  }

  /** The source fails again later, so a mark that cannot be stored now is not repeated here. */
  mark(source: StuckSource, found: Finding): void {
    const cause = this.causeOf(source, found);
    if (source.type === 'effect') this.recovered.delete(source.name);
    const stored = this.owner.actor.current?.record.actor.stuck;
    if (stored && withCause(stored, cause) === stored) return;
    const event = { type: MARK, [CAUSE]: cause };
    this.owner.actor.deliver(
      hostMessage(this.owner.host.nextId(), event, (reply) => {
        if (reply.ok || !hasCode(reply.error, 'TOO_LARGE')) return;
        if (cause.stack) this.mark(source, { ...found, thrown: undefined });
        else this.warn(reply.error);
      }),
    );
  }

  /** An effect need not have a result, so the end of its cause gets a commit of its own. */
  onEffectDone(name: string): void {
    const { actor, host } = this.owner;
    const isCause = ({ source }: StuckCause) => source.type === 'effect' && source.name === name;
    if (!actor.current?.record.actor.stuck?.some(isCause)) return;
    this.recovered.add(name);
    actor.deliver(hostMessage(host.nextId(), { type: MARK, [CAUSE]: undefined }));
  }

  /** Adds the causes that still hold to a decision. It needs a commit if they change, also if the machine does not. */
  complete(decision: Decision, message: ActorMessage, before: ActorRecord): Decision {
    const added = (message.event as { [CAUSE]?: StuckCause })[CAUSE];
    if (decision.remove) return decision;
    const { stuck = [] } = before.actor;
    const causes = (added ? withCause(stuck, added) : stuck).filter(({ source }) =>
      this.holds(source, message, before, decision.record ?? before),
    );
    if (!decision.record && sameJson(causes, stuck)) return decision;
    const event = { id: message.id, type: added ? MARK : 'kernel.unstuck' };
    const record = withStuck(decision.record ?? withFields(before, { event }), causes);
    return { ...decision, record, object: decision.object && record.object };
  }

  private holds(
    source: StuckSource,
    message: ActorMessage,
    before: ActorRecord,
    after: ActorRecord,
  ): boolean {
    const { deadlines, machine, value } = after.actor;
    switch (source.type) {
      case 'timer':
        return (deadlines[source.deadline] ?? Infinity) <= source.failedAt;
      case 'invocation':
        return machine?.actors?.[source.ref]?.isInvocation === true;
      case 'attempts':
        return machine?.actors?.[source.ref] !== undefined && !machine.actors[source.ref]!.status;
      case 'effect': {
        // A machine can repeat an effect by way of a state that only waits.
        const isRetrying = message.origin.type === 'timer' || message.origin.type === 'result';
        const mayRun = !after.actor.settled || Object.keys(deadlines).some((id) => !isKernelTimer(id));
        return (
          !this.recovered.has(source.name) && mayRun && (isRetrying || sameJson(before.actor.value, value))
        );
      }
      case 'action':
        return message.event.type !== RETRY;
      case 'outbox':
        return outboxOf(after)?.messages?.some(({ sequence }) => sequence === source.sequence) === true;
      case 'record':
        return this.readError(after) !== undefined;
      case 'event': {
        const isApplied = sameJson(sourceOf(message, 0), source);
        // The result failed in a former activation, and the effect has run again.
        const isReplaced = message.origin.type === 'result' && !this.repeatsResult;
        return !isApplied && !isReplaced && sameJson(before.actor.value, value);
      }
    }
  }

  /** The exception with which this release fails to restore the machine, if any. */
  private readError(record: ActorRecord): unknown {
    const { definition, host } = this.owner;
    try {
      if (isOutdated(record, definition))
        upgradeStep(record, definition, host.world.clock.now(), releasesIn(host.view, definition));
      else definition.stepper.read(definition.layout.stateOf(record)).snapshotOf(ROOT);
      return undefined;
    } catch (error) {
      return error;
    }
  }

  /** An activation cannot load a record whose `up` throws, so this writes the record in its stored version. */
  private async markUnloadable(): Promise<void> {
    const { key } = this.owner.actor;
    const entry = await this.owner.host.bucket.get(key);
    if (entry?.operation !== 'put') return;
    const { object, actor } = decodeEntry(entry);
    const copy = await withInputs(this.owner.host.bucket, key, decodeEntry(entry));
    try {
      upgradeRecord(copy, this.owner.definition, key);
    } catch (error) {
      // A newer version is left to the replicas that can read it.
      if (error instanceof TroupeError) return;
      const cause = this.causeOf(
        { type: 'record' },
        { reason: 'Unreadable', text: `upgrades: ${messageOf(error)}`, thrown: error },
      );
      const causes = withCause(actor.stuck ?? [], cause);
      if (causes === actor.stuck || !this.owner.host.owns(this.owner.actor.id)) return;
      const message = hostMessage(this.owner.host.nextId(), { type: MARK });
      const event = { id: message.id, type: MARK };
      const marked = withStuck({ object, actor: { ...actor, event, objectRevision: undefined } }, causes);
      await new OutsideWriter(this.owner.host, key, entry, message).store(marked);
    }
  }

  private causeOf(source: StuckSource, found: Finding): StuckCause {
    const { host, definition } = this.owner;
    return causeFrom(source, found, timestamp(host.world.clock.now()), definition.announced().id);
  }

  private nameOf(source: StuckSource, record: ActorRecord | undefined): string | undefined {
    if (source.type === 'timer') return workName(timerEventType(record?.actor.machine, source.deadline));
    if (source.type === 'event') return source.event;
    const isStored = source.type === 'invocation' && record?.actor.machine?.actors?.[source.ref];
    return isStored ? workNameOf(record, source.ref, this.owner.definition).name : undefined;
  }

  private warn(error: unknown): void {
    const fields = { key: this.owner.actor.key, message: messageOf(error) };
    this.owner.host.world.trace.log('warn', 'failed to store the Stuck condition', fields);
  }
}

/** Undefined for a message whose sender learns of the failure, or that is not repeated. */
function sourceOf({ origin, event }: ActorMessage, nowMs: number): StuckSource | undefined {
  if (origin.type === 'result' || origin.type === 'observation') return { type: 'event', event: event.type };
  if (origin.type === 'timer') return { type: 'timer', deadline: origin.deadline, failedAt: nowMs };
  const report = (event as ReportEvent)[REPORT];
  const isResult = report?.type === 'done' || report?.type === 'error';
  return isResult ? { type: 'invocation', ref: report.from } : undefined;
}

function reasonOf(error: TroupeError): StuckCause['reason'] {
  if (error.cause instanceof NotJsonError) return 'NotStorable';
  if (error.cause instanceof AppendTooLarge) return 'TooLarge';
  return error.code === 'STEP_FAILED' ? 'StepFailed' : error.code === 'TOO_LARGE' ? 'TooLarge' : 'Refused';
}

/** Returns the same list if it has a cause with this source and reason, so a repeated failure writes nothing. */
function withCause(causes: readonly StuckCause[], added: StuckCause): readonly StuckCause[] {
  const earlier = causes.find(({ source }) =>
    sameJson({ ...source, failedAt: 0 }, { ...added.source, failedAt: 0 }),
  );
  if (!earlier) return causes.length < MAX_CAUSES ? [...causes, added] : causes;
  if (earlier.reason === added.reason) return causes;
  return causes.map((one) => (one === earlier ? { ...added, since: earlier.since } : one));
}
