// Describes a PodDisruptionBudget in kubectl's layout.
import type { DisruptionBudget } from '../../schemas/disruption-budget.ts';
import type { Event } from '../../schemas/event.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { formatSelector, selectorOf } from '../../schemas/selector.ts';
import { describeEvents } from './events.ts';
import type { DescribeWriter } from './writer.ts';

export function describeBudget(
  page: DescribeWriter,
  object: DisruptionBudget,
  events: readonly Event[] | undefined,
): void {
  const { metadata, spec = {}, status = {} } = object;
  page.field(0, 'Name', metadata.name);
  page.field(0, 'Namespace', metadata.namespace);
  if (spec.minAvailable !== undefined) page.field(0, 'Min available', spec.minAvailable);
  else if (spec.maxUnavailable !== undefined) page.field(0, 'Max unavailable', spec.maxUnavailable);
  page.field(0, 'Selector', spec.selector ? formatSelector(orThrow(selectorOf(spec.selector))) : '<unset>');
  page.line(0, 'Status:');
  page.field(1, 'Allowed disruptions', status.disruptionsAllowed ?? 0);
  page.field(1, 'Current', status.currentHealthy ?? 0);
  page.field(1, 'Desired', status.desiredHealthy ?? 0);
  page.field(1, 'Total', status.expectedPods ?? 0);
  describeEvents(page, events);
}
