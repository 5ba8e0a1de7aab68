// Counts the steps in which an actor is in a state that callers wait for. A count is stored by the commit of its step,
// so a caller that compares it with its ticket misses no visit, however short, on any replica. Pure.

import type { WaitTicket } from '../../../messaging/state-wait.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { isInState } from '../../../schemas/field-selector.ts';
import type { ActorMessage, ActorRecord, Visits } from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import { nodesOf } from '../xstate/charts.ts';
import type { Step } from '../xstate/step.ts';

type Options = ActorMessage['options'];

const MAX_STATES_SHOWN = 50;

function awaitedStates(options: Options): string[] {
  const until = options?.until ?? [];
  return Array.isArray(until) ? until.map(String) : [String(until)];
}

const pathsByMachine = new WeakMap<object, readonly string[]>();

function pathsOf(machine: DurableDefinition['machine']): readonly string[] {
  if (!pathsByMachine.has(machine)) {
    const states = nodesOf(machine.root).filter(({ parent, type }) => parent && type !== 'history');
    pathsByMachine.set(
      machine,
      states.map(({ path }) => path.join('.')),
    );
  }
  return pathsByMachine.get(machine)!;
}

/** Errors: `BAD_REQUEST`. */
export function checkUntil({ kind, machine }: DurableDefinition, options: Options, isQuery: boolean): void {
  if (isQuery) throw new TroupeError('BAD_REQUEST', 'until: a query changes no state to wait for');
  const paths = pathsOf(machine);
  const unknown = awaitedStates(options).find((path) => !paths.includes(path));
  if (unknown === undefined) return;
  const known = paths.slice(0, MAX_STATES_SHOWN).join(', ') || 'none';
  const text = `until: ${kind.kind} has no state ${JSON.stringify(unknown)}; its states are: ${known}`;
  throw new TroupeError('BAD_REQUEST', text);
}

/** The counts after a step. The states in the option `until` are counted from this step on. */
export function visitsAfter(step: Step, before: ActorRecord | undefined, options: Options) {
  const counted = before?.actor.visits ?? {};
  const entries = Object.entries<Visits>(counted);
  for (const path of awaitedStates(options))
    if (!Object.hasOwn(counted, path)) entries.push([path, { count: 0 }]);
  for (const entry of entries) {
    const [path, { count }] = entry;
    let isVisit = isInState(step.value, path);
    for (const value of step.microsteps ?? []) isVisit ||= value !== step.value && isInState(value, path);
    entry[1] = isVisit ? { count: count + 1, isLatest: true } : { count };
  }
  return Object.fromEntries(entries);
}

/** The ticket of the `ask` whose step led to this record. That step counts if it was a visit. */
export function ticketOf(record: ActorRecord, options: Options): WaitTicket {
  const visits = awaitedStates(options).map((path) => {
    const { count = 0, isLatest } = visitsOf(record, path) ?? {};
    return [path, isLatest ? count : count + 1];
  });
  return { uid: record.object.metadata.uid ?? '', visits: Object.fromEntries(visits) };
}

/** `now` if the record's last step has ended the wait, and `earlier` if a step before it has. */
export function reachedIn(record: ActorRecord, { uid, visits }: WaitTicket): 'now' | 'earlier' | undefined {
  if (record.object.metadata.uid !== uid) return undefined;
  const reached = Object.entries(visits).flatMap(([path, visit]) => {
    const counted = visitsOf(record, path);
    // A replica of an earlier Troupe drops the counts.
    if (!counted) return isInState(record.actor.value, path) ? [true] : [];
    return counted.count >= visit ? [counted.isLatest === true] : [];
  });
  if (reached.length === 0) return undefined;
  return reached.every(Boolean) ? 'now' : 'earlier';
}

function visitsOf({ actor: { visits = {} } }: ActorRecord, path: string): Visits | undefined {
  return Object.hasOwn(visits, path) ? visits[path] : undefined;
}
