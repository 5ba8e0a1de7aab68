// Tells a changed program from an unchanged one by the source text of its functions. Pure.

import { sha256 } from '../../../messaging/system/digest.ts';
import type { Charts } from '../xstate/charts.ts';
import { isMachine } from '../xstate/internals.ts';
import { ASKING_LOGIC, isRetryMachine } from '../xstate/invoke-identity.ts';

/** The members of xstate's actions and guards that have its own code, which can change under an unchanged program. */
const BUILT_IN = new Set(['resolve', 'retryResolve', 'execute', 'check']);

/** What the user has written of each machine. */
export function machineSources(charts: Charts): unknown[] {
  return charts.all.flatMap(({ machine, sources }) => {
    const { actions, guards, delays } = machine.implementations;
    // The text of `askActor` is Troupe's, and changes with its releases.
    const logics = [...sources.values()].map(
      (logic) => !isMachine(logic) && !ASKING_LOGIC.has(logic) && logic.config,
    );
    return [logics, isRetryMachine(machine) ? [] : [machine.config, actions, guards, delays]];
  });
}

/** Covers the functions and the keys in `code`, whose other values may differ between processes, and all of `data`. */
export function sourceDigest(code: unknown, data: unknown): string {
  const texts = [JSON.stringify(data)];
  const seen = new Set<unknown>();
  const visit = (value: unknown): void => {
    if (Object(value) !== value || seen.has(value) || isMachine(value)) return;
    seen.add(value);
    const isFunction = typeof value === 'function';
    const members = Object.entries(value as object);
    if (isFunction && !members.some(([name]) => BUILT_IN.has(name))) return void texts.push(String(value));
    // An instance of a class, such as a client in `meta`, has state.
    const prototype: object | null = Object.getPrototypeOf(value);
    if (!isFunction && !Array.isArray(value) && prototype && Object.getPrototypeOf(prototype)) return;
    for (const [name, member] of members) {
      if (member === undefined || (isFunction && BUILT_IN.has(name))) continue;
      texts.push(name);
      // Invoked logic is listed by itself, and an initial context can have any keys.
      if (name !== 'src' && (name !== 'context' || typeof member === 'function')) visit(member);
    }
  };
  visit(code);
  return sha256(texts.join('\n')).slice(0, 12);
}
