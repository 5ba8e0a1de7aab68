// The messages of NetworkPolicies and quotas, for the generated reference.

import type { MessageRow } from '../../../schemas/protocols/message-row.ts';
import { NodePolicies } from '../../../schemas/protocols/network-policy.ts';
import { QuotaRelease, QuotaReserve, ReserveAnswer } from '../../admission/quota/events.ts';

const toQuota = 'troupe.<cluster>.mail.<shard>.resourcequotas.<namespace>.<name>';

export const POLICY_NODE_MESSAGES: readonly MessageRow[] = [
  {
    subject: 'troupe.<cluster>.node.<node>.policies.changed',
    from: 'host',
    about: "The node's NetworkPolicy rules may have changed.",
  },
  {
    subject: 'troupe.<cluster>.from.<node>.policies',
    from: 'agent',
    about: "Request the node's NetworkPolicy rules from any host.",
    answer: NodePolicies,
  },
];

export const POLICY_MAIL_MESSAGES: readonly MessageRow[] = [
  {
    subject: toQuota,
    from: 'admission',
    about: 'Reserve usage for one or more writes.',
    body: QuotaReserve,
    answer: ReserveAnswer,
  },
  { subject: toQuota, from: 'admission', about: 'The write has finished.', body: QuotaRelease },
];
