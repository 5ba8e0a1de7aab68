// Fields that the API stores but Troupe does not honour. Decoding one that is set adds a warning to the response.
// specs/unit/schemas/unsupported-fields.spec.ts fails for a field that is neither listed here nor read anywhere.

export interface Unsupported {
  readonly warning: string;
  /** Whether this decoded value uses the unsupported feature. */
  readonly isUsed: (value: unknown) => boolean;
  /** The agent does not start a container whose pod or own spec uses the feature. */
  readonly isBlocking?: boolean;
}

const isSet = (value: unknown): boolean =>
  typeof value === 'object' && value !== null ? Object.values(value).some(isSet) : Boolean(value);
const always = (): boolean => true;
const is = (unsupported: unknown) => (value: unknown) => value === unsupported;

function unsupported(consequence: string, isUsed: Unsupported['isUsed'] = isSet): Unsupported {
  return { warning: `not supported by Troupe: ${consequence}`, isUsed };
}

/** The warning for an object that Kubernetes acts on, but Troupe does not. */
export function onlyStored(what: string, consequence: string): string {
  return `Troupe only stores ${what}: ${consequence}`;
}

const blocks = (isUsed?: Unsupported['isUsed']): Unsupported => ({
  ...unsupported('containers will not start', isUsed),
  isBlocking: true,
});
const IGNORED = unsupported('the field has no effect');
const NEEDS_SIDECARS = unsupported("the field has no effect unless a CSI driver's sidecars apply it");

const IN_TREE_DRIVERS = Object.fromEntries(
  `awsElasticBlockStore azureDisk azureFile cephfs cinder fc flexVolume flocker gcePersistentDisk gitRepo glusterfs
  iscsi photonPersistentDisk portworxVolume quobyte rbd scaleIO storageos vsphereVolume`
    .split(/\s+/)
    .map((name) => [name, unsupported('the volume cannot be mounted; use a CSI driver', always)]),
);
const CONFINEMENT = { windowsOptions: blocks() };

/** By the name of the Kubernetes type, then of the field. */
export const UNSUPPORTED_FIELDS: Readonly<Record<string, Readonly<Record<string, Unsupported>>>> = {
  PodSpec: {
    hostnameOverride: blocks(always),
    hostUsers: blocks(is(false)),
    resourceClaims: blocks(),
    workloadRef: IGNORED,
  },
  PodOS: { name: unsupported('nodes run Linux, and will reject the pod', is('windows')) },
  PodSecurityContext: {
    ...CONFINEMENT,
    seLinuxChangePolicy: IGNORED,
    supplementalGroupsPolicy: blocks(is('Strict')),
  },
  SecurityContext: { ...CONFINEMENT, procMount: blocks(is('Unmasked')) },
  ContainerRestartRule: { action: blocks((action) => action !== 'Restart') },
  EnvVarSource: { fileKeyRef: blocks() },
  Lifecycle: { stopSignal: blocks(always) },
  LifecycleHandler: { tcpSocket: unsupported('the hook fails, as in Kubernetes') },
  ResourceRequirements: { claims: blocks() },
  VolumeMount: { recursiveReadOnly: blocks(is('Enabled')) },
  Volume: { ...IN_TREE_DRIVERS, image: blocks(always) },
  EmptyDirVolumeSource: { medium: blocks((medium) => medium !== '' && medium !== 'Memory') },
  VolumeProjection: { clusterTrustBundle: blocks(), podCertificate: blocks() },
  PersistentVolumeClaimSpec: { volumeAttributesClassName: NEEDS_SIDECARS },
  PersistentVolumeSpec: {
    ...IN_TREE_DRIVERS,
    persistentVolumeReclaimPolicy: unsupported('Recycle is treated as Retain', is('Recycle')),
    volumeAttributesClassName: NEEDS_SIDECARS,
  },
  CSIDriverSpec: { nodeAllocatableUpdatePeriodSeconds: IGNORED, seLinuxMount: IGNORED },
  ServicePort: { protocol: unsupported('SCTP is not proxied', is('SCTP')) },
  EndpointSlice: { addressType: unsupported('only IPv4 endpoints are proxied', (type) => type !== 'IPv4') },
  Endpoint: { deprecatedTopology: IGNORED },
  ValidatingAdmissionPolicySpec: {
    auditAnnotations: unsupported('the audit log has no admission annotations'),
  },
  ValidatingAdmissionPolicyBindingSpec: {
    validationActions: unsupported(
      'the audit log has no admission annotations, so Audit has no effect',
      (actions) => (actions as string[]).includes('Audit'),
    ),
  },
  NodeSpec: { configSource: IGNORED, externalID: IGNORED },
};
