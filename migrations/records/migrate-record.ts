// Brings a stored record into today's format. `decodeRecord` calls this for every record that it reads, so one in
// today's format costs a few property reads, and is returned as the same object.
//
// `actor.version` stays as it was stored, until the actor's next commit writes its kind's `firstVersion`. A tool can
// store a converted record with that version, so each step must be idempotent.
import * as fields from './former-fields.ts';
import * as states from './former-states.ts';
import { withNameLabel, withPosition } from './missing-fields.ts';
import type { Step, StoredRecord } from './stored-record.ts';

export interface KindSteps {
  readonly apiVersion: string;
  readonly plural: string;
  /** The steps apply to the records of earlier versions. It is `Infinity` if they apply to every record. */
  readonly firstVersion: number;
  readonly steps: readonly Step[];
}

function stepsOf(apiVersion: string, plural: string, firstVersion: number, ...steps: Step[]): KindSteps {
  return { apiVersion, plural, firstVersion, steps };
}

const SNAPSHOTS = 'snapshot.storage.k8s.io/v1';
const JETSTREAM = 'jetstream.troupe.dev/v1';

/** By the name of the kind. Version 2 of a Pod differs from version 1 only in its packing. */
export const BUILT_IN_STEPS: ReadonlyMap<string | undefined, KindSteps> = new Map(
  Object.entries({
    Pod: stepsOf('v1', 'pods', 3, fields.podFields),
    Node: stepsOf('v1', 'nodes', 2, fields.nodeFields),
    Namespace: stepsOf('v1', 'namespaces', Infinity, withNameLabel),
    Service: stepsOf('v1', 'services', 2, states.serviceStates),
    Endpoints: stepsOf('v1', 'endpoints', 2, states.endpointsStates),
    PersistentVolumeClaim: stepsOf('v1', 'persistentvolumeclaims', 2, fields.claimFields),
    PersistentVolume: stepsOf('v1', 'persistentvolumes', 2, fields.volumeFields),
    VolumeSnapshot: stepsOf(SNAPSHOTS, 'volumesnapshots', 2, fields.snapshotFields),
    VolumeSnapshotContent: stepsOf(SNAPSHOTS, 'volumesnapshotcontents', 2, fields.contentFields),
    PodDisruptionBudget: stepsOf('policy/v1', 'poddisruptionbudgets', 2, fields.budgetFields),
    ReplicationController: stepsOf('v1', 'replicationcontrollers', 2, fields.replicaSetFields),
    ReplicaSet: stepsOf('apps/v1', 'replicasets', 3, fields.replicaSetFields, states.replicaSetStates),
    Deployment: stepsOf('apps/v1', 'deployments', 3, fields.deploymentFields, states.deploymentStates),
    DaemonSet: stepsOf('apps/v1', 'daemonsets', 3, fields.controllerFields, states.daemonSetStates),
    StatefulSet: stepsOf('apps/v1', 'statefulsets', 3, fields.controllerFields, states.statefulSetStates),
    Job: stepsOf('batch/v1', 'jobs', 3, fields.jobFields, states.jobStates),
    CronJob: stepsOf('batch/v1', 'cronjobs', 3, fields.cronJobFields, states.cronJobStates),
    NatsStream: stepsOf(JETSTREAM, 'natsstreams', Infinity, withPosition),
    NatsConsumer: stepsOf(JETSTREAM, 'natsconsumers', Infinity, withPosition),
    NatsBucket: stepsOf(JETSTREAM, 'natsbuckets', Infinity, withPosition),
  }),
);

export function migrateRecord(stored: StoredRecord, key: string): StoredRecord {
  const { object, actor } = stored;
  // A pod's record of 0.3.0 can end with `outline` and `outlineAt`, a copy of some of its fields that a write outdates.
  const record = 'outline' in stored ? { object, actor } : stored;
  const kind = BUILT_IN_STEPS.get(object.kind);
  if (!kind || (actor.version ?? 1) >= kind.firstVersion) return record;
  // A user's kind can have the name of a built-in one.
  if (object.apiVersion !== kind.apiVersion || !key.startsWith(`${kind.plural}.`)) return record;
  return kind.steps.reduce((older, step) => step(older), record);
}
