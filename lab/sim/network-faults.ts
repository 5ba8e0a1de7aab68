// The faults of the bus and the store, as rules of the simulated network.
import type { MessageFate, NetworkFaults } from '../../messaging/memory/index.ts';
import { covers } from '../../messaging/memory/subject-tree.ts';
import type { Clock } from '../../messaging/ports.ts';
import type { Injection } from '../engine/world.ts';
import type { FaultStep } from '../scenarios/scenario.ts';
import { shortSubject } from './trace.ts';

/** Longer than a request's timeout, so that a duplicate can arrive after the retry. */
const MAX_DUPLICATE_DELAY_MS = 8_000;

type ShareFault = Extract<FaultStep, { readonly percent: number }>;

/** The rule of a fault that hits a percentage of the traffic. */
export function shareRule(
  fault: ShareFault,
  { random, hit }: Pick<Injection, 'random' | 'hit'>,
): NetworkFaults {
  const isDrawn = (): boolean => random.next() * 100 < fault.percent;
  const mostlyShort = (maxMs: number): number => maxMs * random.next() ** 3;
  const pattern = 'subject' in fault ? fault.subject : undefined;
  const onMessages = (fate: () => MessageFate): NetworkFaults => ({
    onMessage: (_from, _to, full) => {
      if (!isDrawn()) return 'deliver';
      const subject = shortSubject(full);
      // A node sends `mail.…` as `from.<node>.mail.…`.
      const unprefixed = subject.replace(/^from\.[^.]+\./, '');
      if (pattern && !covers(pattern, subject) && !covers(pattern, unprefixed)) return 'deliver';
      hit(subject.startsWith('_INBOX.') ? 'replies' : `${unprefixed.split('.', 1)[0]} messages`);
      return fate();
    },
  });
  switch (fault.type) {
    case 'message-loss':
      return onMessages(() => 'drop');
    case 'message-duplication':
      return onMessages(() => ({ copies: 2, delayMs: mostlyShort(MAX_DUPLICATE_DELAY_MS) }));
    case 'message-delay':
      return onMessages(() => ({ delayMs: fault.delayMs }));
    case 'message-reordering':
      return onMessages(() => ({ delayMs: mostlyShort(fault.delayMs) }));
    case 'write-ack-loss':
      return { onWrite: (client) => (isDrawn() ? counted(hit, `writes of ${client}`, 'loseReply') : 'ok') };
    case 'watch-break': {
      // A resumed watch delivers one entry, or it would break again at the same instant forever.
      const resumed = new Set<string>();
      return {
        onWatch: (client, bucket) => {
          if (resumed.delete(`${client} ${bucket}`) || !isDrawn()) return 'ok';
          resumed.add(`${client} ${bucket}`);
          return counted(hit, `watches of ${client}`, 'break');
        },
      };
    }
  }
}

export function outageRule(hit: Injection['hit']): NetworkFaults {
  return {
    onWrite: () => counted(hit, 'writes', 'loseRequest'),
    onRead: () => counted(hit, 'reads', 'lose'),
  };
}

/** The store refuses the writes of one host. */
export function fullStoreRule(host: string, hit: Injection['hit']): NetworkFaults {
  return { onWrite: (client) => (client === host ? counted(hit, `writes of ${host}`, 'loseRequest') : 'ok') };
}

/** A two-way partition closes the connection. In a one-way partition it seems to stay up. */
export function partitionRule(
  name: string,
  direction: 'both' | 'in' | 'out',
  clock: Clock,
  durationMs: number,
): NetworkFaults {
  if (direction === 'both') return { connected: (client) => client !== name };
  const isOut = direction === 'out';
  const endMs = clock.monotonic() + durationMs;
  return {
    onMessage: (from, to) => ((isOut ? from : to) === name ? 'drop' : 'deliver'),
    onWrite: (client) => (client !== name ? 'ok' : isOut ? 'loseRequest' : 'loseReply'),
    onRead: (client) => (client === name ? 'lose' : 'ok'),
    onWatch: (client) => (client === name && !isOut ? { delayMs: endMs - clock.monotonic() } : 'ok'),
  };
}

function counted<const Fate>(hit: Injection['hit'], what: string, fate: Fate): Fate {
  hit(what);
  return fate;
}
