// Converts a simulation's trace, which records messages between connections, into messages between actors.

import { storedPlural } from '../../dashboard/model/summary.ts';
import { keyOf } from '../../messaging/identity.ts';
import type { LoggedMessage } from '../../messaging/inspection.ts';
import { parseApi, parseFact, parseMailboxSubject, parseNodeVerb } from '../../messaging/subjects.ts';
import { groupBy } from '../../schemas/group-by.ts';
import type { KindTable } from '../../schemas/kinds.ts';
import type { TraceEvent } from '../engine/result.ts';

type MessageTraceEvent = Extract<TraceEvent, { type: 'message' }>;

const WRITES = new Set(['create', 'apply', 'replace', 'patch', 'delete', 'scale', 'evict', 'send', 'ask']);

/** By actor: the messages that it received, and those that it sent to nodes and subscribers. */
export function messagesByActor(
  events: readonly TraceEvent[],
  kinds: KindTable,
): Map<string, LoggedMessage[]> {
  const byStep = new Map<number, LoggedMessage>();
  const facts = new Set<string>();
  /** By actor: the step of the last request to the API. */
  const requests = new Map<string, number>();
  for (const event of events) {
    if (event.type === 'message') {
      const message = messageOf(event, kinds);
      // The trace records a fact once per subscriber, so duplicates are skipped.
      const fact = `${event.atMs} ${event.subject}`;
      if (!message || (message.type === 'fact' && facts.has(fact))) continue;
      if (message.type === 'fact') facts.add(fact);
      // A host forwards a request to the actor's mailbox if another host owns the actor. The forwarded message replaces
      // the request.
      const forwarded =
        message.from === 'api' && event.sender === 'api' ? requests.get(message.to) : undefined;
      if (forwarded !== undefined && byStep.get(forwarded)?.revision === undefined) byStep.delete(forwarded);
      else if (message.from === 'api') requests.set(message.to, event.step);
      byStep.set(event.step, message);
    } else if (event.type === 'change') {
      const { key, atMs, revision, state, cause = -1 } = event;
      const sent = byStep.get(cause);
      if (sent?.to === key && sent.revision === undefined) byStep.set(cause, { ...sent, revision, state });
      else
        byStep.set(event.step, {
          atMs,
          type: 'message',
          from: key,
          to: key,
          name: 'commit',
          revision,
          state,
        });
    }
  }
  return groupBy(byStep.values(), ({ type, from, to }) => (type === 'message' ? to : from));
}

function messageOf(
  { subject, sender = 'host', event, fate, atMs, step }: MessageTraceEvent,
  kinds: KindTable,
): LoggedMessage | undefined {
  const [, , first, node, afterNode] = subject.split('.');
  // The fraction orders messages that have the same timestamp.
  const shared = { atMs: atMs + step / 1e10, error: fate === 'delivered' ? undefined : fate };
  switch (first === 'from' && afterNode === 'mail' ? afterNode : first) {
    case 'mail': {
      const address = parseMailboxSubject(subject);
      const from = address.node === undefined ? sender : `node/${address.node}`;
      return { ...shared, type: 'message', from, to: keyOf(address), name: event ?? '' };
    }
    case 'api': {
      const { verb, ...id } = parseApi(subject);
      if (!WRITES.has(verb)) return undefined;
      const plural = kinds.all.map(storedPlural).find((stored) => isSameKind(stored, id.plural)) ?? id.plural;
      return { ...shared, type: 'message', from: 'api', to: keyOf({ ...id, plural }), name: verb };
    }
    case 'node':
      return { ...shared, type: 'request', from: sender, to: `node/${node}`, name: parseNodeVerb(subject) };
    case 'fact': {
      const { fact, ...id } = parseFact(subject);
      return { ...shared, type: 'fact', from: keyOf(id), to: '', name: fact };
    }
    default:
      return undefined;
  }
}

/** A client may address one version, as in `orders_v1_example_dev`. */
function isSameKind(stored: string, addressed: string): boolean {
  return stored === addressed || stored === addressed.replace(/_[^_]+/, '');
}
