// The security contexts of a pod and its containers: users, capabilities and security profiles.
import type * as t from 'io-ts';
import { meta } from '../meta.ts';
import { anyText, choice, flag, int64, text } from '../scalars.ts';
import { list, struct } from '../shape.ts';

export const seLinuxOptions = struct(
  'SELinuxOptions',
  {},
  {
    level: meta(text, 'The level in the label, such as s0:c1,c2.'),
    role: meta(text, 'The role in the label.'),
    type: meta(text, 'The type in the label, such as container_t.'),
    user: meta(text, 'The user in the label.'),
  },
);

const profileType = choice('Localhost', 'RuntimeDefault', 'Unconfined');

export const seccompProfile = struct(
  'SeccompProfile',
  { type: meta(profileType, 'Which kind of profile is used.') },
  { localhostProfile: meta(text, "A file below the node's profile directory; with Localhost only.") },
);

export const appArmorProfile = struct(
  'AppArmorProfile',
  { type: meta(profileType, 'Which kind of profile is used.') },
  { localhostProfile: meta(text, 'A profile loaded on the node; with Localhost only.') },
);

export const windowsOptions = struct(
  'WindowsSecurityContextOptions',
  {},
  { gmsaCredentialSpec: text, gmsaCredentialSpecName: text, hostProcess: flag, runAsUserName: text },
);

export const capabilities = struct(
  'Capabilities',
  {},
  {
    add: meta(list(text), { description: 'Capabilities to add.', listType: 'atomic' }),
    drop: meta(list(text), {
      description: 'Capabilities to drop; ALL drops every one.',
      listType: 'atomic',
    }),
  },
);

const identity = {
  runAsUser: meta(int64, 'User id of the first process.'),
  runAsGroup: meta(int64, 'Group id of the first process.'),
  runAsNonRoot: meta(flag, 'True refuses to start as user 0.'),
  seLinuxOptions: meta(seLinuxOptions, 'The SELinux label of the processes.'),
  seccompProfile: meta(seccompProfile, 'Limits the system calls that the processes can make.'),
  appArmorProfile: meta(appArmorProfile, 'The AppArmor profile to run under.'),
  windowsOptions,
};

export const securityContext = struct(
  'SecurityContext',
  {},
  {
    ...identity,
    allowPrivilegeEscalation: meta(flag, 'False sets no_new_privs.'),
    capabilities: meta(capabilities, 'Linux capabilities to add to the default set, or to drop from it.'),
    privileged: meta(flag, 'True gives the container the rights of root on the node.'),
    procMount: meta(
      choice('Default', 'Unmasked'),
      'Default hides the sensitive parts of /proc. Unmasked is not supported.',
    ),
    readOnlyRootFilesystem: meta(flag, 'True makes the root file system read-only.'),
  },
);

const sysctl = struct(
  'Sysctl',
  {
    name: meta(text, 'A kernel parameter, such as net.ipv4.tcp_syncookies.'),
    value: meta(anyText, 'Its value in the pod.'),
  },
  {},
);

export const podSecurityContext = struct(
  'PodSecurityContext',
  {},
  {
    ...identity,
    fsGroup: meta(int64, 'Group that owns the volumes.'),
    fsGroupChangePolicy: meta(
      choice('OnRootMismatch', 'Always'),
      'With OnRootMismatch, a volume whose top directory already has the right group and mode is left alone.',
    ),
    seLinuxChangePolicy: choice('MountOption', 'Recursive'),
    supplementalGroups: meta(list(int64), { description: 'Supplemental groups.', listType: 'atomic' }),
    supplementalGroupsPolicy: meta(
      choice('Merge', 'Strict'),
      'Merge adds the groups that the image gives the user. Strict is not supported.',
    ),
    sysctls: meta(list(sysctl), { description: 'Kernel parameters of the sandbox.', listType: 'atomic' }),
  },
);

export type SecurityContext = t.TypeOf<typeof securityContext>;
export type PodSecurityContext = t.TypeOf<typeof podSecurityContext>;
