// The status of a Pod: Kubernetes' v1 PodStatus, all fields. Troupe writes it; users read it.
import type * as t from 'io-ts';
import { meta } from '../meta.ts';
import { quantities } from '../references.ts';
import { anyText, choice, flag, int32, int64, text, time } from '../scalars.ts';
import { list, struct } from '../shape.ts';
import { resourceRequirements } from './container.ts';

export const podCondition = struct(
  'PodCondition',
  {
    type: meta(text, 'PodScheduled, Initialized, ContainersReady, Ready…'),
    status: choice('True', 'False', 'Unknown'),
  },
  {
    lastProbeTime: time,
    lastTransitionTime: meta(time, 'When the status last changed.'),
    message: meta(text, 'Human-readable details.'),
    observedGeneration: int64,
    reason: meta(text, 'Machine-readable reason.'),
  },
);

const running = struct('ContainerStateRunning', {}, { startedAt: meta(time, 'Since when.') });

const terminated = struct(
  'ContainerStateTerminated',
  { exitCode: meta(int32, 'Exit code of the container.') },
  {
    containerID: text,
    finishedAt: time,
    message: text,
    reason: meta(text, 'Completed, Error, OOMKilled…'),
    signal: int32,
    startedAt: time,
  },
);

const waiting = struct(
  'ContainerStateWaiting',
  {},
  { message: text, reason: meta(text, 'ContainerCreating, ImagePullBackOff, CrashLoopBackOff…') },
);

export const containerState = meta(
  struct('ContainerState', {}, { running, terminated, waiting }),
  'One of running, terminated, waiting.',
);

const byName = { listType: 'map', mergeKey: 'name' } as const;

const mountStatus = struct(
  'VolumeMountStatus',
  { mountPath: text, name: text },
  { readOnly: flag, recursiveReadOnly: text },
);

export const containerStatus = struct(
  'ContainerStatus',
  {
    name: text,
    image: meta(anyText, 'The requested image.'),
    imageID: meta(anyText, 'The image that runs, by digest.'),
    ready: meta(flag, 'True while its readiness probe succeeds.'),
    restartCount: meta(int32, 'Number of restarts.'),
  },
  {
    allocatedResources: quantities,
    allocatedResourcesStatus: meta(list(struct('ResourceStatus', { name: text }, {})), byName),
    containerID: meta(text, 'runtime://id.'),
    lastState: meta(containerState, 'State at the previous termination.'),
    resources: resourceRequirements,
    started: flag,
    state: containerState,
    stopSignal: text,
    user: struct(
      'ContainerUser',
      {},
      {
        linux: struct('LinuxContainerUser', { gid: int64, uid: int64 }, { supplementalGroups: list(int64) }),
      },
    ),
    volumeMounts: meta(list(mountStatus), { listType: 'map', mergeKey: 'mountPath' }),
  },
);

const address = (name: string) => struct(name, {}, { ip: text });
const statuses = list(containerStatus);

export const podStatus = meta(
  struct(
    'PodStatus',
    {},
    {
      phase: meta(
        choice('Pending', 'Running', 'Succeeded', 'Failed', 'Unknown'),
        'Lifecycle phase of the pod.',
      ),
      conditions: meta(list(podCondition), {
        description: 'Whether the pod is scheduled, initialized and ready.',
        listType: 'map',
        mergeKey: 'type',
      }),
      containerStatuses: meta(statuses, { description: 'The state of each container.', listType: 'atomic' }),
      initContainerStatuses: meta(statuses, {
        description: 'The state of each init container.',
        listType: 'atomic',
      }),
      ephemeralContainerStatuses: meta(statuses, {
        description: 'The state of each ephemeral container.',
        listType: 'atomic',
      }),
      hostIP: meta(text, 'Address of the node.'),
      hostIPs: meta(list(address('HostIP')), {
        description: 'Addresses of the node.',
        listType: 'map',
        mergeKey: 'ip',
      }),
      podIP: meta(text, 'Address of the pod.'),
      podIPs: meta(list(address('PodIP')), {
        description: 'Addresses of the pod.',
        listType: 'map',
        mergeKey: 'ip',
      }),
      message: meta(text, 'Explains the reason to a person.'),
      reason: meta(text, 'Why the pod is in its phase, such as Evicted.'),
      nominatedNodeName: meta(text, 'The node on which other pods are being preempted for this one.'),
      observedGeneration: int64,
      qosClass: meta(
        choice('Guaranteed', 'Burstable', 'BestEffort'),
        'Quality of service, which follows from the requests and limits.',
      ),
      resize: text,
      resourceClaimStatuses: meta(
        list(struct('PodResourceClaimStatus', { name: text }, { resourceClaimName: text })),
        { ...byName, patchStrategy: 'merge,retainKeys' },
      ),
      startTime: meta(time, 'When the node accepted the pod.'),
    },
  ),
  'Last observed state of a pod.',
);

export type PodStatus = t.TypeOf<typeof podStatus>;
export type PodCondition = t.TypeOf<typeof podCondition>;
export type ContainerStatus = t.TypeOf<typeof containerStatus>;
export type ContainerState = t.TypeOf<typeof containerState>;
