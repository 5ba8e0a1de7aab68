// The ResourceQuota kind.
import { resourceQuotaKind } from '../../../schemas/resource-quota.ts';
import { defineKind } from '../../resources/index.ts';
import { QUOTA_ADMISSION } from './admission.ts';
import { QuotaEvent } from './events.ts';
import { answerTo, totalQuotaUsage } from './ledger.ts';
import { quotaMachine } from './machine.ts';
import { LIMITED_OBJECTS, observeUsage } from './observe.ts';

/** The writes of this period share one count. Their reservations keep the usage exact meanwhile. */
const COUNT_PAUSE_MS = 40;

export const ResourceQuota = defineKind({
  schema: resourceQuotaKind,
  machine: quotaMachine,
  events: QuotaEvent,
  watches: [LIMITED_OBJECTS],
  observe: observeUsage,
  reconcilePauseMs: COUNT_PAUSE_MS,
  admission: QUOTA_ADMISSION,
  status: ({ context: { object, count, reservations } }) =>
    count && object.spec?.hard ? { hard: object.spec.hard, used: totalQuotaUsage(count, reservations) } : {},
  reply: (event, _before, after) => (event.type === 'quota.reserve' ? answerTo(event, after) : undefined),
});
