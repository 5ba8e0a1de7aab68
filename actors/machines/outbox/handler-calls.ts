// The calls that one run of a handler makes to other actors. The outbox stores each with its outcome until the handler
// ends, so a later run gets that outcome and sends nothing, however much later it starts.
//
// A call is identified by its receiver and its event, because concurrent calls start in any order. An event that no
// earlier run has sent is therefore either a further call, or an earlier one with another input. It is known to be a
// further call once this run has repeated all earlier calls with that receiver and type, and it waits until then.

import type { AnyEventObject } from 'xstate';
import { isReply } from '../../../messaging/envelope.ts';
import { eventJson, withValues } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { stableText } from '../../../schemas/json.ts';
import type { CallLabel, EventMessage } from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import type { Attempt, CallNote, HandlerRun, NewCall } from '../definition/outbox-protocol.ts';
import { CALL_LIMITS, type CallLogs, withoutPacks } from '../record/stored-calls.ts';
import { outboxOf } from '../record/stored-machine.ts';
import { checkMessageFits, type Target } from '../record/stored-outbox.ts';
import { digestOf } from '../xstate/slots.ts';
import { cycleError, cycleText, describeActor } from './call-cycles.ts';
import { Labels } from './call-notes.ts';
import { callName } from './calls.ts';
import { type Inputs, KeyChanges, keysIn, shapeOf, withoutCurrentTime } from './key-changes.ts';
import type { Outbox } from './outbox.ts';
import { STATE_EDITED, UNREPEATED } from './progress-writer.ts';
import { isRunActive } from './runs.ts';
import { eventMessage } from './targets.ts';

/** How long a call waits for the run to repeat the next of its earlier calls. */
const REPEAT_WITHIN_MS = 30_000;

export class HandlerCalls implements Attempt {
  /** Set once this run has made as many calls as it may. */
  limit: TroupeError | undefined;
  private readonly owner: DurableOwner;
  private readonly outbox: Outbox;
  readonly run: HandlerRun;
  private readonly restart: () => void;
  /** The names of this run's calls. */
  readonly made = new Set<string>();
  outdated: Set<string> | undefined;
  readonly notes: CallNote[] = [];
  readonly inherited: CallLogs;
  private readonly labels = new Labels();
  /** The digests of the handler's source, once a label has them. */
  private source: Pick<CallLabel, 'code' | 'keys'> | undefined;
  private digestOfState: string | undefined;
  /** Set if an earlier run has made calls. */
  private readonly earlier: KeyChanges | undefined;
  /** By a name without its number, the number of its latest call. */
  private readonly counts = new Map<string, number>();
  /** Each ends the wait of one call for the next to be made. */
  private readonly waits: AbortController[] = [];
  private readonly unstored = new Set<Promise<void>>();

  constructor(owner: DurableOwner, outbox: Outbox, run: HandlerRun, restart: () => void) {
    this.owner = owner;
    this.outbox = outbox;
    this.run = run;
    this.restart = restart;
    const stored = outboxOf(outbox.record)?.calls?.[run.run];
    const logs = stored ? withoutPacks(stored) : {};
    this.inherited = outbox.attempt?.inherited ?? logs;
    this.earlier = stored && new KeyChanges(logs, this.inherited, this.made, String(run.code));
    if (!run.signal.aborted && !run.hasThrown && outbox.record && isRunActive(outbox.record, run.run))
      outbox.attempt = this;
  }

  async call(to: Target, event: AnyEventObject, key: string | undefined, note: CallNote): Promise<unknown> {
    const { actor } = this.owner;
    const { run, state, traceparent, method } = this.run;
    const given = this.messageOf(to, event, note);
    const { isQuery } = note;
    if (given.to === actor.key) throw cycleError(cycleText(event.type, [actor.key]));
    const name = this.nameOf(given, key);
    const call = { run, name, index: 0 };
    const message = { ...given, wants: 'reply', traceparent, call } as const;
    checkMessageFits(message);
    note.name = name;
    this.made.add(call.name);
    if (key !== undefined && this.earlier?.isOutdated(name, this.stateDigest, this.inputsOf(given)))
      this.outdated = new Set(this.outdated).add(name);
    if (this.made.size >= CALL_LIMITS.count)
      this.limit ??= new TroupeError('TOO_LARGE', `one handler may make at most ${CALL_LIMITS.count} calls`);
    for (const wait of this.waits.splice(0)) wait.abort();
    let settle!: () => void;
    const stored = new Promise<void>((resolve) => {
      settle = resolve;
    }).then(() => void this.unstored.delete(stored));
    this.unstored.add(stored);
    const onStored = () => {
      this.outbox.openCycles().watch();
      settle();
    };
    const about = isQuery
      ? { message, isQuery }
      : { message: { ...message, by: method }, label: this.labelOf(given, key) };
    const response = await this.ask(
      { ...about, isResumed: true, made: this.made, state, onStored },
      key !== undefined,
    ).finally(settle);
    return isReply(response) ? withValues(response.value) : undefined;
  }

  /** Resolves when the outbox has all calls, which it then delivers also if the handler has not awaited them. */
  async stored(): Promise<void> {
    this.outbox.writer.release();
    await Promise.all(this.unstored);
  }

  private messageOf(to: Target, event: AnyEventObject, note: CallNote): EventMessage {
    // The list of failures also names a call whose input is invalid.
    const message = eventMessage(to, { type: event.type }, this.owner.actor.id);
    note.label = { to: message.to, method: event.type };
    return { ...message, event: eventJson(event) };
  }

  private nameOf(message: EventMessage, key: string | undefined): string {
    const stem = stemOf(message, key);
    let number = this.counts.get(stem) ?? 0;
    while (this.made.has(`${stem}.${number}`)) number += 1;
    this.counts.set(stem, number);
    const name = `${stem}.${number}`;
    if (key !== undefined && this.earlier?.has(name)) this.earlier.noteRepeatedKey(message);
    if (!this.earlier || this.earlier.has(name)) return name;
    return this.earlier.repeatedBy(message, key !== undefined, this.inputsOf(message).map(digestOf)) ?? name;
  }

  private labelOf(message: EventMessage, key: string | undefined): CallLabel | undefined {
    const hasKey = key !== undefined;
    const named = this.labels.next(message, hasKey);
    if (!named) return undefined;
    const [whole, timeless] = this.inputsOf(message);
    const shape = shapeOf(timeless);
    const label = shape ? { ...named, shape } : named;
    const withInput = hasKey || whole !== timeless ? { ...label, input: digestOf(timeless) } : label;
    if (this.source && !hasKey) return withInput;
    const text = String(this.run.code);
    this.source ??= { code: digestOf(text), keys: keysIn(text) };
    return { ...withInput, ...this.source, ...(hasKey && { state: this.stateDigest }) };
  }

  private get stateDigest(): string {
    this.digestOfState ??= digestOf(stableText(this.run.state ?? null));
    return this.digestOfState;
  }

  private inputsOf({ event }: EventMessage): Inputs {
    const text = stableText(event);
    return [text, withoutCurrentTime(text, this.owner.host.world.clock.now())];
  }

  private async ask(call: NewCall, hasKey: boolean): Promise<unknown> {
    const { uid, signal } = this.run;
    const inputs = this.earlier && this.inputsOf(call.message);
    // Not retry(): it is repeated when the run has made another call.
    for (;;) {
      signal.throwIfAborted();
      const count = this.made.size;
      const { message, isQuery } = call;
      const isUncertain =
        !isQuery &&
        this.earlier?.has(message.call.name) === false &&
        this.earlier.mayRepeat(message, hasKey, inputs!);
      const response = isUncertain ? UNREPEATED : await this.outbox.call(uid, call);
      if (response === STATE_EDITED) {
        // A call cannot be undone, and the run on the edited state may not want it.
        if (!signal.aborted) this.restart();
        throw new TroupeError('GONE', 'the state was edited, so the handler runs again');
      }
      if (response !== UNREPEATED) return response;
      if (this.made.size === count) await this.nextCall();
      if (this.made.size === count && !signal.aborted)
        throw (isUncertain ? changedKey : changedInput)(message);
    }
  }

  private async nextCall(): Promise<void> {
    const wait = new AbortController();
    this.waits.push(wait);
    await this.owner.host.world.clock.sleep(
      REPEAT_WITHIN_MS,
      AbortSignal.any([wait.signal, this.run.signal]),
    );
  }
}

/** The name of a call is `GROUP.INPUT.NUMBER`. The number tells equal calls apart, and this is the rest. */
export function stemOf(message: EventMessage, key: string | undefined): string {
  const group = callName(message);
  return key === undefined ? `${group}.${digestOf(stableText(message.event))}` : `${digestOf(group + key)}.`;
}

function changedInput({ to, event }: EventMessage): TroupeError {
  const text =
    `an earlier run of this handler called "${event.type}" of ${describeActor(to)} with another input, so this call ` +
    'is not sent; if the input differs between runs, identify the call with call(Kind, id, { key })';
  return new TroupeError('CONFLICT', text);
}

function changedKey({ to, event }: EventMessage): TroupeError {
  const text =
    `an earlier run of this handler may have called "${event.type}" of ${describeActor(to)}, and only one of the two ` +
    'calls has a key, so this call may repeat it and is not sent; finish this work by hand';
  return new TroupeError('CONFLICT', text, { details: { lost: true } });
}
