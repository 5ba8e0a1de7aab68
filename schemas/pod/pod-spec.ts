// The spec of a Pod: Kubernetes' v1 PodSpec, all fields.
import type * as t from 'io-ts';
import { meta } from '../meta.ts';
import { ATOMIC_MAP, localObjectReference, quantities } from '../references.ts';
import { choice, flag, int32, int64, text } from '../scalars.ts';
import { list, map, struct } from '../shape.ts';
import { affinity, toleration, topologySpreadConstraint } from './affinity.ts';
import { container, ephemeralContainer, resourceRequirements } from './container.ts';
import { podSecurityContext } from './security.ts';
import { volume } from './volume.ts';

const atomic = { listType: 'atomic' } as const;
const byName = { listType: 'map', mergeKey: 'name' } as const;
/** When a patch changes an item's source, the previous source is removed. */
const retained = { ...byName, patchStrategy: 'merge,retainKeys' } as const;

export const hostAlias = struct(
  'HostAlias',
  { ip: meta(text, 'Address of the entry.') },
  { hostnames: meta(list(text), { description: 'Hostnames for the address.', ...atomic }) },
);

const dnsOption = struct(
  'PodDNSConfigOption',
  {},
  {
    name: meta(text, 'An option of resolv.conf, such as ndots.'),
    value: meta(text, 'Its value, if it takes one.'),
  },
);

export const dnsConfig = struct(
  'PodDNSConfig',
  {},
  {
    nameservers: meta(list(text), { description: 'Addresses of DNS servers.', ...atomic }),
    options: meta(list(dnsOption), { description: 'Options of resolv.conf.', ...atomic }),
    searches: meta(list(text), { description: 'Search domains.', ...atomic }),
  },
);

const claim = struct(
  'PodResourceClaim',
  { name: text },
  {
    resourceClaimName: text,
    resourceClaimTemplateName: text,
    source: struct('ClaimSource', {}, { resourceClaimName: text, resourceClaimTemplateName: text }),
  },
);

const placementFields = {
  nodeName: meta(text, 'Node that the pod is bound to; set when it is scheduled.'),
  nodeSelector: meta(map(text), { description: 'Labels the node must have.', ...ATOMIC_MAP }),
  affinity,
  tolerations: meta(list(toleration), { description: 'Node taints that the pod tolerates.', ...atomic }),
  topologySpreadConstraints: meta(list(topologySpreadConstraint), {
    description: 'How pods are spread across topology domains.',
    listType: 'map',
    mergeKey: 'topologyKey',
    listMapKeys: ['topologyKey', 'whenUnsatisfiable'],
  }),
  schedulerName: meta(text, { description: 'Name of the scheduler.', default: 'default-scheduler' }),
  schedulingGates: meta(
    list(
      struct(
        'PodSchedulingGate',
        { name: meta(text, 'Identifies the gate to the controller that will remove it.') },
        {},
      ),
    ),
    {
      description: 'The pod is not scheduled while any gate remains.',
      ...byName,
    },
  ),
  priority: meta(int32, 'Scheduling priority of the pod.'),
  priorityClassName: meta(text, 'Names the class the priority is taken from.'),
  preemptionPolicy: meta(
    choice('PreemptLowerPriority', 'Never'),
    'Whether pods of lower priority may be removed to make room. Set from the PriorityClass.',
  ),
  overhead: meta(quantities, 'What the runtime class adds to the requests.'),
  runtimeClassName: meta(text, 'Names a RuntimeClass; the default runtime when absent.'),
  resourceClaims: meta(list(claim), retained),
  resources: meta(resourceRequirements, 'Resources for the whole pod.'),
};

const networkFields = {
  hostname: meta(text, 'Host name in the pod; the name of the pod when absent.'),
  hostnameOverride: text,
  subdomain: meta(text, 'With it, the pod has the name hostname.subdomain.namespace.svc.'),
  setHostnameAsFQDN: meta(
    flag,
    'If true, the hostname includes the subdomain, namespace and cluster domain.',
  ),
  hostNetwork: meta(flag, "True uses the node's network."),
  hostAliases: meta(list(hostAlias), {
    description: 'Entries for /etc/hosts.',
    listType: 'map',
    mergeKey: 'ip',
  }),
  dnsPolicy: meta(choice('ClusterFirst', 'ClusterFirstWithHostNet', 'Default', 'None'), {
    description: 'Where DNS settings come from.',
    default: 'ClusterFirst',
  }),
  dnsConfig: meta(dnsConfig, 'Resolver settings to add to those of dnsPolicy.'),
  enableServiceLinks: meta(flag, {
    description: 'If true, injects Services as environment variables.',
    default: true,
  }),
};

const processFields = {
  hostPID: meta(flag, "If true, uses the node's PID namespace."),
  hostIPC: meta(flag, "True uses the node's IPC."),
  hostUsers: meta(
    flag,
    'False asks for a user namespace, which is not supported: containers will not start.',
  ),
  shareProcessNamespace: meta(flag, 'If true, the containers share one PID namespace.'),
  securityContext: meta(
    podSecurityContext,
    'Users, groups and confinement for all containers. A container can override them.',
  ),
  serviceAccountName: meta(text, "Name of the pod's ServiceAccount."),
  serviceAccount: meta(text, 'Former name of serviceAccountName.'),
  automountServiceAccountToken: meta(
    flag,
    'Whether containers get a token for the API. Overrides the setting of the ServiceAccount.',
  ),
  imagePullSecrets: meta(list(localObjectReference), { description: 'Secrets for registries.', ...byName }),
  os: meta(
    struct('PodOS', { name: meta(choice('linux', 'windows'), 'Nodes run only linux.') }, {}),
    'The operating system that the containers need.',
  ),
};

export const podSpec = meta(
  struct(
    'PodSpec',
    { containers: meta(list(container), { description: 'Containers of the pod; at least one.', ...byName }) },
    {
      initContainers: meta(list(container), {
        description: 'Containers that run in order before the main containers.',
        ...byName,
      }),
      ephemeralContainers: meta(list(ephemeralContainer), {
        description:
          'Containers for debugging, added to a running pod through its ephemeralcontainers subresource.',
        ...byName,
      }),
      volumes: meta(list(volume), { description: 'Volumes that containers can mount.', ...retained }),
      restartPolicy: meta(choice('Always', 'OnFailure', 'Never'), {
        description: 'When terminated containers are restarted.',
        default: 'Always',
      }),
      terminationGracePeriodSeconds: meta(int64, {
        description: 'Seconds from the stop signal until the pod is killed.',
        default: 30,
      }),
      activeDeadlineSeconds: meta(int64, 'Seconds after which the pod is failed.'),
      readinessGates: meta(
        list(
          struct(
            'PodReadinessGate',
            {
              conditionType: meta(text, 'A condition of the pod that must be True before the pod is ready.'),
            },
            {},
          ),
        ),
        {
          description: 'Conditions that must be true for the pod to be ready.',
          ...atomic,
        },
      ),
      workloadRef: struct('WorkloadReference', { name: text, podGroup: text }, { podGroupReplicaKey: text }),
      ...placementFields,
      ...networkFields,
      ...processFields,
    },
  ),
  'Desired state of a pod.',
);

export type PodSpec = t.TypeOf<typeof podSpec>;
