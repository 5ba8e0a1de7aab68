// Built-in kinds without their controller, as in envtest: their objects are admitted and stored, and a test writes
// their status.
import type { KubeObject } from '../schemas/object.ts';
import type { Pod } from '../schemas/pod/kind.ts';
import { qosClassOf } from '../schemas/pod/qos.ts';
import { type ActorDefinition, defineKind, passiveActor } from './resources/index.ts';
import { passiveJobMachine } from './workload/job/passive-machine.ts';

/** The kinds whose controller can be disabled. The cluster itself depends on the others. */
export const OPTIONAL_CONTROLLERS = [
  'CronJob',
  'DaemonSet',
  'Deployment',
  'HorizontalPodAutoscaler',
  'Job',
  'Pod',
  'ReplicaSet',
  'ReplicationController',
  'StatefulSet',
] as const;

export const GARBAGE_COLLECTOR = 'GarbageCollector';

export type OptionalController = (typeof OPTIONAL_CONTROLLERS)[number] | typeof GARBAGE_COLLECTOR;

/** The status that kube-apiserver gives a new object. */
const INITIAL_STATUS: Readonly<Record<string, (object: KubeObject) => object>> = {
  DaemonSet: () => ({
    currentNumberScheduled: 0,
    desiredNumberScheduled: 0,
    numberMisscheduled: 0,
    numberReady: 0,
  }),
  PersistentVolume: () => ({ phase: 'Pending' }),
  PersistentVolumeClaim: () => ({ phase: 'Pending' }),
  PodDisruptionBudget: () => ({
    currentHealthy: 0,
    desiredHealthy: 0,
    disruptionsAllowed: 0,
    expectedPods: 0,
  }),
  Pod: (pod) => ({ phase: 'Pending', qosClass: qosClassOf((pod as Pod).spec!) }),
  StatefulSet: () => ({ replicas: 0, availableReplicas: 0 }),
};

/** The stored states of the result and of `definition` are not interchangeable. */
export function withoutController(definition: ActorDefinition): ActorDefinition {
  const { kind, admission, subresources, usage, streamTargets } = definition;
  const status = ({ context: { object } }: { context: { object: KubeObject } }) => ({
    ...INITIAL_STATUS[kind.kind]?.(object),
    ...object.status,
  });
  const passive =
    kind.kind === 'Job' ? defineKind({ schema: kind, machine: passiveJobMachine }) : passiveActor(kind);
  return { ...passive, admission, subresources, usage, streamTargets, status };
}
