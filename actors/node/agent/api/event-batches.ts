// Writes an agent's Kubernetes Events through the NATS API, because a node may not write to the store directly. The
// Events of one namespace that occur close together share a request. The recorder limits how many can wait.
import { idOfKey } from '../../../../messaging/identity.ts';
import type { Clock } from '../../../../messaging/ports.ts';
import { type EventSink, type EventWrite, MAX_EVENT_BATCH } from '../../../resources/index.ts';
import type { AgentClient } from './agent-client.ts';

/** How long an Event waits for others. */
const BATCH_MS = 100;

interface Batch {
  readonly writes: EventWrite[];
  readonly sent: Promise<unknown>;
}

export function batchedEventSink(client: Pick<AgentClient, 'callApi'>, clock: Clock): EventSink {
  const open = new Map<string, Batch>();
  const start = (namespace: string): Batch => {
    const writes: EventWrite[] = [];
    const sent = clock.sleep(BATCH_MS).then(() => {
      if (open.get(namespace)?.writes === writes) open.delete(namespace);
      return send(client, writes);
    });
    return { writes, sent };
  };
  return (write) => {
    const { namespace } = idOfKey(write.key);
    const batch = open.get(namespace) ?? start(namespace);
    if (batch.writes.push(write) < MAX_EVENT_BATCH) open.set(namespace, batch);
    else open.delete(namespace);
    return batch.sent;
  };
}

function send(client: Pick<AgentClient, 'callApi'>, writes: readonly EventWrite[]): Promise<unknown> {
  const items = writes.map(({ event }) => event);
  return client.callApi('apply', idOfKey(writes[0]!.key), { kind: 'EventList', items });
}
