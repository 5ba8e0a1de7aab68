// Defines the DaemonSet kind from its plan, effects and status.

import { type DaemonSet as Daemons, daemonSetKind } from '../../../schemas/workload/daemon-set.ts';
import type { State } from '../../kernel/activation/step.ts';
import { defineKind } from '../../kernel/registry/define-kind.ts';
import type { PerformEffect } from '../../kernel/registry/definition.ts';
import { end, makePods } from '../pods.ts';
import { UpkeepTold } from '../revisioned-set/events.ts';
import { upkeepMachine, upkeepUpgrade } from '../revisioned-set/machine.ts';
import { adoption, OWNS } from '../revisioned-set/observe.ts';
import { nodeChanges, observePods } from './observe.ts';
import { strategy } from './plan.ts';
import { podOn } from './pod.ts';
import { daemonStatus } from './status.ts';

/** `pods` maps each pod's name to its node. */
const make: PerformEffect = async ({ pods }: { pods: Readonly<Record<string, string>> }, scope) => {
  const bodyOf = (name: string) => podOn(scope.object as Daemons, name, pods[name]!);
  const unmade = await makePods(Object.keys(pods), bodyOf, scope);
  return unmade && { type: 'pods.unmade', ...unmade };
};

export const DaemonSet = defineKind({
  schema: daemonSetKind,
  machine: upkeepMachine(strategy),
  events: UpkeepTold,
  owns: OWNS,
  watches: [adoption.orphans, nodeChanges],
  observe: observePods,
  // COMPAT(0.1.0): converts the state names of stored records.
  upgrades: [upkeepUpgrade(strategy)],
  effects: { createPods: make, deletePods: end },
  status: (state: State) => daemonStatus(state),
});
