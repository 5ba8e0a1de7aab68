// The kinds NatsStream, NatsConsumer and NatsBucket. Each actor reads JetStream periodically, and immediately when its
// spec changes.
import { DATA_LOST } from '../../../schemas/jetstream/conditions.ts';
import { natsBucketKind, natsConsumerKind, natsStreamKind } from '../../../schemas/jetstream/kinds.ts';
import { REWIND_TO } from '../../../schemas/jetstream/positions.ts';
import { timestamp } from '../../../schemas/time.ts';
import { defineKind } from '../../resources/index.ts';
import { jetStreamAdmission } from './admission.ts';
import { JetStreamEvent, jetStreamMachine, READY } from './machine.ts';
import { remove, sync } from './sync.ts';

const PERIOD_MS = 10_000;
/** The period just after a failure, such as that of a consumer whose stream is in the same manifest. */
const RETRY_MS = 1_000;

export const JETSTREAM_DEFINITIONS = [natsStreamKind, natsConsumerKind, natsBucketKind].map((schema) =>
  defineKind({
    schema,
    machine: jetStreamMachine,
    events: JetStreamEvent,
    observe({ context: { object, report, reportedAt, transitionAt }, nowMs, requeueIn }) {
      const hasJustFailed = report?.reason !== READY && nowMs - transitionAt < PERIOD_MS;
      const mustRewind = report?.reason === READY && object.metadata.annotations?.[REWIND_TO] !== undefined;
      const periodMs = hasJustFailed || (mustRewind && object.kind === 'NatsConsumer') ? RETRY_MS : PERIOD_MS;
      // The last report is in the future if the clock was set back.
      const leftMs = periodMs - Math.abs(nowMs - reportedAt);
      const isDue = leftMs <= 0 || report?.generation !== object.metadata.generation;
      requeueIn(isDue ? periodMs : leftMs);
      return isDue ? { type: 'sync.due' } : undefined;
    },
    admission: jetStreamAdmission,
    effects: { sync, remove },
    status({ context: { report, transitionAt } }) {
      if (!report) return {};
      const { generation, account, reason, message, state, loss, halts = [] } = report;
      const [status, lastTransitionTime] = [reason === READY ? 'True' : 'False', timestamp(transitionAt)];
      const conditions = [{ type: READY, status, reason, message, lastTransitionTime }];
      for (const { type, message, at } of [...(loss ? [{ type: DATA_LOST, ...loss }] : []), ...halts])
        conditions.push({ type, status: 'True', reason: type, message, lastTransitionTime: timestamp(at) });
      return { observedGeneration: generation, conditions, ...(account && { account }), ...state };
    },
  }),
);
