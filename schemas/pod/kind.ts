// The kind Pod.

import { POD_COLUMNS } from '../columns/core.ts';
import { keepOmitted } from '../keep-omitted.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { podDefaults } from './defaults.ts';
import { type PodSpec, podSpec } from './pod-spec.ts';
import { type PodStatus, podStatus } from './pod-status.ts';
import { checkPod } from './rules.ts';
import { checkPodUpdate } from './update-rules.ts';

export type Pod = KubeObject<PodSpec, PodStatus>;

/** The pod's spec, or a spec without containers if it has none. */
export function podSpecOf({ spec }: Pick<Pod, 'spec'>): PodSpec {
  return spec ?? { containers: [] };
}

export const podKind: Kind<'pods', Pod> = {
  kind: 'Pod',
  apiVersion: 'v1',
  plural: 'pods',
  singular: 'pod',
  shortNames: ['po'],
  namespaced: true,
  categories: ['all'],
  columns: POD_COLUMNS,
  hasGracePeriod: true,
  codec: meta(
    objectOf('Pod', 'v1', podSpec, podStatus),
    'Containers that run on one node and share one address.',
  ),
  selectableFields: [
    'spec.nodeName',
    'spec.restartPolicy',
    'spec.schedulerName',
    'spec.serviceAccountName',
    'spec.hostNetwork',
    'status.phase',
    'status.podIP',
    'status.podIPs',
    'status.nominatedNodeName',
    'spec.host',
  ],
  storedField: (field) => (field === 'spec.host' ? 'spec.nodeName' : field),
  defaults: podDefaults,
  rules: checkPod,
  prepareUpdate: keepOmitted(['priorityClassName', 'priority', 'preemptionPolicy']),
  updateRules: checkPodUpdate,
};
