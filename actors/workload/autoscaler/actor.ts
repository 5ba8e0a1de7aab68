// The HorizontalPodAutoscaler kind. It reads its metrics periodically, and immediately when its spec changes or a
// request waits for a pod.
import { keyOf } from '../../../messaging/identity.ts';
import { autoscalerKind } from '../../../schemas/autoscaler/kind.ts';
import { defineKind } from '../../resources/index.ts';
import { measure, rescale, SERVED_KINDS } from './effects.ts';
import { AutoscalerEvent } from './events.ts';
import { autoscalerMachine } from './machine.ts';
import { SCALE_FROM_ZERO } from './service-requests.ts';

const PERIOD_MS = 15_000;
/** Shorter period at zero replicas, since it bounds how long the first queued message waits for a pod. */
const IDLE_PERIOD_MS = 2_000;

export const HorizontalPodAutoscaler = defineKind({
  schema: autoscalerKind,
  machine: autoscalerMachine,
  events: AutoscalerEvent,
  watches: [SERVED_KINDS, SCALE_FROM_ZERO],
  observe({ context: { object, status, readAt }, self, view, nowMs, requeueIn }) {
    const periodMs =
      object.spec!.minReplicas === 0 && status.desiredReplicas === 0 ? IDLE_PERIOD_MS : PERIOD_MS;
    // The last reading is in the future if the clock was set back.
    const leftMs = periodMs - Math.abs(nowMs - readAt);
    const isWoken = SCALE_FROM_ZERO.of(view).isWoken(keyOf(self));
    const isDue = leftMs <= 0 || isWoken || status.observedGeneration !== object.metadata.generation;
    requeueIn(isDue ? periodMs : leftMs);
    return isDue ? { type: 'metrics.due' } : undefined;
  },
  effects: { measure, rescale },
  status: ({ context }) => context.status,
});
