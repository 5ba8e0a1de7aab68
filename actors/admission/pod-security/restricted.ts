// The checks that the restricted Pod Security Standard adds to the baseline. Kubernetes exempts Windows pods from some;
// every node here runs Linux, so `spec.os` exempts nothing.
import { sourcesOf } from '../../../schemas/pod/volume.ts';
import { addedCapabilities, BASELINE } from './baseline.ts';
import { type Check, inAllContexts, inContainerContexts, offence, plural, quoted } from './subject.ts';

const ALLOWED_VOLUMES =
  'configMap csi downwardAPI emptyDir ephemeral image persistentVolumeClaim projected secret'.split(' ');

interface RestrictedCheck {
  /** The first minor version of the standard that includes this check. */
  readonly since: number;
  readonly replaces?: Check;
  readonly check: Check;
}

/** The checks, in the order in which their messages are reported. */
export const RESTRICTED: readonly RestrictedCheck[] = [
  {
    since: 8,
    check(subject) {
      const found = inContainerContexts(subject, (context) => context.allowPrivilegeEscalation !== false);
      return (
        found && [
          'allowPrivilegeEscalation != false',
          `${found.subjects} must set securityContext.allowPrivilegeEscalation=false`,
        ]
      );
    },
  },
  {
    since: 22,
    replaces: BASELINE.capabilities,
    check(subject) {
      const kept = inContainerContexts(subject, ({ capabilities }) => !capabilities?.drop?.includes('ALL'));
      const details = [
        kept && `${kept.subjects} must set securityContext.capabilities.drop=["ALL"]`,
        addedCapabilities(subject, ['NET_BIND_SERVICE']),
      ].filter(Boolean);
      return details.length > 0 ? ['unrestricted capabilities', details.join('; ')] : undefined;
    },
  },
  {
    since: 0,
    replaces: BASELINE.volumes,
    check({ spec }) {
      const found = offence('volume', spec.volumes, (volume) =>
        sourcesOf(volume).filter((source) => !ALLOWED_VOLUMES.includes(source)),
      );
      if (!found) return undefined;
      const { subjects, uses, values } = found;
      return [
        'restricted volume types',
        `${subjects} ${uses} ${plural('restricted volume type', values)} ${quoted(values)}`,
      ];
    },
  },
  {
    since: 0,
    check(subject) {
      const reason = 'runAsNonRoot != true';
      const root = inAllContexts(subject, ({ runAsNonRoot }) => runAsNonRoot === false);
      if (root) return [reason, `${root.subjects} must not set securityContext.runAsNonRoot=false`];
      if (subject.spec.securityContext?.runAsNonRoot) return undefined;
      const unset = inContainerContexts(subject, ({ runAsNonRoot }) => !runAsNonRoot);
      return unset && [reason, `pod or ${unset.subjects} must set securityContext.runAsNonRoot=true`];
    },
  },
  {
    since: 23,
    check(subject) {
      const found = inAllContexts(subject, ({ runAsUser }) => runAsUser === 0);
      return found && ['runAsUser=0', `${found.subjects} must not set runAsUser=0`];
    },
  },
  {
    since: 19,
    replaces: BASELINE.seccomp,
    check(subject) {
      const unconfined = BASELINE.seccomp(subject);
      if (unconfined || subject.spec.securityContext?.seccompProfile) return unconfined;
      const unset = inContainerContexts(subject, ({ seccompProfile }) => !seccompProfile);
      return (
        unset && [
          'seccompProfile',
          `pod or ${unset.subjects} must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost"`,
        ]
      );
    },
  },
];
