// The Events at the end of a description, oldest first.

import { byLastSeen, seenText } from '../../schemas/columns/events.ts';
import type { Event } from '../../schemas/event.ts';
import type { DescribeWriter } from './writer.ts';

export function describeEvents(page: DescribeWriter, events: readonly Event[] | undefined): void {
  if (events === undefined) return;
  if (events.length === 0) {
    page.field(0, 'Events', '<none>');
    return;
  }
  const { nowMs } = page.timeSettings;
  page.block('Events:\n  Type\tReason\tAge\tFrom\tMessage');
  page.line(1, '----\t------\t----\t----\t-------');
  const sorted = [...events].sort(byLastSeen);
  for (const event of sorted) {
    const age = seenText(event, nowMs);
    const from = event.source?.component || event.reportingComponent || '';
    const message = (event.message ?? '').trim();
    page.line(1, `${event.type ?? ''}\t${event.reason ?? ''}\t${age}\t${from}\t${message}`);
  }
}
