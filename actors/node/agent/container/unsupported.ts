// Detects pod fields that the agent does not support. Such a pod reports the field in its status and never runs without
// the requested feature.
import type { Container } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Volume } from '../../../../schemas/pod/volume.ts';
import { fieldPathOf } from '../pod/containers.ts';
import { unprovided } from '../volumes/sources.ts';

type Asked = readonly (readonly [field: string, asks: boolean])[];

const filled = (value: object | undefined) => value !== undefined && Object.values(value).some(Boolean);

/** The first unsupported field that applies to this container, or undefined. */
export function unsupportedField(pod: Pod, container: Container): string | undefined {
  for (const [field, asks] of [...ofPod(pod), ...ofContainer(pod, container)]) if (asks) return field;
  return undefined;
}

const restartsAll = ({ restartPolicyRules = [] }: Container) =>
  restartPolicyRules.some(({ action }) => action !== 'Restart');

function ofPod(pod: Pod): Asked {
  const spec = pod.spec!;
  return [
    ...(spec.volumes ?? []).map(volumeAsked),
    ['spec.resourceClaims', filled(spec.resourceClaims)],
    ['spec.hostUsers', spec.hostUsers === false],
    ['spec.hostnameOverride', spec.hostnameOverride !== undefined],
    ['spec.os', spec.os !== undefined && spec.os.name !== 'linux'],
    [
      'spec.securityContext.supplementalGroupsPolicy',
      spec.securityContext?.supplementalGroupsPolicy === 'Strict',
    ],
    ['spec.securityContext.seLinuxOptions', filled(spec.securityContext?.seLinuxOptions)],
    ['spec.securityContext.windowsOptions', filled(spec.securityContext?.windowsOptions)],
  ];
}

function volumeAsked(volume: Volume): Asked[number] {
  const source = unprovided(volume);
  return [`spec.volumes{${volume.name}}.${source}`, source !== undefined];
}

function ofContainer(pod: Pod, container: Container): Asked {
  const at = fieldPathOf(pod, container.name);
  const security = container.securityContext;
  return [
    [`${at}.env.valueFrom.fileKeyRef`, (container.env ?? []).some(({ valueFrom }) => valueFrom?.fileKeyRef)],
    [
      `${at}.volumeMounts.recursiveReadOnly`,
      (container.volumeMounts ?? []).some(({ recursiveReadOnly }) => recursiveReadOnly === 'Enabled'),
    ],
    [`${at}.lifecycle.stopSignal`, container.lifecycle?.stopSignal !== undefined],
    [`${at}.restartPolicyRules`, restartsAll(container)],
    [`${at}.resources.claims`, filled(container.resources?.claims)],
    [`${at}.securityContext.seLinuxOptions`, filled(security?.seLinuxOptions)],
    [`${at}.securityContext.windowsOptions`, filled(security?.windowsOptions)],
    [`${at}.securityContext.procMount`, security?.procMount === 'Unmasked'],
  ];
}
