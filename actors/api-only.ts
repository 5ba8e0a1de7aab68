// The built-in kinds as kube-apiserver serves them in envtest: with admission and allocation, but no controller.
import type { Node } from '../schemas/node.ts';
import type { KubeObject } from '../schemas/object.ts';
import { namespaceMachine } from './cluster/namespace-machine.ts';
import { OPTIONAL_CONTROLLERS, withoutController } from './disabled-controllers.ts';
import { passivePodMachine } from './pod/passive-machine.ts';
import { type ActorDefinition, admissionOf, defineKind, passiveActor } from './resources/index.ts';
import { CLAIM_PROTECTION, VOLUME_PROTECTION } from './volume/finalizers.ts';

/** Their machines only store the object and a status that a test writes. */
const STORED = [
  ...OPTIONAL_CONTROLLERS,
  'NatsBucket',
  'NatsConsumer',
  'NatsStream',
  'PodDisruptionBudget',
  'VolumeSnapshot',
  'VolumeSnapshotClass',
  'VolumeSnapshotContent',
];
/** Their machines do what the API server does, such as releasing an address. Only their observers are controllers. */
const UNOBSERVED = ['CertificateSigningRequest', 'ClusterRole', 'Namespace', 'Secret', 'Service'];
const NOT_READY = { key: 'node.kubernetes.io/not-ready', effect: 'NoSchedule' } as const;
const DAY_MS = 86_400_000;

/** The stored states of the result and of `definition` are not interchangeable. */
export function apiOnly(definition: ActorDefinition): ActorDefinition {
  const { kind } = definition;
  switch (kind.kind) {
    case 'Pod':
      return {
        ...withoutController(definition),
        machine: defineKind({ schema: kind, machine: passivePodMachine }).machine,
      };
    case 'Node':
      return onCreation(definition, ({ spec }: Node) => {
        const taints = spec?.taints?.filter(({ key }) => key !== NOT_READY.key) ?? [];
        return { spec: { ...spec, taints: [...taints, NOT_READY] } };
      });
    case 'PersistentVolume':
      return onCreation(definition, protectedBy(VOLUME_PROTECTION));
    case 'PersistentVolumeClaim':
      return onCreation(definition, protectedBy(CLAIM_PROTECTION));
    case 'Endpoints':
      return passiveActor(kind);
    // envtest disables this admission plugin, because nothing creates the default accounts.
    case 'ServiceAccount':
      return { ...definition, admission: [] };
    default:
      if (STORED.includes(kind.kind)) return withoutController(definition);
      return UNOBSERVED.includes(kind.kind) ? unobserved(definition) : definition;
  }
}

function unobserved(definition: ActorDefinition): ActorDefinition {
  const { watches: _watches, observe: _observe, needsReconcile: _needsReconcile, ...rest } = definition;
  if (definition.kind.kind !== 'Namespace') return rest;
  const machine = namespaceMachine.provide({ delays: { again: DAY_MS } });
  return { ...rest, machine, effects: { ...rest.effects, drain: async () => undefined } };
}

/** `change` returns the fields that one of kube-apiserver's admission plugins gives a new object. */
function onCreation(definition: ActorDefinition, change: (object: KubeObject) => object): ActorDefinition {
  const mutate = ({ object }: { object: KubeObject }): void => void Object.assign(object, change(object));
  return {
    ...withoutController(definition),
    admission: [...admissionOf(definition), { operations: ['CREATE'], mutate }],
  };
}

function protectedBy(finalizer: string): (object: KubeObject) => object {
  return ({ metadata }) => ({
    metadata: { ...metadata, finalizers: [...new Set([...(metadata.finalizers ?? []), finalizer])] },
  });
}
