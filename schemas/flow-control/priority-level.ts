// The PriorityLevelConfiguration kind: a share of the API's concurrency, and its queues.

import { age, name } from '../columns/column.ts';
import { checkConditionTypes } from '../condition-list.ts';
import type { Findings } from '../findings.ts';
import { sameJson } from '../json.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { objectOf } from '../object.ts';
import { DEFAULT_PRIORITY_LEVELS } from './defaults.ts';
import {
  FLOW_CONTROL_API_VERSION,
  type PriorityLevel,
  priorityLevelSpec,
  priorityLevelStatus,
  type Queuing,
} from './spec.ts';

const MAX_QUEUES = 10_000_000;
const MAX_HASH_BITS = 60;

const queuingColumn = (header: string, field: keyof Queuing) => ({
  header,
  cell: ({ spec }: PriorityLevel) => String(spec!.limited?.limitResponse.queuing?.[field] ?? '<none>'),
});

export const priorityLevelKind: Kind<'prioritylevelconfigurations', PriorityLevel> = {
  kind: 'PriorityLevelConfiguration',
  apiVersion: FLOW_CONTROL_API_VERSION,
  plural: 'prioritylevelconfigurations',
  singular: 'prioritylevelconfiguration',
  shortNames: [],
  namespaced: false,
  categories: [],
  columns: [
    name,
    { header: 'Type', cell: ({ spec }: PriorityLevel) => spec!.type },
    {
      header: 'NominalConcurrencyShares',
      cell: ({ spec }: PriorityLevel) => String(spec!.limited?.nominalConcurrencyShares ?? '<none>'),
    },
    queuingColumn('Queues', 'queues'),
    queuingColumn('HandSize', 'handSize'),
    queuingColumn('QueueLengthLimit', 'queueLengthLimit'),
    age,
  ],
  codec: meta(
    objectOf('PriorityLevelConfiguration', FLOW_CONTROL_API_VERSION, priorityLevelSpec, priorityLevelStatus),
    'A share of the concurrent API requests, with its queues.',
  ),
  defaults(object: PriorityLevel) {
    const spec = object.spec!;
    if (spec.exempt) spec.exempt = { nominalConcurrencyShares: 0, lendablePercent: 0, ...spec.exempt };
    if (spec.limited) spec.limited = { nominalConcurrencyShares: 30, lendablePercent: 0, ...spec.limited };
    const queuing = spec.limited?.limitResponse.queuing;
    if (queuing) {
      queuing.queues ||= 64;
      queuing.handSize ||= 8;
      queuing.queueLengthLimit ||= 50;
    }
    return object;
  },
  rules: checkPriorityLevel,
};

function checkPriorityLevel({ metadata: { name }, spec, status }: PriorityLevel, findings: Findings): void {
  const { type, limited, exempt } = spec!;
  if ((name === 'exempt') !== (type === 'Exempt'))
    findings.invalid('spec.type', type, "must be 'Exempt' if and only if `name` is 'exempt'");
  if (type === 'Exempt' && limited)
    findings.forbidden('spec.limited', 'must be nil if the type is not Limited');
  if (type === 'Limited' && exempt) findings.forbidden('spec.exempt', 'must be nil if the type is Limited');
  if (type === 'Limited' && !limited)
    findings.required('spec.limited', 'must not be empty when type is Limited');
  for (const field of ['limited', 'exempt'] as const) {
    const { nominalConcurrencyShares: shares = 0, lendablePercent: percent = 0 } = spec![field] ?? {};
    if (shares < 0)
      findings.invalid(`spec.${field}.nominalConcurrencyShares`, shares, 'must be a non-negative integer');
    if (percent < 0 || percent > 100)
      findings.invalid(`spec.${field}.lendablePercent`, percent, 'must be between 0 and 100, inclusive');
  }
  const borrowing = limited?.borrowingLimitPercent ?? 0;
  if (borrowing < 0)
    findings.invalid(
      'spec.limited.borrowingLimitPercent',
      borrowing,
      'if specified, must be a non-negative integer',
    );
  if (limited) checkLimitResponse(limited.limitResponse, findings);
  const fixed = DEFAULT_PRIORITY_LEVELS.find((one) => one.metadata.name === 'catch-all')!;
  if (name === fixed.metadata.name && !sameJson(fixed.spec, spec))
    findings.invalid('spec', spec, `spec of '${name}' must equal the fixed value`);
  checkConditionTypes(status?.conditions, findings);
}

function checkLimitResponse(
  { type, queuing }: { type: string; queuing?: Queuing },
  findings: Findings,
): void {
  const path = 'spec.limited.limitResponse.queuing';
  if (type === 'Reject' && queuing)
    findings.forbidden(path, 'must be nil if limited.limitResponse.type is not Limited');
  if (type !== 'Queue') return;
  if (!queuing) {
    findings.required(path, 'must not be empty if limited.limitResponse.type is Limited');
    return;
  }
  const invalid = (field: keyof Queuing, detail: string) =>
    findings.invalid(`${path}.${field}`, queuing[field], detail);
  for (const field of ['queueLengthLimit', 'queues', 'handSize'] as const)
    if (queuing[field] <= 0) invalid(field, 'must be positive');
  const { queues, handSize } = queuing;
  if (queues > MAX_QUEUES) invalid('queues', `must not be greater than ${MAX_QUEUES}`);
  if (handSize > queues) invalid('handSize', `should not be greater than queues (${queues})`);
  else if (Math.ceil(Math.log2(queues) * handSize) > MAX_HASH_BITS) {
    const bits = `required entropy bits of deckSize ${queues} and handSize ${handSize}`;
    invalid('handSize', `${bits} should not be greater than ${MAX_HASH_BITS}`);
  }
}
