// The messages of workloads, for the generated reference.
import type { MessageRow } from '../../schemas/protocols/message-row.ts';
import { SetScaleRequest } from './replicaset/events.ts';

const toSet = 'troupe.<cluster>.mail.<shard>.replicasets.<namespace>.<name>';

export const WORKLOAD_MAIL_MESSAGES: readonly MessageRow[] = [
  { subject: toSet, from: 'Deployment', about: 'Scale to this number of pods.', body: SetScaleRequest },
];
