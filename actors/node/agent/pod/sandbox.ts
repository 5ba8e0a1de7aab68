// Builds the runtime configuration of a pod's sandbox: names, labels, network, namespaces and cgroup. Pure.

import { allContainersOf } from '../../../../schemas/pod/containers.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { isSidecar } from '../../../../schemas/pod/resource-amounts.ts';
import type { NamespaceModes, PortMapping, SandboxConfig, SeccompProfile } from '../../ports/runtime.ts';
import { ANNOTATION, LABEL, type NodeScope } from '../scope.ts';
import { podDnsOf } from './dns.ts';
import { kernelHostname } from './hostname.ts';
import { sysctlsOf } from './sysctls.ts';

/** The folder of a pod's logs, relative to the agent's private directory. */
export function logFolderOf({ metadata }: Pod): string {
  return `logs/${metadata.namespace ?? 'default'}_${metadata.name}_${metadata.uid}`;
}

export function cgroupOf(scope: NodeScope, uid: string): string {
  return `${scope.cgroupRoot}/pod${uid}`;
}

/** The labels by which the agent finds its pods in the runtime. */
export function podLabels(
  scope: { cluster: string; node: string },
  { metadata }: Pod,
): Record<string, string> {
  return {
    [LABEL.podName]: metadata.name,
    [LABEL.podNamespace]: metadata.namespace ?? 'default',
    [LABEL.podUid]: metadata.uid!,
    [LABEL.cluster]: scope.cluster,
    [LABEL.node]: scope.node,
  };
}

export function namespacesOf(pod: Pod): NamespaceModes {
  const { hostNetwork, hostPID, hostIPC, shareProcessNamespace } = pod.spec!;
  return {
    network: hostNetwork ? 'node' : 'pod',
    pid: hostPID ? 'node' : shareProcessNamespace ? 'pod' : 'container',
    ipc: hostIPC ? 'node' : 'pod',
  };
}

export function sandboxConfig(scope: NodeScope, pod: Pod, attempt: number, fence: number): SandboxConfig {
  const { metadata } = pod;
  const spec = pod.spec!;
  const namespace = metadata.namespace ?? 'default';
  const security = spec.securityContext;
  return {
    name: metadata.name,
    namespace,
    uid: metadata.uid!,
    attempt,
    hostname: spec.hostNetwork ? '' : kernelHostname(pod, scope.resolver.clusterDomain),
    logDirectory: scope.files.absolute(logFolderOf(pod)),
    dns: podDnsOf(scope.resolver, pod).dns,
    portMappings: spec.hostNetwork ? [] : portMappings(pod),
    labels: Object.assign({}, metadata.labels, podLabels(scope, pod)),
    annotations: Object.assign({}, metadata.annotations, { [ANNOTATION.fence]: String(fence) }),
    cgroupParent: cgroupOf(scope, metadata.uid!),
    namespaces: namespacesOf(pod),
    sysctls: sysctlsOf(spec),
    privileged: allContainersOf(spec).some((container) => container.securityContext?.privileged === true),
    seLinux: security?.seLinuxOptions,
    runAsUser: security?.runAsUser,
    // Runtimes reject a group without a user.
    runAsGroup: security?.runAsUser === undefined ? undefined : security.runAsGroup,
    supplementalGroups: groupsOf(pod),
    runtimeHandler: spec.runtimeClassName,
  };
}

export function groupsOf(pod: Pod): readonly number[] | undefined {
  const security = pod.spec?.securityContext;
  if (security?.fsGroup === undefined) return security?.supplementalGroups;
  return [...(security.supplementalGroups ?? []), security.fsGroup];
}

/** The path of a Localhost seccomp profile, relative to the agent's private directory. */
export function seccompPath(profile: string): string {
  return profile === '' ? 'seccomp' : `seccomp/${profile}`;
}

export function seccompOf(
  scope: NodeScope,
  profile: { type: string; localhostProfile?: string } | undefined,
): SeccompProfile | undefined {
  if (!profile) return undefined;
  const { type, localhostProfile } = profile;
  if (type !== 'Localhost') return { type: type as SeccompProfile['type'] };
  return { type, path: scope.files.absolute(seccompPath(localhostProfile ?? '')) };
}

/** Includes sidecars, because they run as long as the pod. */
function portMappings({ spec }: Pod): PortMapping[] {
  const mappings: PortMapping[] = [];
  const sidecars = (spec!.initContainers ?? []).filter(isSidecar);
  for (const { ports } of [...sidecars, ...spec!.containers]) {
    for (const { hostPort, containerPort, protocol, hostIP } of ports ?? []) {
      if (hostPort) mappings.push({ hostPort, containerPort, protocol: protocol ?? 'TCP', hostIP });
    }
  }
  return mappings;
}
