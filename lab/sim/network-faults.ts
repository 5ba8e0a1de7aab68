// Translates the scenario faults that hit a percentage of the traffic into rules of the memory network.
import { ackLossRule, chance, messageRule, watchBreakRule } from '../../messaging/memory/fault-rules.ts';
import type { NetworkFaults } from '../../messaging/memory/index.ts';
import { subjectMatches } from '../../messaging/memory/subject-tree.ts';
import type { Injection } from '../engine/world.ts';
import type { FaultStep } from '../scenarios/scenario.ts';
import { shortSubject } from './trace.ts';

/** Longer than a request's timeout, so that a duplicate can arrive after the retry. */
const MAX_DUPLICATE_DELAY_MS = 8_000;

type PercentageFault = Extract<FaultStep, { readonly percent: number }>;

/** The rule of a fault that hits a percentage of the traffic. */
export function percentageRule(
  fault: PercentageFault,
  { random, hit }: Pick<Injection, 'random' | 'hit'>,
): NetworkFaults {
  const isDrawn = chance(random, fault.percent);
  const mostlyShort = (maxMs: number): number => maxMs * random.next() ** 3;
  const pattern = 'subject' in fault ? fault.subject : undefined;
  const isAffected = (full: string): boolean => {
    if (!isDrawn()) return false;
    const subject = shortSubject(full);
    // A node sends `mail.…` as `from.<node>.mail.…`.
    const unprefixed = subject.replace(/^from\.[^.]+\./, '');
    if (pattern && !subjectMatches(pattern, subject) && !subjectMatches(pattern, unprefixed)) return false;
    hit(subject.startsWith('_INBOX.') ? 'replies' : `${unprefixed.split('.', 1)[0]} messages`);
    return true;
  };
  switch (fault.type) {
    case 'message-loss':
      return messageRule(isAffected, () => 'drop');
    case 'message-duplication':
      return messageRule(isAffected, () => ({ copies: 2, delayMs: mostlyShort(MAX_DUPLICATE_DELAY_MS) }));
    case 'message-delay':
      return messageRule(isAffected, () => ({ delayMs: fault.delayMs }));
    case 'message-reordering':
      return messageRule(isAffected, () => ({ delayMs: mostlyShort(fault.delayMs) }));
    case 'write-ack-loss':
      return ackLossRule(isDrawn, hit);
    case 'watch-break':
      return watchBreakRule(isDrawn, hit);
  }
}
