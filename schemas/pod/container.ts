// One container of a pod: image, command, environment, ports, resources, mounts.
import type * as t from 'io-ts';
import { meta } from '../meta.ts';
import { ATOMIC_MAP, optionalKey, quantities } from '../references.ts';
import { choice, flag, int32, quantity, text } from '../scalars.ts';
import { list, struct } from '../shape.ts';
import { lifecycle, probe } from './probe.ts';
import { securityContext } from './security.ts';

const atomic = { listType: 'atomic' } as const;

export const fieldSelector = meta(
  struct(
    'ObjectFieldSelector',
    { fieldPath: meta(text, 'Path of a field of the pod, as metadata.name.') },
    { apiVersion: meta(text, { description: 'Version the path is written for.', default: 'v1' }) },
  ),
  ATOMIC_MAP,
);

export const resourceFieldSelector = meta(
  struct(
    'ResourceFieldSelector',
    { resource: meta(text, 'As limits.cpu.') },
    {
      containerName: meta(text, 'Name of the container; required in volumes.'),
      divisor: meta(quantity, { description: 'Unit of the exposed value.', default: '0' }),
    },
  ),
  ATOMIC_MAP,
);

const keySelector = (name: string) =>
  meta(struct(name, { key: meta(text, 'The key to select.') }, optionalKey), ATOMIC_MAP);

export const envVarSource = struct(
  'EnvVarSource',
  {},
  {
    configMapKeyRef: meta(keySelector('ConfigMapKeySelector'), 'A key of a ConfigMap.'),
    secretKeyRef: meta(keySelector('SecretKeySelector'), 'A key of a Secret.'),
    fieldRef: meta(fieldSelector, 'A field of the pod.'),
    resourceFieldRef: meta(resourceFieldSelector, 'A resource of the container.'),
    fileKeyRef: meta(
      struct('FileKeySelector', { key: text, path: text, volumeName: text }, { optional: flag }),
      ATOMIC_MAP,
    ),
  },
);

export const envVar = struct(
  'EnvVar',
  { name: meta(text, 'Name of the variable.') },
  {
    value: meta(text, 'The value; $(NAME) expands to a previously defined variable.'),
    valueFrom: meta(envVarSource, 'Where its value comes from, instead of value.'),
  },
);

export const envFromSource = struct(
  'EnvFromSource',
  {},
  {
    prefix: meta(text, 'Prefix for each variable name.'),
    configMapRef: meta(struct('ConfigMapEnvSource', {}, optionalKey), 'All keys of a ConfigMap.'),
    secretRef: meta(struct('SecretEnvSource', {}, optionalKey), 'All keys of a Secret.'),
  },
);

export const containerPort = struct(
  'ContainerPort',
  { containerPort: meta(int32, { description: 'Port in the container.', minimum: 1, maximum: 65535 }) },
  {
    hostIP: meta(text, 'Address of the node the port is bound to.'),
    hostPort: meta(int32, { description: 'Port on the node.', minimum: 1, maximum: 65535 }),
    name: meta(text, 'Name services can use for the port.'),
    protocol: meta(choice('SCTP', 'TCP', 'UDP'), { description: 'Protocol.', default: 'TCP' }),
  },
);

const resourceClaim = struct('ResourceClaim', { name: text }, { request: text });

export const resourceRequirements = struct(
  'ResourceRequirements',
  {},
  {
    limits: meta(quantities, 'Maximum resources that the container may use.'),
    requests: meta(quantities, 'Resources reserved for the container; defaults to the limits.'),
    claims: meta(list(resourceClaim), { listType: 'map', mergeKey: 'name', patchStrategy: 'replace' }),
  },
);

export const volumeMount = struct(
  'VolumeMount',
  {
    name: meta(text, 'A volume of the pod.'),
    mountPath: meta(text, 'Mount path in the container.'),
  },
  {
    mountPropagation: meta(
      choice('None', 'HostToContainer', 'Bidirectional'),
      'Whether later mounts below this path pass from the node to the container, or in both directions.',
    ),
    readOnly: meta(flag, 'If true, the mount is read-only.'),
    recursiveReadOnly: meta(
      choice('Disabled', 'IfPossible', 'Enabled'),
      'Whether readOnly also covers the mounts below this one. Enabled is not supported.',
    ),
    subPath: meta(text, 'A path in the volume, instead of its root.'),
    subPathExpr: meta(text, 'Like subPath, with environment variables expanded.'),
  },
);

const volumeDevice = struct(
  'VolumeDevice',
  {
    devicePath: meta(text, 'Where the device appears in the container.'),
    name: meta(text, 'A volume of the pod whose claim has volumeMode Block.'),
  },
  {},
);

const resizePolicy = struct(
  'ContainerResizePolicy',
  {
    resourceName: meta(choice('cpu', 'memory'), 'The resource that the policy is for: cpu or memory.'),
    restartPolicy: meta(
      choice('NotRequired', 'RestartContainer'),
      'Whether a change of this resource restarts the container.',
    ),
  },
  {},
);

const restartRule = struct(
  'ContainerRestartRule',
  {
    action: meta(
      choice('Restart', 'RestartAllContainers'),
      'What happens when the rule matches. Only Restart is supported.',
    ),
  },
  {
    exitCodes: meta(
      struct(
        'ContainerRestartRuleOnExitCodes',
        {
          operator: meta(
            choice('In', 'NotIn'),
            'Whether the exit code must be among the values, or must not.',
          ),
        },
        {
          values: meta(list(int32), {
            description: 'The exit codes to compare with.',
            listType: 'set',
            patchStrategy: 'replace',
          }),
        },
      ),
      'The exit codes that match the rule.',
    ),
  },
);

const byName = { listType: 'map', mergeKey: 'name' } as const;

const containerFields = {
  image: meta(text, 'Image to run.'),
  imagePullPolicy: meta(choice('Always', 'IfNotPresent', 'Never'), {
    description: 'When the image is pulled. Always when its tag is latest or absent, else IfNotPresent.',
  }),
  command: meta(list(text), { description: "Program, instead of the image's entry point.", ...atomic }),
  args: meta(list(text), { description: "Arguments, instead of the image's.", ...atomic }),
  workingDir: meta(text, "Working directory, instead of the image's."),
  ports: meta(list(containerPort), {
    description: 'Ports the container listens on.',
    listType: 'map',
    mergeKey: 'containerPort',
    listMapKeys: ['containerPort', 'protocol'],
  }),
  env: meta(list(envVar), { description: 'Environment variables.', ...byName }),
  envFrom: meta(list(envFromSource), { description: 'Objects whose keys become variables.', ...atomic }),
  resources: meta(resourceRequirements, 'CPU, memory and other resources.'),
  resizePolicy: meta(list(resizePolicy), {
    description: 'The resources whose resize restarts the container.',
    ...atomic,
  }),
  restartPolicy: meta(text, "Overrides the pod's policy. On an init container, Always makes it a sidecar."),
  restartPolicyRules: meta(list(restartRule), {
    description: 'Exit codes that restart the container regardless of its restart policy.',
    ...atomic,
  }),
  volumeMounts: meta(list(volumeMount), {
    description: 'Volumes to mount in the container.',
    listType: 'map',
    mergeKey: 'mountPath',
  }),
  volumeDevices: meta(list(volumeDevice), {
    description: 'Block volumes that appear in the container as devices.',
    listType: 'map',
    mergeKey: 'devicePath',
  }),
  livenessProbe: meta(probe, 'The container is restarted when this probe fails.'),
  readinessProbe: meta(probe, 'The pod receives no Service traffic while this probe fails.'),
  startupProbe: meta(probe, 'Until it succeeds, the other probes wait.'),
  lifecycle: meta(lifecycle, 'Hooks that run after start and before termination.'),
  terminationMessagePath: meta(text, {
    description: 'File whose content becomes the termination message.',
    default: '/dev/termination-log',
  }),
  terminationMessagePolicy: meta(choice('FallbackToLogsOnError', 'File'), {
    description:
      'With FallbackToLogsOnError, a failed container that wrote no message reports the end of its log.',
    default: 'File',
  }),
  securityContext: meta(securityContext, "Overrides the pod's settings."),
  stdin: meta(flag, 'True keeps the standard input open.'),
  stdinOnce: meta(flag, 'True closes the standard input after the first client.'),
  tty: meta(flag, 'True gives the container a terminal.'),
};

const containerName = { name: meta(text, 'Name, a DNS label, unique in the pod.') };

export const container = meta(struct('Container', containerName, containerFields), 'One container of a pod.');

export const ephemeralContainer = meta(
  struct('EphemeralContainer', containerName, {
    ...containerFields,
    targetContainerName: meta(text, 'Container whose process namespace is shared.'),
  }),
  'A container added to a running pod for debugging.',
);

export type Container = t.TypeOf<typeof container>;
export type EphemeralContainer = t.TypeOf<typeof ephemeralContainer>;
export type ContainerPort = t.TypeOf<typeof containerPort>;
export type EnvVar = t.TypeOf<typeof envVar>;
export type EnvFromSource = t.TypeOf<typeof envFromSource>;
export type ResourceRequirements = t.TypeOf<typeof resourceRequirements>;
export type VolumeMount = t.TypeOf<typeof volumeMount>;
