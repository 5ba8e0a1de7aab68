// Defines the DaemonSet kind from its plan, effects and status.
//
// The event `pods.unmade` lists the pods that could not be created.

import { type DaemonSet as Daemons, daemonSetKind } from '../../../schemas/workload/daemon-set.ts';
import type { PerformEffect, State } from '../../machines/index.ts';
import { defineKind } from '../../resources/index.ts';
import { createWorkloadPods, deleteWorkloadPods } from '../pods.ts';
import { configurationWatches, restartOnChange, restartPods } from '../restart-on-change.ts';
import { ControllerMessage } from '../revisioned-set/events.ts';
import { controllerMachine } from '../revisioned-set/machine.ts';
import { adoption, OWNS } from '../revisioned-set/observe.ts';
import { nodeChanges, observePods } from './observe.ts';
import { strategy } from './plan.ts';
import { buildDaemonPod } from './pod.ts';
import { daemonStatus } from './status.ts';

/** `pods` maps each pod's name to its node. */
const createDaemonPods: PerformEffect<Daemons> = async (
  { pods }: { pods: Readonly<Record<string, string>> },
  scope,
) => {
  const bodyOf = (name: string) => buildDaemonPod(scope.object, name, pods[name]!);
  const failure = await createWorkloadPods(Object.keys(pods), bodyOf, scope);
  return failure && { type: 'pods.unmade', ...failure };
};

export const DaemonSet = defineKind({
  schema: daemonSetKind,
  machine: controllerMachine(strategy),
  events: ControllerMessage,
  owns: OWNS,
  watches: [...configurationWatches, adoption.orphans, nodeChanges],
  observe: observePods,
  firstVersion: 3,
  effects: { createPods: createDaemonPods, deletePods: deleteWorkloadPods, restartPods },
  status: (state: State) => daemonStatus(state),
  admission: restartOnChange,
});
