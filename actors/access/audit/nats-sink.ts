// Publishes audit events on `troupe.<cluster>.audit`, one per message. Only hosts and administrators may use that
// subject, and no host replies to or relays to a subject of the cluster.
import type { Bus, Random } from '../../../messaging/ports.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import type { AuditSink } from './sink-queue.ts';

export function natsSink(bus: Bus, random: Random, cluster: string): AuditSink {
  const subject = subjectsOf(cluster).audit;
  const publisher = random.uuid();
  let confirmed = 0;
  return {
    name: 'nats',
    async write(lines, onStored) {
      // A stream discards the duplicates that a retry causes. The audit ID would not do: a client can choose it.
      for (const [index, line] of lines.entries())
        bus.publish(subject, line, { 'Nats-Msg-Id': `${publisher}-${confirmed + index}` });
      await bus.flush();
      confirmed += lines.length;
      onStored(lines.length);
    },
  };
}
