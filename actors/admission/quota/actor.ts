// The ResourceQuota kind.
import { resourceQuotaKind } from '../../../schemas/resource-quota.ts';
import { stateOf } from '../../machines/index.ts';
import { defineKind } from '../../resources/index.ts';
import { QUOTA_ADMISSION } from './admission.ts';
import { QuotaEvent, QuotaReserve } from './events.ts';
import { decideReservation, totalQuotaUsage } from './ledger.ts';
import { quotaMachine } from './machine.ts';
import { LIMITED_OBJECTS, observeUsage } from './observe.ts';

export const ResourceQuota = defineKind({
  schema: resourceQuotaKind,
  machine: quotaMachine,
  events: QuotaEvent,
  watches: [LIMITED_OBJECTS],
  observe: observeUsage,
  admission: QUOTA_ADMISSION,
  status: ({ context: { object, count, reservations } }) =>
    count && object.spec?.hard ? { hard: object.spec.hard, used: totalQuotaUsage(count, reservations) } : {},
  reply: (event, record) =>
    QuotaReserve.is(event) ? decideReservation(event, stateOf(record).context) : undefined,
});
