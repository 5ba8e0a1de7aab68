// A pod's sandbox as the runtime is to make it: names, labels, network, namespaces, control group. Pure.

import { isSidecar } from '../../../../schemas/pod/amounts.ts';
import { allContainersOf } from '../../../../schemas/pod/containers.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { NamespaceModes, PortMapping, SandboxConfig, SeccompProfile } from '../../ports/runtime.ts';
import { ANNOTATION, LABEL, type NodeScope } from '../scope.ts';
import { dnsOf } from './dns.ts';
import { kernelHostname } from './hostname.ts';
import { sysctlsOf } from './sysctls.ts';

/** Folder of a pod's logs, relative to the agent's files. */
export function logFolderOf({ metadata }: Pod): string {
  return `logs/${metadata.namespace ?? 'default'}_${metadata.name}_${metadata.uid}`;
}

export function cgroupOf(scope: NodeScope, uid: string): string {
  return `${scope.cgroupRoot}/pod${uid}`;
}

/** The labels by which an agent finds its pods again. */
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
    dns: dnsOf(scope.resolver, pod).dns,
    portMappings: spec.hostNetwork ? [] : portMappings(pod),
    labels: { ...metadata.labels, ...podLabels(scope, pod) },
    annotations: { ...metadata.annotations, [ANNOTATION.fence]: String(fence) },
    cgroupParent: cgroupOf(scope, metadata.uid!),
    namespaces: namespacesOf(pod),
    sysctls: sysctlsOf(spec),
    privileged: allContainersOf(spec).some((container) => container.securityContext?.privileged === true),
    runAsUser: security?.runAsUser,
    // A runtime refuses a group without a user.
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

/** Where the node keeps the profiles that pods may name, relative to the agent's files. */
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

/** Sidecars serve as long as the pod does. */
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
