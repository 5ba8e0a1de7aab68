// Turns an object of a backup into one that the API can create, by removing what the cluster had assigned to it. Pure.
import { isConditionTrue } from '../../schemas/conditions.ts';
import { hasCode, orElse } from '../../schemas/errors.ts';
import type { Kind } from '../../schemas/kind.ts';
import { type KubeObject, LAST_APPLIED } from '../../schemas/object.ts';
import { mergePatch } from '../../schemas/patch/merge-patch.ts';
import { SECRET_TYPE } from '../../schemas/secret.ts';
import type { Service } from '../../schemas/service/kind.ts';
import { REPLACED_VOLUME, RESTORE_FROM, RESTORE_ID } from '../../schemas/volume/local-path.ts';
import type { Job } from '../../schemas/workload/job.ts';
import { JOB_UID, LEGACY_JOB_UID } from '../../schemas/workload/well-known-keys.ts';
import { CLAIMS } from '../volumes/objects.ts';
import type { SavedObject } from './saved-namespace.ts';

/** No controller runs a Job with this `managedBy`. If the Job were missing, the next apply would run it again. */
const FINISHED_JOB_MANAGER = 'troupe.dev/restored';
const JOB_OUTCOMES = ['Complete', 'Failed', 'SuccessCriteriaMet', 'FailureTarget'];
const BINDING_ANNOTATION = /^(pv|volume)\.kubernetes\.io\/|\.kubernetes\.io\/storage-provisioner$/;

const removing = (...keys: string[]) => Object.fromEntries(keys.map((key) => [key, null]));

export function manifestOf(saved: SavedObject, kind: Kind): KubeObject {
  const { metadata, status, ...rest } = mergePatch(saved.object, patchFor(saved)) as KubeObject;
  const { name, namespace, labels, annotations, finalizers } = metadata;
  return {
    ...rest,
    metadata: { name, namespace, labels, annotations, finalizers },
    ...(kind.status === 'inline' && { status }),
  } as KubeObject;
}

export function isFinishedJob({ plural, object }: SavedObject): boolean {
  const { status } = object as Job;
  return plural === 'jobs' && JOB_OUTCOMES.some((type) => isConditionTrue(status?.conditions, type));
}

function patchFor(saved: SavedObject): object {
  const { plural, object } = saved;
  if (plural === 'jobs') {
    const labels = (object as Job).spec?.manualSelector ? {} : removing(JOB_UID, LEGACY_JOB_UID);
    const spec = {
      ...(JOB_UID in labels && { selector: null }),
      // A Job may have finished after the backup, and its claims may get snapshots that have its results.
      ...(isFinishedJob(saved) ? { managedBy: FINISHED_JOB_MANAGER } : { suspend: true }),
      template: { metadata: { labels } },
    };
    return { metadata: { labels }, spec };
  }
  if (plural === 'pods')
    return {
      spec: removing('ephemeralContainers', 'priority', ...(namesItsNode(object) ? [] : ['nodeName'])),
    };
  if (plural === CLAIMS) {
    const binding = Object.keys(object.metadata.annotations ?? {}).filter((key) =>
      BINDING_ANNOTATION.test(key),
    );
    return { metadata: { annotations: removing(...binding, REPLACED_VOLUME, RESTORE_FROM, RESTORE_ID) } };
  }
  // The token is bound to the UIDs of the former Secret and ServiceAccount.
  if (plural === 'secrets' && object.type === SECRET_TYPE.token)
    return {
      metadata: { annotations: removing('kubernetes.io/service-account.uid') },
      data: { token: null },
    };
  return {};
}

/** True if the pod's manifest had `nodeName`. The manager `troupe` is also the scheduler. */
function namesItsNode({ metadata: { managedFields = [], annotations } }: KubeObject): boolean {
  const clients = managedFields.filter(({ manager, subresource }) => manager !== 'troupe' && !subresource);
  if (JSON.stringify(clients).includes('"f:nodeName"')) return true;
  return orElse(false, () => Boolean(JSON.parse(annotations?.[LAST_APPLIED] ?? '{}').spec?.nodeName));
}

/** The Service without the cluster IP or node port that the API has refused. Undefined for any other error. */
export function withoutRefusedAddress(service: Service, error: unknown): Service | undefined {
  const field = (hasCode(error, 'INVALID') && error.details.causes?.[0]?.field) || '';
  const { clusterIP, healthCheckNodePort, ports = [] } = service.spec ?? {};
  const changed = (spec: object) => mergePatch(service, { spec }) as Service;
  if (field === 'spec.clusterIPs' && clusterIP) return changed(removing('clusterIP', 'clusterIPs'));
  if (field === 'spec.healthCheckNodePort' && healthCheckNodePort)
    return changed({ healthCheckNodePort: null });
  const refused = ports.find(({ nodePort }, at) => nodePort && field === `spec.ports[${at}].nodePort`);
  return (
    refused &&
    changed({ ports: ports.map((one) => (one === refused ? { ...one, nodePort: undefined } : one)) })
  );
}
