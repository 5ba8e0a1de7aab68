// Defines the StatefulSet kind from its plan, effects and status.

import { statefulSetKind } from '../../../schemas/workload/stateful-set.ts';
import type { State } from '../../machines/index.ts';
import { defineKind } from '../../resources/index.ts';
import { limitReplicas } from '../limits.ts';
import { configurationWatches, restartOnChange, restartPods } from '../restart-on-change.ts';
import { ControllerMessage } from '../revisioned-set/events.ts';
import { controllerMachine } from '../revisioned-set/machine.ts';
import { adoption, OWNS } from '../revisioned-set/observe.ts';
import { statefulEffects } from './effects.ts';
import { observePods } from './observe.ts';
import { strategy } from './plan.ts';
import { statefulStatus } from './status.ts';

export const StatefulSet = defineKind({
  schema: statefulSetKind,
  machine: controllerMachine(strategy),
  events: ControllerMessage,
  owns: OWNS,
  watches: [...configurationWatches, adoption.orphans],
  observe: observePods,
  firstVersion: 3,
  effects: { ...statefulEffects, restartPods },
  status: (state: State) => statefulStatus(state),
  admission: [limitReplicas(), restartOnChange],
});
