// The lifecycle of CSI volumes: attached by the controller, staged once per node and published for each pod, then
// undone in reverse order. Steps that a driver does not support are skipped. `isOfPod` marks an inline ephemeral
// volume, and `lostMachines` lists the CSI node IDs of lost nodes that still have a volume attached.
import { mkdir, readdir } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import type { NodeVolume, VolumeStats, VolumeUse } from '../../../actors/node/ports/storage.ts';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import { isMounted } from '../../../messaging/system/mounts.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type {
  Expand,
  ExpandAnswer,
  Provision,
  ProvisionAnswer,
  Unprovision,
} from '../../../schemas/protocols/volume.ts';
import { type PublishedAt, type StagedAt, unbind, type VolumeKind } from '../real-kinds.ts';
import { isAttachedByAgent, withControllerHint } from './attaching.ts';
import { type CsiDriver, CsiFailedPrecondition, hasTopologyConstraints, type Wire } from './driver.ts';
import type { DriverSecrets } from './secrets.ts';
import { checkContent, contentSource, deleteUnusableVolume } from './snapshots.ts';

const PRIVATE_MODE = 0o700;
const STAGE_CAPABILITY = 'node/STAGE_UNSTAGE_VOLUME';
const CONTROLLER_EXPAND_CAPABILITY = 'controller/EXPAND_VOLUME';
const NODE_EXPAND_CAPABILITY = 'node/EXPAND_VOLUME';
const FS_TYPE = 'csi.storage.k8s.io/fstype';
/** Class parameters with this prefix are reserved for the cluster and not passed to the driver. */
const RESERVED_PREFIX = 'csi.storage.k8s.io/';
const MODES: Readonly<Record<string, string>> = {
  ReadWriteMany: 'MULTI_NODE_MULTI_WRITER',
  ReadOnlyMany: 'MULTI_NODE_READER_ONLY',
  ReadWriteOnce: 'SINGLE_NODE_WRITER',
  ReadWriteOncePod: 'SINGLE_NODE_WRITER',
};

/** The `csi` source of a PersistentVolume. */
type CsiSource = {
  readonly driver: string;
  readonly volumeHandle: string;
  readonly fsType?: string;
  readonly readOnly?: boolean;
  readonly volumeAttributes?: Readonly<Record<string, string>>;
};

interface AccessType {
  readonly isBlock: boolean;
  readonly fsType: string | undefined;
  readonly mountOptions: readonly string[] | undefined;
}

const sourceOf = ({ source }: Pick<NodeVolume, 'source'>) => source.csi as CsiSource;

function capability(mode: string, { isBlock, fsType = '', mountOptions = [] }: AccessType): Wire {
  const access = isBlock ? { block: {} } : { mount: { fsType, mountFlags: mountOptions } };
  return { ...access, accessMode: { mode } };
}

function capabilityOf(volume: NodeVolume): Wire {
  const { isBlock, mountOptions, accessModes } = volume;
  const mode = Object.keys(MODES).find((one) => accessModes.includes(one)) ?? 'ReadWriteOnce';
  return capability(MODES[mode]!, { isBlock, mountOptions, fsType: sourceOf(volume).fsType });
}

export class CsiVolumes implements VolumeKind {
  private readonly driverNamed: (name: string) => CsiDriver;
  private readonly secrets: DriverSecrets;
  /** The publish context of each volume, which a driver's controller passes to its node service. */
  private readonly contexts = new Map<string, Wire>();
  /** The size to which this agent has expanded each staged volume. A driver may refuse to repeat that while in use. */
  private readonly expandedBytes = new Map<string, number>();

  constructor(driverNamed: (name: string) => CsiDriver, secrets: DriverSecrets) {
    this.driverNamed = driverNamed;
    this.secrets = secrets;
  }

  async provision(request: Provision): Promise<ProvisionAnswer> {
    const { provisioner, name, sizeBytes, volumeMode, accessModes, mountOptions, secrets } = request;
    const driver = this.driverNamed(provisioner);
    const { [FS_TYPE]: fsType = 'ext4' } = request.parameters;
    const parameters = Object.entries(request.parameters).filter(([key]) => !key.startsWith(RESERVED_PREFIX));
    const isBlock = volumeMode === 'Block';
    const { topology: nodeTopology } = driver;
    const { volume } = await driver.controller('createVolume', {
      name,
      capacityRange: { requiredBytes: sizeBytes },
      volumeCapabilities: accessModes.map((mode) =>
        capability(MODES[mode] ?? mode, { isBlock, fsType, mountOptions }),
      ),
      parameters: { ...Object.fromEntries(parameters), ...createMetadata(request) },
      secrets,
      volumeContentSource: contentSource(driver, request),
      ...(hasTopologyConstraints(driver) && {
        accessibilityRequirements: { requisite: [nodeTopology], preferred: [nodeTopology] },
      }),
    });
    // A retry with the same name may return the ID.
    if (!volume?.volumeId)
      throw new TroupeError('INTERNAL', 'createVolume: the driver returned no volume ID');
    await checkContent(driver, request, volume);
    const { volumeId, volumeContext, capacityBytes, accessibleTopology } = volume;
    if (capacityBytes > 0 && capacityBytes < sizeBytes) {
      await deleteUnusableVolume(driver, { volumeId, secrets });
      const sizes = `capacity ${capacityBytes} less than requested capacity ${sizeBytes}`;
      throw new VolumeProblem(`created volume ${sizes}`);
    }
    const csi = {
      driver: provisioner,
      volumeHandle: volumeId,
      ...(!isBlock && { fsType }),
      volumeAttributes: volumeContext,
    };
    const allSegments = accessibleTopology.map(({ segments }: Wire) => segments);
    const topology = allSegments.filter((segments: Wire) => Object.keys(segments).length > 0);
    const result = { done: true, capacityBytes: capacityBytes || sizeBytes, source: { csi } } as const;
    return { ...result, isOnNode: false, ...(topology.length > 0 && { topology }) };
  }

  async unprovision(request: Unprovision): Promise<void> {
    const { driver, volumeHandle: volumeId } = sourceOf(request);
    await this.detachFrom(request.lostMachines ?? [], request, request.attachSecrets ?? {});
    await this.driverNamed(driver).controller('deleteVolume', { volumeId, secrets: request.secrets });
  }

  /** `target` is the volume's path in one of this node's pods, or undefined if no pod uses it. */
  async expand(request: Expand, at: StagedAt & Partial<PublishedAt>): Promise<ExpandAnswer> {
    const { name, source, volumeMode, accessModes = [], mountOptions = [] } = request;
    const volume = { name, source, accessModes, mountOptions, isBlock: volumeMode === 'Block' };
    const driver = this.driverNamed(sourceOf(volume).driver);
    const expanded = await expandOnController(driver, volume, request);
    const capacityBytes = expanded.capacityBytes || request.sizeBytes;
    if (!expanded.nodeExpansionRequired || !driver.capabilities.has(NODE_EXPAND_CAPABILITY))
      return { done: true, capacityBytes };
    const deferred = { capacityBytes, isNodeExpansionDeferred: true };
    const path = expandsWhenStaged(driver, volume) ? at.staged : at.target;
    if (path === undefined || sourceOf(volume).readOnly || !(await exists(path)))
      return { done: true, ...deferred };
    const isDone =
      (this.expandedBytes.get(name) ?? 0) >= capacityBytes ||
      (await this.expandOnNode(driver, { ...volume, nodeExpansionBytes: capacityBytes }, path, at));
    return isDone
      ? { done: true, capacityBytes, isExpandedOnNode: true }
      : { done: false, isInUse: true, ...deferred };
  }

  async stage(volume: NodeVolume, { staged }: StagedAt): Promise<void> {
    // Inline ephemeral volumes are only published, not attached or staged.
    if (volume.isOfPod) return;
    const source = sourceOf(volume);
    const { driver: name, volumeHandle: volumeId, volumeAttributes = {}, readOnly = false } = source;
    const driver = this.driverNamed(name);
    const shared = { volumeId, volumeCapability: capabilityOf(volume), volumeContext: volumeAttributes };
    if (volume.publishContext) this.contexts.set(volume.name, volume.publishContext);
    if (isAttachedByAgent(driver, volume)) {
      const secrets = await this.secrets.read(source, 'controllerPublishSecretRef');
      // Without this capability CSI requires false here; NodePublishVolume still mounts read-only.
      const readonly = readOnly && driver.capabilities.has('controller/PUBLISH_READONLY');
      const attached = { ...shared, nodeId: driver.nodeId, readonly, secrets };
      const { publishContext } = await driver.controller('controllerPublishVolume', attached);
      this.contexts.set(volume.name, publishContext);
    }
    if (!driver.capabilities.has(STAGE_CAPABILITY)) return;
    if (!(await exists(staged))) await mkdir(staged, { recursive: true, mode: PRIVATE_MODE });
    const publishContext = this.contexts.get(volume.name) ?? {};
    const secrets = await this.secrets.read(source, 'nodeStageSecretRef');
    const stage = { ...shared, publishContext, secrets, stagingTargetPath: staged };
    await driver.node('nodeStageVolume', stage).catch((error: unknown) => {
      throw withControllerHint(driver, error);
    });
    if (!readOnly && expandsWhenStaged(driver, volume))
      await this.expandOnNode(driver, volume, staged, { staged });
  }

  async publish(volume: NodeVolume, at: PublishedAt, use: VolumeUse): Promise<void> {
    const source = sourceOf(volume);
    const isReadOnly = use.isReadOnly || source.readOnly === true;
    if (use.isRepublished || !(await isMounted(at.target)))
      await this.mount(volume, at, { ...use, isReadOnly });
    if (volume.nodeExpansionBytes === undefined || isReadOnly) return;
    const driver = this.driverNamed(source.driver);
    if (!expandsWhenStaged(driver, volume)) await this.expandOnNode(driver, volume, at.target, at);
  }

  private async mount(
    volume: NodeVolume,
    { staged, target }: PublishedAt,
    { isReadOnly: readonly, attributes }: VolumeUse,
  ): Promise<void> {
    const source = sourceOf(volume);
    const { driver: name, volumeHandle, volumeAttributes = {} } = source;
    const driver = this.driverNamed(name);
    const isStaged = !volume.isOfPod && driver.capabilities.has(STAGE_CAPABILITY);
    await mkdir(dirname(target), { recursive: true, mode: PRIVATE_MODE });
    await driver.node('nodePublishVolume', {
      volumeId: volumeHandle,
      publishContext: this.contexts.get(volume.name) ?? {},
      stagingTargetPath: isStaged ? staged : '',
      targetPath: target,
      volumeCapability: capabilityOf(volume),
      readonly,
      secrets: await this.secrets.read(source, 'nodePublishSecretRef'),
      volumeContext: { ...volumeAttributes, ...attributes },
    });
  }

  /** Returns the usage that the driver reports, or undefined if it has no volume statistics. */
  async stats(volume: NodeVolume, volumePath: string): Promise<VolumeStats | undefined> {
    const { driver: name, volumeHandle: volumeId } = sourceOf(volume);
    const driver = this.driverNamed(name);
    if (!driver.capabilities.has('node/GET_VOLUME_STATS')) return undefined;
    const { usage = [] } = await driver.node('nodeGetVolumeStats', { volumeId, volumePath });
    const [bytes, inodes] = ['BYTES', 'INODES'].map((wanted) =>
      usage.find(({ unit }: Wire) => unit === wanted),
    );
    if (!bytes) return undefined;
    // Protocol Buffers omit a field that is 0.
    return {
      capacityBytes: bytes.total ?? 0,
      availableBytes: bytes.available ?? 0,
      usedBytes: bytes.used ?? 0,
      ...(inodes && {
        inodes: inodes.total ?? 0,
        inodesFree: inodes.available ?? 0,
        inodesUsed: inodes.used ?? 0,
      }),
    };
  }

  async unpublish(volume: NodeVolume, { target }: { target: string }): Promise<void> {
    const { driver, volumeHandle: volumeId } = sourceOf(volume);
    await this.driverNamed(driver).node('nodeUnpublishVolume', { volumeId, targetPath: target });
    await unbind(target);
  }

  async unstage(volume: NodeVolume, { staged }: { staged: string }): Promise<void> {
    if (volume.isOfPod) return;
    const { driver: name, volumeHandle: volumeId } = sourceOf(volume);
    const driver = this.driverNamed(name);
    if (driver.capabilities.has(STAGE_CAPABILITY)) {
      await driver.node('nodeUnstageVolume', { volumeId, stagingTargetPath: staged });
      await unbind(staged);
    }
    if (isAttachedByAgent(driver, volume)) await this.detachFrom([driver.nodeId!], volume);
    this.contexts.delete(volume.name);
    this.expandedBytes.delete(volume.name);
  }

  /**
   * Detaches the volume from the nodes with these CSI node IDs. Idempotent. `knownSecrets` is the Secret's data, if the
   * caller has it.
   */
  async detachFrom(
    nodeIds: readonly string[],
    volume: Pick<NodeVolume, 'source'>,
    knownSecrets?: Readonly<Record<string, string>>,
  ): Promise<void> {
    if (nodeIds.length === 0) return;
    const source = sourceOf(volume);
    const { driver: name, volumeHandle: volumeId } = source;
    const driver = this.driverNamed(name);
    const secrets =
      knownSecrets ?? (await this.secrets.read(source, 'controllerPublishSecretRef').catch(withoutSecrets));
    for (const nodeId of nodeIds) {
      await driver.controller('controllerUnpublishVolume', { volumeId, nodeId, secrets });
    }
  }

  /** Calls NodeExpandVolume if the volume needs it. False if the driver cannot expand it while it is in use. */
  private async expandOnNode(
    driver: CsiDriver,
    volume: NodeVolume,
    volumePath: string,
    { staged }: StagedAt,
  ): Promise<boolean> {
    if (volume.nodeExpansionBytes === undefined || !driver.capabilities.has(NODE_EXPAND_CAPABILITY))
      return true;
    const source = sourceOf(volume);
    const expandRequest = {
      volumeId: source.volumeHandle,
      capacityRange: { requiredBytes: volume.nodeExpansionBytes },
      volumeCapability: capabilityOf(volume),
      volumePath,
      stagingTargetPath: driver.capabilities.has(STAGE_CAPABILITY) ? staged : '',
      secrets: await this.secrets.read(source, 'nodeExpandSecretRef'),
    };
    try {
      await driver.node('nodeExpandVolume', expandRequest);
      this.expandedBytes.set(volume.name, volume.nodeExpansionBytes);
      return true;
    } catch (error) {
      if (error instanceof CsiFailedPrecondition) return false;
      throw error;
    }
  }
}

/** The parameters that external-provisioner adds with `--extra-create-metadata`. */
function createMetadata({ name, claim }: Provision): Record<string, string> {
  return {
    [`${RESERVED_PREFIX}pv/name`]: name,
    ...(claim && {
      [`${RESERVED_PREFIX}pvc/name`]: claim.name,
      [`${RESERVED_PREFIX}pvc/namespace`]: claim.namespace,
    }),
  };
}

/** A block volume is a device only at its target path, so it is expanded after it is published. */
function expandsWhenStaged({ capabilities: can }: CsiDriver, { isBlock }: NodeVolume): boolean {
  return can.has(STAGE_CAPABILITY) && !isBlock;
}

/** Returns the ControllerExpandVolume response, or its equivalent if only the node has work to do. */
async function expandOnController(
  { name, capabilities: can, controller }: CsiDriver,
  volume: NodeVolume,
  { sizeBytes, secrets, isAttached, deferredBytes = 0 }: Expand,
): Promise<Wire> {
  if (deferredBytes >= sizeBytes) return { capacityBytes: deferredBytes, nodeExpansionRequired: true };
  if (!can.has(CONTROLLER_EXPAND_CAPABILITY)) {
    if (can.has(NODE_EXPAND_CAPABILITY)) return { nodeExpansionRequired: true };
    throw new VolumeProblem(`CSI driver ${name} does not support volume expansion`);
  }
  if (isAttached && can.has('plugin/OFFLINE') && !can.has('plugin/ONLINE')) {
    throw new VolumeProblem(
      `CSI driver ${name} supports only offline expansion: stop the pods that use the volume`,
    );
  }
  return controller('controllerExpandVolume', {
    volumeId: sourceOf(volume).volumeHandle,
    capacityRange: { requiredBytes: sizeBytes },
    volumeCapability: capabilityOf(volume),
    secrets,
  });
}

/** Lists the parent directory instead of accessing the path, which blocks if a network server is unreachable. */
export async function exists(path: string): Promise<boolean> {
  const siblings = await readdir(dirname(path)).catch((): string[] => []);
  return siblings.includes(basename(path));
}

/**
 * Continues without the Secret if it was deleted or is no longer readable, so that this does not block detaching. The
 * driver decides whether it is needed.
 */
function withoutSecrets(error: unknown): Readonly<Record<string, string>> {
  if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
  return {};
}
