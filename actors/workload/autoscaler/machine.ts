// State machine of a HorizontalPodAutoscaler. A reading that changes nothing causes no write, and a rescale that is
// lost in a crash is computed again at the next reading.
import { enqueueActions, setup } from 'xstate';
import type { AutoscalerStatus } from '../../../schemas/autoscaler/spec.ts';
import { sameJson } from '../../../schemas/json.ts';
import { timestamp } from '../../../schemas/time.ts';
import { effect } from '../../machines/index.ts';
import { builtInTypes, kernelEffects } from '../../resources/index.ts';
import { withChange } from './behavior.ts';
import type { AutoscalerEvent, Failure, Rescale } from './events.ts';
import { type AutoscalerContext, planAutoscale, withConditions } from './plan.ts';

function unableToScale(
  { object, status }: AutoscalerContext,
  { failure, at }: { failure: Failure; at: number },
): AutoscalerStatus {
  const observed = { ...status, observedGeneration: object.metadata.generation };
  return withConditions(observed, at, ['AbleToScale', false, failure.reason, failure.message]);
}

export const autoscalerMachine = setup({
  types: builtInTypes<AutoscalerContext, AutoscalerEvent>(),
  actions: { note: kernelEffects.note, measure: effect(), rescale: effect<Rescale>() },
}).createMachine({
  id: 'horizontalpodautoscaler',
  context: ({ input }) => ({
    ...input,
    status: { desiredReplicas: 0 },
    recommendations: [],
    changes: [],
    readAt: 0,
  }),
  initial: 'autoscaling',
  states: {
    autoscaling: {
      tags: 'settled',
      on: {
        'metrics.due': { actions: 'measure' },
        'metrics.read': {
          guard: ({ context, event }) => {
            if (event.generation !== context.object.metadata.generation) return false;
            const { status, recommendations, rescale } = planAutoscale(context, event);
            return (
              !!rescale || !sameJson([status, recommendations], [context.status, context.recommendations])
            );
          },
          actions: enqueueActions(({ context, event, enqueue }) => {
            const { status, recommendations, rescale, failure } = planAutoscale(context, event);
            enqueue.assign({ status, recommendations, readAt: event.at });
            if (rescale) enqueue({ type: 'rescale', params: rescale });
            if (failure) enqueue({ type: 'note', params: { type: 'Warning', ...failure } });
          }),
        },
        'target.scaled': {
          actions: enqueueActions(({ context, event: { from, to, reason, at }, enqueue }) => {
            const updated = `the HPA controller was able to update the target scale to ${to}`;
            const status = { ...context.status, lastScaleTime: timestamp(at) };
            enqueue.assign({
              status: withConditions(status, at, ['AbleToScale', true, 'SucceededRescale', updated]),
              changes: withChange(context.changes, { at, by: to - from }, context.object.spec!.behavior),
              readAt: at,
            });
            const message = `New size: ${to}; reason: ${reason}`;
            enqueue({ type: 'note', params: { type: 'Normal', reason: 'SuccessfulRescale', message } });
          }),
        },
        'target.failed': {
          guard: ({ context, event }) => !sameJson(unableToScale(context, event), context.status),
          actions: enqueueActions(({ context, event, enqueue }) => {
            enqueue.assign({ status: unableToScale(context, event), readAt: event.at });
            enqueue({ type: 'note', params: { type: 'Warning', ...event.failure } });
          }),
        },
        'object.deleted': 'gone',
      },
    },
    gone: { type: 'final' },
  },
});
