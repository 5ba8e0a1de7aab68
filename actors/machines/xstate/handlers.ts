// Summarises which events a release of a kind handles, so that a replica of another release can compare. Pure.

import type { AnyStateNode } from 'xstate';
import { sha256 } from '../../../messaging/system/digest.ts';
import { QUERY_HASH } from '../../../schemas/custom/releases.ts';
import { type Charts, describes, nodesOf } from './charts.ts';

/** These stand for the writes of the object, and for the functions that turn stream messages into events. */
export const WRITES = 'troupe.writes';
export const STREAMS = 'troupe.streams';
/** The value in `others` of {@link handlersOf} for an event that has a reply. */
export const REPLY = 'reply';

export type Handlers = Readonly<Record<string, string>>;

/** By event descriptor, a hash of the states and guards of its transitions. `others` adds any values, by descriptor. */
export function handlersOf(charts: Charts, others: Readonly<Record<string, unknown>>): Handlers {
  const found = new Map<string, unknown[]>(Object.entries(others).map(([type, value]) => [type, [value]]));
  const add = (node: AnyStateNode, type: string) => {
    const { guards } = node.machine.implementations;
    const conditions = node.transitions.get(type)!.map(({ guard }) => guards[guard as string] ?? guard);
    found.set(type, [...(found.get(type) ?? []), node.path, conditions]);
  };
  for (const node of charts.all.flatMap(({ machine }) => nodesOf(machine.root)))
    for (const type of node.transitions.keys()) if (!type.startsWith('xstate.')) add(node, type);
  return Object.fromEntries([...found].map(([type, uses]) => [type, hashOf(uses)]));
}

function hashOf(uses: readonly unknown[]): string {
  const text = (_: string, value: unknown) =>
    typeof value === 'function' || typeof value === 'bigint' ? String(value) : value;
  return sha256(JSON.stringify(uses, text)).slice(0, 8);
}

/** The descriptors that have a transition, unlike those of queries. */
export function transitionTypes(handlers: Handlers): string[] {
  return Object.keys(handlers).filter(
    (type) => type !== WRITES && type !== STREAMS && handlers[type] !== QUERY_HASH,
  );
}

/** The hashes of all descriptors that match the type. Empty if the release does not know the event. */
export function handlerOf(handlers: Handlers, type: string): string {
  const isKernel = type === WRITES || type === STREAMS;
  return Object.entries(handlers)
    .flatMap(([known, hash]) => ((isKernel ? known === type : describes(known, type)) ? hash : []))
    .sort()
    .join();
}
