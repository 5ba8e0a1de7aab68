// Who a container runs as and what it may do, as the runtime is to be told: the container's own securityContext before
// the pod's. Pure; what must not run so is thrown as a ConfigProblem.
import type { Container } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { ContainerSecurity } from '../../ports/runtime.ts';
import { groupsOf, seccompOf } from '../pod/sandbox.ts';
import type { NodeScope } from '../scope.ts';

export class ConfigProblem extends Error {
  override readonly name = 'ConfigProblem';
}

/** The user that an image asks for. */
export interface ImageUser {
  readonly uid?: number | undefined;
  readonly userName?: string | undefined;
}

/** What of /proc and /sys tells about the machine and not about the container. */
const MASKED_PATHS = [
  '/proc/acpi',
  '/proc/asound',
  '/proc/interrupts',
  '/proc/kcore',
  '/proc/keys',
  '/proc/latency_stats',
  '/proc/sched_debug',
  '/proc/scsi',
  '/proc/timer_list',
  '/proc/timer_stats',
  '/sys/devices/virtual/powercap',
  '/sys/firmware',
];
/** What changes the machine when it is written. */
const READONLY_PATHS = ['/proc/bus', '/proc/fs', '/proc/irq', '/proc/sys', '/proc/sysrq-trigger'];

export function securityOf(
  scope: NodeScope,
  pod: Pod,
  container: Container,
  image: ImageUser | undefined,
): ContainerSecurity {
  const own = container.securityContext;
  const shared = pod.spec?.securityContext;
  const profile = own?.seccompProfile ?? shared?.seccompProfile;
  return {
    privileged: own?.privileged,
    ...userOf(pod, container, image),
    supplementalGroups: groupsOf(pod),
    readonlyRootFilesystem: own?.readOnlyRootFilesystem,
    noNewPrivileges: own?.allowPrivilegeEscalation === false,
    addCapabilities: own?.capabilities?.add?.map(capability),
    dropCapabilities: own?.capabilities?.drop?.map(capability),
    ...(own?.privileged ? {} : { maskedPaths: MASKED_PATHS, readonlyPaths: READONLY_PATHS }),
    seccomp: seccompOf(scope, profile),
    appArmor: own?.appArmorProfile ?? shared?.appArmorProfile,
  };
}

type User = Pick<ContainerSecurity, 'runAsUser' | 'runAsUserName' | 'runAsGroup'>;

/** A group alone is no user for a runtime: the image's is named beside it. */
function userOf(pod: Pod, { securityContext: own }: Container, image: ImageUser | undefined): User {
  const shared = pod.spec?.securityContext;
  const runAsUser = own?.runAsUser ?? shared?.runAsUser;
  const runAsGroup = own?.runAsGroup ?? shared?.runAsGroup;
  if (runAsUser !== undefined || runAsGroup === undefined) return { runAsUser, runAsGroup };
  if (image?.uid === undefined && image?.userName) return { runAsUserName: image.userName, runAsGroup };
  return { runAsUser: image?.uid ?? 0, runAsGroup };
}

/** Runtimes take names without their prefix. */
function capability(name: string): string {
  return name.toUpperCase().replace(/^CAP_/, '');
}

/** True when the image has to be looked at before the container may be made. */
export function needsImageUser(pod: Pod, container: Container): boolean {
  const own = container.securityContext;
  const shared = pod.spec?.securityContext;
  const hasUser = (own?.runAsUser ?? shared?.runAsUser) !== undefined;
  return mustNotBeRoot(pod, container) || (!hasUser && (own?.runAsGroup ?? shared?.runAsGroup) !== undefined);
}

function mustNotBeRoot(pod: Pod, container: Container): boolean {
  return (container.securityContext?.runAsNonRoot ?? pod.spec?.securityContext?.runAsNonRoot) === true;
}

/** Throws a ConfigProblem when the container would run as root although it must not. */
export function checkNotRoot(pod: Pod, container: Container, image: ImageUser | undefined): void {
  if (!mustNotBeRoot(pod, container)) return;
  const user = container.securityContext?.runAsUser ?? pod.spec?.securityContext?.runAsUser;
  const { name, namespace, uid } = pod.metadata;
  const place = `(pod: "${name}_${namespace}(${uid})", container: ${container.name})`;
  if (user !== undefined) {
    if (user !== 0) return;
    throw new ConfigProblem(`container's runAsUser breaks non-root policy ${place}`);
  }
  if (image?.uid === undefined && image?.userName) {
    const text = `container has runAsNonRoot and image has non-numeric user (${image.userName})`;
    throw new ConfigProblem(`${text}, cannot verify user is non-root ${place}`);
  }
  if (!image?.uid) throw new ConfigProblem(`container has runAsNonRoot and image will run as root ${place}`);
}
