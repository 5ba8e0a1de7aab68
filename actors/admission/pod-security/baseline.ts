// The checks of the baseline Pod Security Standard. Their messages match those of kube-apiserver.
import {
  type Check,
  inAllContexts,
  inContainerContexts,
  offence,
  plural,
  quoted,
  type Subject,
} from './subject.ts';

const DEFAULT_CAPABILITIES = (
  'AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE ' +
  'SETFCAP SETGID SETPCAP SETUID SYS_CHROOT'
).split(' ');

/** Patterns of allowed values, each paired with the minor version that first allowed it. */
type Allowed = readonly (readonly [number, RegExp])[];
const SYSCTLS: Allowed = [
  [0, /^kernel\.shm_rmid_forced$/],
  [0, /^net\.ipv4\.(ip_local_port_range|ip_unprivileged_port_start|ping_group_range|tcp_syncookies)$/],
  [27, /^net\.ipv4\.ip_local_reserved_ports$/],
  [29, /^net\.ipv4\.tcp_(fin_timeout|keepalive_(time|intvl|probes))$/],
  [32, /^net\.ipv4\.tcp_[rw]mem$/],
];
const SELINUX_TYPES: Allowed = [
  [0, /^(container(_init|_kvm)?_t)?$/],
  [31, /^container_engine_t$/],
];

const allows = (allowed: Allowed, { version }: Subject, value = '') =>
  allowed.some(([since, pattern]) => version >= since && pattern.test(value));
const unconfined = (profile: { type: string } | undefined) =>
  profile && !['RuntimeDefault', 'Localhost'].includes(profile.type) && profile.type;

function badAnnotations(
  { annotations }: Subject,
  applies: (key: string) => boolean,
  allowed: RegExp,
): string[] {
  return Object.entries(annotations)
    .filter(([key, value]) => applies(key) && !allowed.test(value))
    .map(([key, value]) => `${key}=${JSON.stringify(value)}`)
    .sort();
}

export function addedCapabilities(subject: Subject, allowed: readonly string[]): string | undefined {
  const found = inContainerContexts(subject, ({ capabilities }) =>
    capabilities?.add?.filter((one) => !allowed.includes(one)),
  );
  return (
    found && `${found.subjects} must not include ${quoted(found.values)} in securityContext.capabilities.add`
  );
}

/** The checks, in the order in which their messages are reported. */
export const BASELINE = {
  appArmor(subject) {
    const fields = inAllContexts(subject, ({ appArmorProfile }) => unconfined(appArmorProfile));
    const applies = (key: string) => key.startsWith('container.apparmor.security.beta.kubernetes.io/');
    const annotations = badAnnotations(subject, applies, /^$|^runtime\/default$|^localhost\//);
    const values = [...(fields?.values ?? []), ...annotations];
    if (values.length === 0) return undefined;
    const subjects = [fields?.subjects, annotations.length > 0 && plural('annotation', annotations)].filter(
      Boolean,
    );
    return [
      plural('forbidden AppArmor profile', values),
      `${subjects.join(' and ')} must not set AppArmor profile type to ${quoted(values)}`,
    ];
  },
  capabilities(subject) {
    const detail = addedCapabilities(subject, DEFAULT_CAPABILITIES);
    return detail ? ['non-default capabilities', detail] : undefined;
  },
  hostNamespaces({ spec }) {
    const shared = (['hostNetwork', 'hostPID', 'hostIPC'] as const).filter((field) => spec[field]);
    return shared.length > 0
      ? ['host namespaces', shared.map((field) => `${field}=true`).join(', ')]
      : undefined;
  },
  volumes({ spec }) {
    const found = offence('volume', spec.volumes, ({ hostPath }) => hostPath !== undefined);
    return found && ['hostPath volumes', found.subjects];
  },
  hostPorts({ containers }) {
    const found = offence('container', containers, ({ ports }) =>
      ports?.map(({ hostPort }) => String(hostPort || '')),
    );
    return (
      found && [
        'hostPort',
        `${found.subjects} ${found.uses} ${plural('hostPort', found.values)} ${found.values.join(', ')}`,
      ]
    );
  },
  probeHosts({ containers, version }) {
    if (version < 34) return undefined;
    const sorted = containers.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    const found = offence('container', sorted, ({ livenessProbe, readinessProbe, startupProbe, lifecycle }) =>
      [livenessProbe, readinessProbe, startupProbe, lifecycle?.postStart, lifecycle?.preStop].flatMap(
        (action) => [action?.httpGet?.host, action?.tcpSocket?.host],
      ),
    );
    const reason = 'probe or lifecycle host';
    return (
      found && [
        reason,
        `${found.subjects} ${found.uses} ${plural(reason, found.values)} ${quoted(found.values)}`,
      ]
    );
  },
  privileged(subject) {
    const found = inContainerContexts(subject, ({ privileged }) => privileged);
    return found && ['privileged', `${found.subjects} must not set securityContext.privileged=true`];
  },
  procMount(subject) {
    const found = inContainerContexts(subject, ({ procMount }) => procMount !== 'Default' && procMount);
    return (
      found && [
        'procMount',
        `${found.subjects} must not set securityContext.procMount to ${quoted(found.values)}`,
      ]
    );
  },
  seLinux(subject) {
    const badType = (type?: string) => !allows(SELINUX_TYPES, subject, type) && type;
    const found = inAllContexts(subject, ({ seLinuxOptions: set }) => [
      badType(set?.type),
      set?.user,
      set?.role,
    ]);
    if (!found) return undefined;
    const types = inAllContexts(subject, ({ seLinuxOptions }) => badType(seLinuxOptions?.type))?.values;
    const details = (['user', 'role'] as const)
      .filter((field) => inAllContexts(subject, ({ seLinuxOptions }) => seLinuxOptions?.[field]))
      .map((field) => `${field} may not be set`);
    if (types) details.unshift(`${plural('type', types)} ${quoted(types)}`);
    return [
      'seLinuxOptions',
      `${found.subjects} set forbidden securityContext.seLinuxOptions: ${details.join('; ')}`,
    ];
  },
  seccomp(subject) {
    if (subject.version >= 19) {
      const found = inAllContexts(subject, ({ seccompProfile }) => unconfined(seccompProfile));
      return (
        found && [
          'seccompProfile',
          `${found.subjects} must not set securityContext.seccompProfile.type to ${quoted(found.values)}`,
        ]
      );
    }
    const domain = 'seccomp.security.alpha.kubernetes.io';
    const keys = [`${domain}/pod`, ...subject.containers.map(({ name }) => `container.${domain}/${name}`)];
    const found = badAnnotations(
      subject,
      (key) => keys.includes(key),
      /^(runtime|docker)\/default$|^localhost\//,
    );
    return found.length > 0
      ? ['seccompProfile', `forbidden ${plural('annotation', found)} ${found.join(', ')}`]
      : undefined;
  },
  sysctls(subject) {
    const names = (subject.spec.securityContext?.sysctls ?? []).map(({ name }) => name);
    const found = names.filter((name) => !allows(SYSCTLS, subject, name));
    return found.length > 0 ? ['forbidden sysctls', found.join(', ')] : undefined;
  },
  hostProcess(subject) {
    const found = inAllContexts(subject, ({ windowsOptions }) => windowsOptions?.hostProcess === true);
    return (
      found && [
        'hostProcess',
        `${found.subjects} must not set securityContext.windowsOptions.hostProcess=true`,
      ]
    );
  },
} satisfies Record<string, Check>;
