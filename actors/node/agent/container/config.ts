// Builds the runtime configuration of a container: command, environment, resources and security. Pure. An invalid
// configuration throws a `ConfigProblem`, which users see as CreateContainerConfigError.
import type { Container } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { oomScoreAdjustOf } from '../../../../schemas/pod/qos.ts';
import type { ContainerConfig } from '../../ports/runtime.ts';
import { containerCgroupLimits } from '../pod/cgroup-limits.ts';
import { namespacesOf, podLabels } from '../pod/sandbox.ts';
import { ANNOTATION, LABEL, type NodeScope } from '../scope.ts';
import { volumeDevices } from '../volumes/mounts.ts';
import { type Environment, expandVariables } from './environment.ts';
import { type ImageUser, securityOf } from './security.ts';

export interface ContainerRunInput {
  readonly attempt: number;
  readonly crashCount: number;
  readonly imageRef: string;
  readonly fence: number;
  /** The image's user. Only set if the security context depends on it. */
  readonly image?: ImageUser;
  readonly env: Environment;
  /** The container whose PID namespace an ephemeral container joins. */
  readonly pidTarget?: string;
}

export function containerConfig(
  scope: NodeScope,
  pod: Pod,
  container: Container,
  run: ContainerRunInput,
): ContainerConfig {
  const expand = (text: string) => expandVariables(text, run.env);
  return {
    name: container.name,
    attempt: run.attempt,
    image: run.imageRef,
    command: container.command?.map(expand),
    args: container.args?.map(expand),
    workingDir: container.workingDir,
    env: [...run.env].map(([name, value]) => ({ name, value })),
    devices: volumeDevices(scope.volumes, pod, container),
    labels: Object.assign(podLabels(scope, pod), { [LABEL.container]: container.name }),
    annotations: {
      [ANNOTATION.fence]: String(run.fence),
      [ANNOTATION.image]: container.image ?? '',
      [ANNOTATION.restartCount]: String(run.attempt),
      [ANNOTATION.crashCount]: String(run.crashCount),
      [ANNOTATION.messagePolicy]: container.terminationMessagePolicy ?? 'File',
    },
    logPath: logPathOf(container.name, run.attempt),
    stdin: container.stdin,
    stdinOnce: container.stdinOnce,
    tty: container.tty,
    namespaces: run.pidTarget ? { ...namespacesOf(pod), pidTarget: run.pidTarget } : namespacesOf(pod),
    resources: containerCgroupLimits(
      container,
      oomScoreAdjustOf(pod.spec!, container, scope.capacity.memoryBytes),
    ),
    security: securityOf(scope, pod, container, run.image),
  };
}

/** Relative to the pod's log folder. */
export function logPathOf(container: string, attempt: number): string {
  return `${container}/${attempt}.log`;
}
