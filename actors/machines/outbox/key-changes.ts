// Matches the calls of a handler with those of its earlier runs, if a deploy has added or removed their `key`.
//
// Two calls are the same if their receivers, methods and inputs are, apart from the time at which each was made. Any
// other pair with one receiver and method may be the same, so the later call is not sent.

import type { EventMessage } from '../../runtime/index.ts';
import { errorIn } from '../record/applied-calls.ts';
import { type CallLogs, FAILED_CALL } from '../record/stored-calls.ts';
import { callName } from './calls.ts';

/** Epoch milliseconds, and the text of a Date. */
const TIME = /\b\d{13}\b|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/g;
/** The `now` of a scope is as old as its run. */
const RECENT_MS = 600_000;
/** Without a label, a call with a key can have any receiver and method. */
const UNLABELLED = 'unlabelled';

export function withoutCurrentTime(json: string, nowMs: number): string {
  return json.replace(TIME, (time) => {
    const ageMs = nowMs - (Number(time) || Date.parse(time));
    return ageMs >= 0 && ageMs <= RECENT_MS ? '' : time;
  });
}

export class KeyChanges {
  private readonly logs: CallLogs;
  private readonly made: ReadonlySet<string>;
  /** The names of earlier calls, newest first, by what a matching call has. */
  private readonly names = new Map<string, string[]>();
  /** The receivers and methods that this source of the handler has called with a key, and those called without. */
  private readonly groups = { keyed: new Set<string>(), unkeyed: new Set<string>() };

  /** `inherited` has the calls that another release may have made. Neither set of logs has packs. */
  constructor(logs: CallLogs, inherited: CallLogs, made: ReadonlySet<string>, code: string) {
    this.logs = logs;
    this.made = made;
    for (const [stored, { label, isQuery, results, count }] of Object.entries(logs).reverse()) {
      const name = stored.replace(FAILED_CALL, '');
      const [first, input] = name.split('.');
      const hadKey = input === '';
      const mayBeChanged = count > 0 && !isQuery && inherited[name] && !errorIn(results?.[0]);
      if (hadKey && !label && mayBeChanged) this.add(UNLABELLED, name);
      if (isQuery || (hadKey && !label)) continue;
      const group = hadKey ? callName({ to: label!.to, event: { type: label!.method } }) : first!;
      if (!hadKey || label!.code === code) this.groups[hadKey ? 'keyed' : 'unkeyed'].add(group);
      for (const digest of new Set([input, label?.input])) {
        if (digest) this.add(`${!hadKey} ${group} ${digest}`, name);
        // A failed call is made again under its name, so that its receiver continues the same run.
        if (digest && count === 0 && !hadKey) this.add(`false ${group} ${digest}`, name);
      }
      if (mayBeChanged) this.add(`${!hadKey} ${group}`, name);
    }
  }

  has(name: string): boolean {
    return name in this.logs || FAILED_CALL + name in this.logs;
  }

  /** The name of the earlier call that this one repeats. `inputs` are its digests with and without the time. */
  repeatedBy(message: EventMessage, hasKey: boolean, inputs: readonly string[]): string | undefined {
    const group = callName(message);
    if (this.usesBoth(group)) return undefined;
    return inputs.map((input) => this.unrepeated(`${hasKey} ${group} ${input}`)).find(Boolean);
  }

  /** True while this run has not repeated an earlier call that may be this one. */
  mayRepeat(message: EventMessage, hasKey: boolean): boolean {
    const group = callName(message);
    const match = `${hasKey} ${group}`;
    if (this.usesBoth(group) || !this.names.has(match)) return false;
    return Boolean(this.unrepeated(match) ?? (!hasKey && this.unrepeated(UNLABELLED)));
  }

  /** True if the unchanged handler makes such calls with and without a key, so that they are different calls. */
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
