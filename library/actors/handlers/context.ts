// `call` and `send` in the context of a handler: methods that turn into events for other actors.

import type { AnyEventObject } from 'xstate';
import {
  type CallNote,
  type HandlerMessages,
  type HandlerSend,
  isPresenceEvent,
  noteOfCall,
  type TimerChange,
  targetOf,
  watchAwait,
} from '../../../actors/machines/index.ts';
import type { DurableKind } from '../../../actors/resources/index.ts';
import { callerError } from '../../../client/caller-error.ts';
import { type ActorAddress, resolveActor } from '../../../messaging/actor-address.ts';
import { appliedWithoutResult } from '../../../messaging/outcome.ts';
import { asReported } from '../../../messaging/system/reported-rejections.ts';
import { currentWaiter, waitForActor } from '../../../messaging/system/waiter.ts';
import { eventJson } from '../../../schemas/custom/tagged-values.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import { checkArgument, described, fields, text, warnOnce } from '../../../schemas/options.ts';
import { daysAdvice, parseDuration } from '../../../schemas/time.ts';
import { throwWithOwnFields } from './errors.ts';
import type { ScopeEnd } from './scope-end.ts';
import type { AnyKind, HandlerScope, ScopeCallOptions, ScopeSendOptions } from './types.ts';

type HandlerReply = { readonly call?: unknown; readonly output?: unknown } | undefined;

export const MAX_DELAY_MS = 100 * 365 * 24 * 3_600_000;

export const msOf = (delay: unknown) => (typeof delay === 'string' ? parseDuration(delay) : delay);

const DELAY = 'milliseconds or a duration such as "90s" or "24h", of at most 100 years';

export const CALL_OPTIONS = fields<ScopeCallOptions>({ key: text });
export const SEND_OPTIONS = fields<ScopeSendOptions>({
  delay: described({ expected: DELAY }, (delay, path, findings) => {
    const ms = msOf(delay);
    if (!(typeof ms === 'number' && ms >= 0 && ms <= MAX_DELAY_MS))
      findings.invalid(path, delay, `must be ${DELAY}${daysAdvice(delay)}`);
    return delay;
  }),
  onRefused: text,
});

/** Counts the results of `call` and `send` on which no method was called. */
interface Unused {
  count: number;
}

/** Belongs to one attempt of a handler. */
export class OtherActors {
  readonly unused: Unused = { count: 0 };
  /** The messages of the calls that have failed. The reason of a refusal is written for callers, so it is not here. */
  readonly failures: string[] = [];
  private readonly open: () => HandlerMessages;
  private messages: HandlerMessages | undefined;
  /** Taken at the start, since a callback of the handler can lose its async context. */
  private readonly waiter = currentWaiter();
  private readonly scope: ScopeEnd;
  private refused: Promise<never> | undefined;

  readonly send: HandlerScope<unknown>['send'];

  constructor(sender: DurableKind, scope: ScopeEnd, open: () => HandlerMessages) {
    this.scope = scope;
    this.send = sendWith(sender, scope, () => this.use(), this.unused);
    this.open = open;
  }

  readonly call: HandlerScope<unknown>['call'] = (kind, id, options = {}) => {
    checkArgument(CALL_OPTIONS, options, 'call');
    const to = targetFor(kind, id);
    const ask = async (type: string, args: unknown[], note: CallNote) => {
      const late = this.scope.lateUse(`call "${type}"`);
      // After an exception, the other branches of a `Promise.all` go on until the next attempt.
      if (this.scope.how === 'returned') throw late;
      const messages = this.use();
      messages.notes.push(note);
      const event = eventOf(kind, type, args);
      if (kind.kind.functions?.get(type) !== 'handler') return messages.call(to, event, options.key, note);
      // COMPAT(0.5.0): `call` is part of the events that running handlers have stored, and a result echoes it.
      const reply = (await messages.call(to, { ...event, call: 0 }, options.key, note)) as HandlerReply;
      if (reply?.call === 0) return reply.output;
      throw appliedWithoutResult(
        `the release that serves ${kind.kind.kind} gives no result for "${type}" to an actor`,
      );
    };
    return methods((type, args) => {
      const limit = this.scope.how ? undefined : this.messages?.callLimit;
      if (limit) return this.refusal(limit);
      const handlerOf = kind.kind.functions?.get(type) === 'handler' ? to.kind.plural : undefined;
      const note = noteOfCall(kind, type);
      const isLateUse = this.scope.how !== undefined;
      const fail = (thrown: unknown): never => {
        const { isAwaited } = note;
        if (thrown instanceof TroupeError && !thrown.details.refused) this.failures.push(thrown.message);
        const receiver = orElse(undefined, () => resolveActor(kind.kind, id));
        const error = receiver ? callerError(thrown, kind.kind.kind, receiver, type) : thrown;
        // The handler may await it later or never, which must not end the process. This reaction follows the capture
        // of the stack, which it would cut off.
        result.catch(() => {});
        Object.assign(note, { error: thrown, isAwaited, isLate: this.scope.how !== undefined });
        // A late call is reported, and an earlier one that fails now is listed, unless it is a query.
        if (this.scope.how && (isLateUse || !note.isQuery)) asReported(error);
        return throwWithOwnFields(error);
      };
      const result = waitForActor(() => ask(type, args, note).catch(fail), handlerOf, this.waiter);
      return watchAwait(result, note);
    }, this.unused);
  };

  get notes(): readonly CallNote[] {
    return this.messages?.notes ?? [];
  }

  /** Errors: `TOO_LARGE`. */
  checkTimers(changes: readonly TimerChange[]): void {
    this.use().checkTimers(changes);
  }

  /** Call it when the handler has returned. Resolves to what it has sent. Errors: `TOO_LARGE`, `CONFLICT`. */
  end(isMutation: boolean): Promise<readonly HandlerSend[] | undefined> | undefined {
    // Its last calls may wait for room in the outbox, and their receivers for this permit.
    this.waiter?.finish();
    return this.messages?.end(isMutation);
  }

  /** All calls beyond the limit share one promise, so that they cost less than those within it. */
  private refusal(limit: TroupeError): Promise<never> {
    if (!this.refused) {
      this.refused = Promise.reject(limit);
      this.refused.catch(() => {});
    }
    return this.refused;
  }

  /** From its first call on, the kernel counts this attempt as the latest. */
  use(): HandlerMessages {
    this.messages ??= this.open();
    return this.messages;
  }
}

/** The `send` of a handler or a mutation. `open` returns what collects the messages. */
export function sendWith(
  sender: DurableKind,
  scope: ScopeEnd,
  open: () => Pick<HandlerMessages, 'send' | 'sendLimit'>,
  unused: Unused,
): HandlerScope<unknown>['send'] {
  return (kind, id, options = {}) => {
    checkArgument(SEND_OPTIONS, options, 'send');
    const { onRefused } = options;
    if (onRefused !== undefined) checkOwnMethod(sender, onRefused);
    const to = { ...targetFor(kind, id), ...(onRefused && { onRefused }) };
    return methods((type, args) => {
      if (scope.lateUse(`send "${type}"`)) return;
      const messages = open();
      if (messages.sendLimit) throw messages.sendLimit;
      if (kind.kind.functions?.get(type) === 'query')
        throw new TroupeError('BAD_REQUEST', `"${type}" is a query of ${kind.kind.kind}, so use call for it`);
      const event = eventOf(kind, type, args);
      // The receiver would refuse it only after this handler has committed.
      (kind as Partial<DurableKind>).decodeEvent?.(eventJson(event));
      messages.send({ to, event, delayMs: (msOf(options.delay) as number | undefined) || undefined });
    }, unused);
  };
}

/** Throws unless an actor can have this method of its own called later. Errors: `BAD_REQUEST`. */
export function checkOwnMethod(definition: DurableKind, name: string): void {
  const { kind, functions } = definition.kind;
  if (isPresenceEvent(definition, name))
    throw new TroupeError('BAD_REQUEST', `"${name}" reports presence, so only Troupe may call it`);
  if (functions?.get(name) !== 'handler')
    throw new TroupeError('BAD_REQUEST', `"${name}" is neither a mutation nor a handler of ${kind}`);
}

/** It is no error, since a function can keep the methods and use them only in some cases. */
export function warnOfNoMethod({ kind }: DurableKind, name: string): void {
  warnOnce(
    `${kind.kind}.${name}: send or call without a method does nothing; write send(Kind, id).method(input)`,
  );
}

function targetFor(kind: AnyKind, id: ActorAddress): HandlerSend['to'] {
  if (kind?.kind?.plural) return targetOf(kind, id);
  throw new TroupeError('BAD_REQUEST', 'call and send take a kind from defineHandlers or defineKind');
}

/** A method for every name, since a machine can handle events with a wildcard. */
export function methods(run: (type: string, args: unknown[]) => unknown, unused?: Unused): never {
  let isUsed = false;
  if (unused) unused.count += 1;
  const get = (_: object, name: string | symbol) =>
    typeof name === 'symbol' || name === 'then' || name === 'toJSON'
      ? undefined
      : (...args: unknown[]) => {
          if (unused && !isUsed) unused.count -= 1;
          isUsed = true;
          return run(name, args);
        };
  return new Proxy({}, { get }) as never;
}

function eventOf(
  { kind: { kind, functions } }: AnyKind,
  type: string,
  [input, more]: unknown[],
): AnyEventObject {
  const refuse = (problem: string) => new TroupeError('BAD_REQUEST', `${kind}: ${problem}`);
  if (isPlainObject(more)) throw refuse(`"${type}" takes one input; options follow the ID of the actor`);
  if (functions) {
    if (functions.has(type)) return { type, input };
    throw refuse(`"${type}" is neither a handler nor a query`);
  }
  if (input === undefined || isPlainObject(input)) return { ...input, type };
  throw refuse(`"${type}" takes the fields of the event, as an object`);
}
