// Matches the calls of a handler with those of its earlier runs, if a deploy has added or removed their `key`.
//
// Two calls are the same if their receivers, methods and inputs are, apart from the time at which each was made. Any
// other pair with one receiver and method may be the same, so the later call is not sent. But a handler can also call
// one method with and without keys, so a call is held back only if there is a sign that its key has changed.
// Every fix changes the handler's source, so that is no sign if the source spells out the same keys as before.

import type { CallLabel, CallLog, EventMessage } from '../../runtime/index.ts';
import { errorIn } from '../record/applied-calls.ts';
import { type CallLogs, FAILED_CALL, HELD_GROUP } from '../record/stored-calls.ts';
import { digestOf } from '../xstate/slots.ts';
import { kindAndMethod } from './call-notes.ts';
import { callName } from './calls.ts';

/** Epoch milliseconds, and the text of a Date. */
const TIME = /\b\d{13}\b|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/g;
const UUID = /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/gi;
/** An option `{ key }` in source text, as an argument or a variable, with the method that follows it. */
const KEY_OPTION = /[,=]\s*\{\s*key\b[^);\n]*(?:\)\s*\.\w+)?/g;
/** The `now` of a scope is as old as its run. */
const RECENT_MS = 600_000;
/** Without a label, a call with a key can have any receiver and method. */
const UNLABELLED = 'unlabelled';

/** The text of a call's event, with and without the time at which it was made. */
export type Inputs = readonly [whole: string, timeless: string];

export function withoutCurrentTime(json: string, nowMs: number): string {
  return json.replace(TIME, (time) => {
    const ageMs = nowMs - (Number(time) || Date.parse(time));
    return ageMs >= 0 && ageMs <= RECENT_MS ? '' : time;
  });
}

/** See `CallLabel.shape`. A UUID can be random or name an item, so equal shapes prove no repeat. */
export function shapeOf(json: string): string | undefined {
  const rest = json.replace(UUID, '');
  return rest === json ? undefined : digestOf(rest);
}

/** See `CallLabel.keys`. */
export function keysIn(source: string): string | undefined {
  const options = source.match(KEY_OPTION);
  return options ? digestOf(options.join().replace(/\s/g, '')) : undefined;
}

/**
 * Oldest first, but inputs without a key that were only refused come last. A refusal does not hold back the same call
 * with a later time, so a later run may have applied it.
 */
function inMatchOrder(logs: CallLogs): [string, CallLog][] {
  const calls = Object.entries(logs);
  const inputOf = (name: string): string => name.replace(FAILED_CALL, '').split('.', 2).join('.');
  const unrefused = new Set(calls.flatMap(([name, log]) => (errorIn(log.results?.[0]) ? [] : inputOf(name))));
  const rankOf = (input: string): number => (input.endsWith('.') || unrefused.has(input) ? 0 : 1);
  return calls.sort(([one], [other]) => rankOf(inputOf(one)) - rankOf(inputOf(other)));
}

export class KeyChanges {
  private readonly logs: CallLogs;
  private readonly made: ReadonlySet<string>;
  /** The names of earlier calls, with the best match last, by what a matching call has. */
  private readonly names = new Map<string, string[]>();
  /** The receivers and methods that earlier runs have called with a key, and those called without. */
  private readonly groups = { keyed: new Set<string>(), unkeyed: new Set<string>() };
  /** The kinds and methods that earlier runs have called with a key, as far as labels show. */
  private readonly keyedMethods = new Set<string>();
  /** Those for which this run has repeated a call whose key was added or removed. */
  private readonly changedMethods = new Set<string>();
  /** True if the earlier calls are known to come from this source of the handler. */
  private readonly isSameCode: boolean;
  /** True if they are known to come from sources that spell out the same keys as this one. */
  private readonly hasSameKeys: boolean;

  /** `inherited` has the calls that another release may have made. Neither set of logs has packs. */
  constructor(logs: CallLogs, inherited: CallLogs, made: ReadonlySet<string>, source: string) {
    this.logs = logs;
    this.made = made;
    const [code, keys] = [digestOf(source), keysIn(source)];
    const labels = Object.values(logs).flatMap(({ isQuery, label }) => (isQuery ? [] : [label]));
    const sources = labels.filter((label, index) => index === 0 || label?.code);
    this.isSameCode = sources.length > 0 && sources.every((label) => label?.code === code);
    this.hasSameKeys = keys !== undefined && sources.every((label) => label?.keys === keys);
    for (const [stored, { label, isQuery, results, count }] of inMatchOrder(logs).reverse()) {
      const name = stored.replace(FAILED_CALL, '');
      const [first, input] = name.split('.');
      const hadKey = input === '';
      const mayBeChanged = count > 0 && !isQuery && inherited[name] && !errorIn(results?.[0]);
      if (hadKey && !label && mayBeChanged) this.add(UNLABELLED, name);
      if (isQuery || (hadKey && !label)) continue;
      const group = hadKey ? callName({ to: label!.to, event: { type: label!.method } }) : first!;
      this.groups[hadKey ? 'keyed' : 'unkeyed'].add(group);
      if (hadKey) this.keyedMethods.add(kindAndMethod(label!.to, label!.method));
      for (const digest of new Set([input, label?.input])) {
        if (digest) this.add(`${!hadKey} ${group} ${digest}`, name);
        // A failed call is made again under its name, so that its receiver continues the same run.
        if (digest && count === 0 && !hadKey) this.add(`false ${group} ${digest}`, name);
      }
      if (mayBeChanged) this.add(`${!hadKey} ${group}`, name);
      if (mayBeChanged && !label) this.add(`true ${group} ${UNLABELLED}`, name);
      if (mayBeChanged && label?.shape) this.add(`${!hadKey} ${group} like ${label.shape}`, name);
    }
  }

  has(name: string): boolean {
    return name in this.logs || FAILED_CALL + name in this.logs;
  }

  /** True if the earlier call with this key had another state and another input, apart from times and UUIDs. */
  isOutdated(name: string, state: string, [whole, timeless]: Inputs): boolean {
    const label: Partial<CallLabel> = this.logs[name]?.label ?? {};
    if (label.state === undefined || label.state === state) return false;
    // A time that was recent in the earlier run may be old by now.
    const forms = [timeless, whole, whole.replace(TIME, '')];
    return !forms.some(
      (form) => digestOf(form) === label.input || (label.shape && shapeOf(form) === label.shape),
    );
  }

  /** A repeat shows the receiver and the method of an earlier call with a key, even if that has no label. */
  noteRepeatedKey(message: EventMessage): void {
    this.groups.keyed.add(callName(message));
  }

  /** The name of the earlier call that this one repeats. `inputs` are its digests with and without the time. */
  repeatedBy(message: EventMessage, hasKey: boolean, inputs: readonly string[]): string | undefined {
    const group = callName(message);
    if (this.isSameCode && this.usesBoth(group) && !this.wasHeld(group)) return undefined;
    const name = inputs.map((input) => this.unrepeated(`${hasKey} ${group} ${input}`)).find(Boolean);
    const hadKey = name?.split('.')[1] === '';
    if (name && hadKey !== hasKey) this.changedMethods.add(kindAndMethod(message.to, message.event.type));
    return name;
  }

  /** True while this run has not repeated an earlier call that may be this one. */
  mayRepeat(message: EventMessage, hasKey: boolean, [whole, timeless]: Inputs): boolean {
    const group = callName(message);
    const match = `${hasKey} ${group}`;
    const method = kindAndMethod(message.to, message.event.type);
    const has = (one: string) => this.unrepeated(one) !== undefined;
    const hasUnlabelled = hasKey
      ? has(`${match} ${UNLABELLED}`)
      : this.keyedMethods.has(method) && has(UNLABELLED);
    if (!has(match) && !hasUnlabelled) return false;
    if (hasKey && this.wasHeld(group)) return true;
    if (this.usesBoth(group) || (hasKey && has(UNLABELLED))) return false;
    const shape = shapeOf(timeless);
    if (this.changedMethods.has(method) || has(`${match} like ${shape}`)) return true;
    if (!this.isSameCode && !this.hasSameKeys) return true;
    // The name of a call without a key is enough to compare an input that has no time and no UUID.
    return hasUnlabelled && !this.isSameCode && (!hasKey || whole !== timeless || shape !== undefined);
  }

  /** The error of such a call advises a key, which can be added outside the handler's own source. */
  private wasHeld(group: string): boolean {
    return HELD_GROUP + group in this.logs;
  }

  private usesBoth(group: string): boolean {
    return this.groups.keyed.has(group) && this.groups.unkeyed.has(group);
  }

  private add(match: string, name: string): void {
    if (!this.names.has(match)) this.names.set(match, []);
    this.names.get(match)!.push(name);
  }

  private unrepeated(match: string): string | undefined {
    const names = this.names.get(match) ?? [];
    while (this.made.has(names.at(-1)!)) names.pop();
    return names.at(-1);
  }
}
