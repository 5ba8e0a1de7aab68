// The part of an activation that serves operators, and callers who wait for a state or a log. An activation gets it
// when it first needs it, and it then stands between the runtime and the machine's running work.
//
// While the actor is paused, the machine gets nothing, and its work is not told of the record, so none starts or stops.
// A message with a sender is refused for a retry. Timers and results are held in memory, and are delivered again in
// their order. If they are lost in a crash, the next owner recreates them from the record, as for any actor.

import type { ActorEdit } from '../../../messaging/actor-operations.ts';
import { WAIT } from '../../../messaging/state-wait.ts';
import { EDITED } from '../../../schemas/custom/failures.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import {
  type DurableOwner,
  messageOf,
  noChange,
  READ,
  RECONCILE,
  storing,
  upgradeStep,
  withFields,
} from '../../machines/index.ts';
import {
  type ActorMessage,
  type ActorRecord,
  actorMovedError,
  type Decision,
  FORGET,
  HeldMessages,
  type LoadedRecord,
  REFUSED,
  type RunningWork,
  recordIn,
  UPGRADE,
  upgradeRecord,
  WAKE,
  withInputs,
} from '../../runtime/index.ts';
import { withStoredParts } from '../upgrades/shown-records.ts';
import { followsLog, LogFollowers } from './log-followers.ts';
import { edited } from './operated-record.ts';
import { Waiters } from './waiters.ts';

/** Asks the actor to commit nothing for a moment, so that a host can write its record. */
export const YIELD = 'actor.yield';
/** Asks whether the machine can continue after the `edit`. */
export const CHECK_EDIT = 'actor.checkEdit';

/** The reply to {@link CHECK_EDIT}: the status after the edit, if that is applied to the record of this revision. */
export interface EditPreview {
  readonly revision?: number;
  readonly status?: Record<string, unknown>;
}

/** The events that the machine never gets. */
export const CONTROL_EVENTS: ReadonlySet<string> = new Set([WAIT, YIELD, CHECK_EDIT]);
/** Events that change nothing but the outcome table. */
const WHILE_PAUSED: ReadonlySet<string> = new Set([READ, FORGET, REFUSED]);

const YIELD_MS = 500;
/** Each timer and each running effect has at most one message. Further ones are refused for a retry. */
const LIMITS = { messages: 10_000 };

export class ActorControl implements RunningWork {
  private readonly owner: DurableOwner;
  private readonly inner: RunningWork;
  private readonly waiters: Waiters;
  private followers: LogFollowers | undefined;
  /** Each with the function that ends its time as an effect in flight. */
  private readonly held: HeldMessages<ActorMessage, (() => void) | undefined>;
  private isPaused: boolean;
  /** The work has not been told of a commit that may have left any state. */
  private hasMissedCommit = false;

  constructor(owner: DurableOwner, inner: RunningWork) {
    this.owner = owner;
    this.inner = inner;
    this.waiters = new Waiters(owner);
    this.held = new HeldMessages({ clock: owner.host.world.clock, limits: LIMITS });
    this.isPaused = owner.actor.current?.record.actor.isPaused === true;
  }

  /** A message that is held gives up its turn without a reply, and `YIELD` is answered before its turn. */
  prepare(message: ActorMessage): ActorMessage {
    const { type } = message.event;
    if (type === WAIT) return { ...message, answer: () => this.waiters.add(message) };
    if (followsLog(message)) {
      this.followers ??= new LogFollowers(this.owner);
      return { ...message, answer: () => this.followers!.add(message) };
    }
    if (type === YIELD) message.answer({ ok: true, value: {} });
    else if (this.mustHold(message))
      this.held.hold(message, message.origin.type === 'result' ? this.owner.actor.begin() : undefined);
    else return message;
    return { ...message, answer: () => {} };
  }

  /** Undefined if the machine decides. Errors: `UNAVAILABLE` while the actor is paused; `INVALID` for an edit. */
  decide(message: ActorMessage): Decision | Promise<Decision> | undefined {
    const { event } = message;
    if (event.type === WAIT || followsLog(message)) return noChange();
    if (event.type === YIELD) return this.owner.host.world.clock.sleep(YIELD_MS).then(() => noChange());
    if (event.type === CHECK_EDIT) return this.checkEdit(event.edit as ActorEdit);
    if (!this.isPaused || WHILE_PAUSED.has(event.type)) return undefined;
    if (event.type === UPGRADE) return this.storeAgain(message);
    // The resume changes the object, which causes another reconcile.
    if (event.type === WAKE || event.type === RECONCILE || isOwn(message)) return noChange();
    const name = `${this.owner.definition.kind.kind} "${this.owner.actor.id.name}"`;
    throw new TroupeError('UNAVAILABLE', `${name} is paused; "troupe actor resume" continues it`);
  }

  /** A rollback needs the record in an earlier version, and any commit stores that. */
  private storeAgain({ id }: ActorMessage): Decision {
    const { actor } = this.owner;
    return storing(actor.versioned(withFields(actor.current!.record, { event: { id, type: UPGRADE } })));
  }

  private mustHold(message: ActorMessage): boolean {
    if (!this.isPaused || !isOwn(message) || [WAKE, UPGRADE, RECONCILE].includes(message.event.type))
      return false;
    if (this.held.hasRoomFor(message)) return true;
    throw new TroupeError(
      'TOO_MANY_REQUESTS',
      `"${this.owner.actor.key}" is paused, and holds ${this.held.size} messages`,
    );
  }

  /** An edit applies to the record as it is stored, which can be in an older version than the loaded one. */
  private async checkEdit(edit: ActorEdit): Promise<Decision> {
    const { definition, host, actor } = this.owner;
    const entry = await host.bucket.get(actor.key);
    const stored = entry && recordIn(entry);
    if (!stored) return noChange({});
    const whole = await withInputs(host.bucket, actor.key, stored);
    const record = edited({ record: whole, revision: entry.revision }, edit);
    try {
      const step = upgradeStep(
        upgradeRecord(record, definition, actor.key),
        definition,
        host.world.clock.now(),
      );
      const status = definition.status?.({ ...step, object: record.object });
      const preview: EditPreview = {
        revision: entry.revision,
        status: status && withStoredParts(status, stored),
      };
      return noChange(preview);
    } catch (error) {
      const why = messageOf(error).replace(/; (append renameStates|compute it from).*/s, '');
      throw new TroupeError('INVALID', `the actor could not continue after this edit: ${why}`);
    }
  }

  get isRunning(): boolean {
    return this.held.size > 0 || this.inner.isRunning;
  }

  get hasFailedEffect(): boolean {
    return this.inner.hasFailedEffect === true;
  }

  matches(record: ActorRecord | undefined): boolean {
    return record?.actor.isPaused ? this.isPaused : !this.isPaused && this.inner.matches(record);
  }

  observe(record: ActorRecord | undefined, revision: number): void {
    this.isPaused = record?.actor.isPaused === true;
    this.hasMissedCommit ||= record?.actor.deadlines[EDITED] !== undefined;
    this.waiters.observe(record && { record, revision });
    this.followers?.observe(record);
    if (this.isPaused) return;
    this.inner.observe(record, revision);
    this.release((message) => this.owner.actor.deliver(message));
  }

  loaded(current: LoadedRecord | undefined, isChanged: boolean): boolean {
    const hasMissedCommit = this.hasMissedCommit || isChanged;
    this.hasMissedCommit = this.isPaused && hasMissedCommit;
    return !this.isPaused && this.inner.loaded(current, hasMissedCommit);
  }

  committed(stored: LoadedRecord, isRemoved: boolean, perform: () => void): void {
    if (!stored.record.actor.isPaused) this.inner.committed(stored, isRemoved, perform);
  }

  close(): void {
    this.waiters.close();
    this.followers?.close();
    this.inner.close();
    this.release((message) => message.answer({ ok: false, error: actorMovedError(this.owner.actor.key) }));
  }

  private release(pass: (message: ActorMessage) => void): void {
    this.held.visit((message, end) => {
      this.held.take(message);
      pass(message);
      end?.();
    });
  }
}

/** True for a message that the actor's own host or work has produced. */
function isOwn({ origin: { type } }: ActorMessage): boolean {
  return type === 'timer' || type === 'result' || type === 'report' || type === 'host';
}
