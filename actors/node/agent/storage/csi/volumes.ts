// Volumes of CSI drivers, in the order that CSI asks for: attached by the controller, staged once on the machine,
// published for each pod; and back. A driver that has no such step is not asked for it.
import { mkdir, readdir } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { hasCode, TroupeError } from '../../../../../schemas/errors.ts';
import type {
  Expand,
  ExpandAnswer,
  Provision,
  ProvisionAnswer,
  Unprovision,
} from '../../../../volume/protocol.ts';
import { isMounted } from '../../runtime/mounts.ts';
import { VolumeProblem } from '../../volumes/port.ts';
import type { MachineVolume, VolumeUse } from '../port.ts';
import { type PublishedAt, type StagedAt, unbind, type VolumeKind } from '../real-kinds.ts';
import { ATTACHES, type CsiDriver, isBound, NotWhereItIs, type Wire } from './driver.ts';
import type { DriverSecrets } from './secrets.ts';
import { checkContent, contentSource, takeBack } from './snapshots.ts';

const PRIVATE = 0o700;
const STAGES = 'node/STAGE_UNSTAGE_VOLUME';
const FS_TYPE = 'csi.storage.k8s.io/fstype';
/** Parameters of a class that are for the cluster and not for the driver. */
const RESERVED = 'csi.storage.k8s.io/';
const MODES: Readonly<Record<string, string>> = {
  ReadWriteMany: 'MULTI_NODE_MULTI_WRITER',
  ReadOnlyMany: 'MULTI_NODE_READER_ONLY',
  ReadWriteOnce: 'SINGLE_NODE_WRITER',
  ReadWriteOncePod: 'SINGLE_NODE_WRITER',
};

/** What a PersistentVolume says of a volume of a driver. */
interface CsiSource {
  readonly driver: string;
  readonly volumeHandle: string;
  readonly fsType?: string;
  readonly readOnly?: boolean;
  readonly volumeAttributes?: Readonly<Record<string, string>>;
}

interface Wanted {
  readonly isBlock: boolean;
  readonly fsType: string | undefined;
  readonly mountOptions: readonly string[] | undefined;
}

const sourceOf = ({ source }: Pick<MachineVolume, 'source'>) => source.csi as unknown as CsiSource;

function capability(mode: string, { isBlock, fsType = '', mountOptions = [] }: Wanted): Wire {
  const access = isBlock ? { block: {} } : { mount: { fsType, mountFlags: mountOptions } };
  return { ...access, accessMode: { mode } };
}

function capabilityOf(volume: MachineVolume): Wire {
  const { isBlock, mountOptions, accessModes } = volume;
  const mode = Object.keys(MODES).find((one) => accessModes.includes(one)) ?? 'ReadWriteOnce';
  return capability(MODES[mode]!, { isBlock, mountOptions, fsType: sourceOf(volume).fsType });
}

export class CsiVolumes implements VolumeKind {
  private readonly driverNamed: (name: string) => CsiDriver;
  private readonly secrets: DriverSecrets;
  /** What a driver's controller tells its node of a volume. */
  private readonly contexts = new Map<string, Wire>();

  constructor(driverNamed: (name: string) => CsiDriver, secrets: DriverSecrets) {
    this.driverNamed = driverNamed;
    this.secrets = secrets;
  }

  async provision(order: Provision): Promise<ProvisionAnswer> {
    const { provisioner, name, sizeBytes, volumeMode, accessModes, mountOptions, secrets } = order;
    const driver = this.driverNamed(provisioner);
    const { [FS_TYPE]: fsType = 'ext4' } = order.parameters;
    const parameters = Object.entries(order.parameters).filter(([key]) => !key.startsWith(RESERVED));
    const isBlock = volumeMode === 'Block';
    const { topology: here } = driver;
    const { volume } = await driver.controller('createVolume', {
      name,
      capacityRange: { requiredBytes: sizeBytes },
      volumeCapabilities: accessModes.map((mode) =>
        capability(MODES[mode] ?? mode, { isBlock, fsType, mountOptions }),
      ),
      parameters: Object.fromEntries(parameters),
      secrets,
      volumeContentSource: contentSource(driver, order),
      ...(isBound(driver) && { accessibilityRequirements: { requisite: [here], preferred: [here] } }),
    });
    // Asked again under the same name it may say which.
    if (!volume?.volumeId)
      throw new TroupeError('INTERNAL', 'createVolume: the driver returned no volume ID');
    await checkContent(driver, order, volume);
    const { volumeId, volumeContext, capacityBytes, accessibleTopology } = volume;
    if (capacityBytes > 0 && capacityBytes < sizeBytes) {
      await takeBack(driver, { volumeId, secrets });
      const sizes = `capacity ${capacityBytes} less than requested capacity ${sizeBytes}`;
      throw new VolumeProblem(`created volume ${sizes}`);
    }
    const csi = {
      driver: provisioner,
      volumeHandle: volumeId,
      ...(!isBlock && { fsType }),
      volumeAttributes: volumeContext,
    };
    const places = accessibleTopology.map(({ segments }: Wire) => segments);
    const topology = places.filter((segments: Wire) => Object.keys(segments).length > 0);
    const made = { done: true, capacityBytes: capacityBytes || sizeBytes, source: { csi } } as const;
    return { ...made, isOnNode: false, ...(topology.length > 0 && { topology }) };
  }

  async unprovision(order: Unprovision): Promise<void> {
    const { driver, volumeHandle: volumeId } = sourceOf(order);
    await this.takeFrom(order.lostMachines ?? [], order, order.attachSecrets ?? {});
    await this.driverNamed(driver).controller('deleteVolume', { volumeId, secrets: order.secrets });
  }

  /** `target`: where one of the pods of this machine has it; undefined when none does. */
  async expand(order: Expand, { staged, target }: StagedAt & Partial<PublishedAt>): Promise<ExpandAnswer> {
    const source = sourceOf(order);
    const { driver: name, volumeHandle: volumeId } = source;
    const { secrets } = order;
    const driver = this.driverNamed(name);
    const capacityRange = { requiredBytes: order.sizeBytes };
    let capacityBytes = order.sizeBytes;
    if (driver.can.has('controller/EXPAND_VOLUME')) {
      const grown = await driver.controller('controllerExpandVolume', { volumeId, capacityRange, secrets });
      capacityBytes = grown.capacityBytes;
    }
    const place = driver.can.has(STAGES) ? staged : target;
    const isHere = place !== undefined && (await isThere(place));
    // One that nobody has grows on its machine when somebody gets it.
    const isDone = !isHere || (await this.expandHere(driver, { source, capacityRange }, place));
    return isDone ? { done: true, capacityBytes } : { done: false, isInUse: true };
  }

  async stage(volume: MachineVolume, { staged }: StagedAt): Promise<void> {
    // What a pod asks of a driver itself there is from when it is published.
    if (volume.isOfPod) return;
    const source = sourceOf(volume);
    const { driver: name, volumeHandle: volumeId, volumeAttributes = {}, readOnly = false } = source;
    const driver = this.driverNamed(name);
    const shared = { volumeId, volumeCapability: capabilityOf(volume), volumeContext: volumeAttributes };
    if (driver.can.has(ATTACHES)) {
      const secrets = await this.secrets.of(source, 'controllerPublishSecretRef');
      const attached = { ...shared, nodeId: driver.nodeId, readonly: readOnly, secrets };
      const { publishContext } = await driver.controller('controllerPublishVolume', attached);
      this.contexts.set(volume.name, publishContext);
    }
    if (!driver.can.has(STAGES)) return;
    await mkdir(staged, { recursive: true, mode: PRIVATE });
    const publishContext = this.contexts.get(volume.name) ?? {};
    const secrets = await this.secrets.of(source, 'nodeStageSecretRef');
    const stage = { ...shared, publishContext, secrets, stagingTargetPath: staged };
    await driver.node('nodeStageVolume', stage).catch((error: unknown) => {
      throw unattached(driver, error);
    });
    if (!volume.isBlock) await this.expandHere(driver, { source }, staged);
  }

  async publish(volume: MachineVolume, at: PublishedAt, use: VolumeUse): Promise<void> {
    const source = sourceOf(volume);
    const isReadOnly = use.isReadOnly || source.readOnly === true;
    if (!(await isMounted(at.target))) await this.mount(volume, at, isReadOnly);
    if (volume.isOfPod || volume.isBlock || isReadOnly) return;
    const driver = this.driverNamed(source.driver);
    // What is staged has grown there.
    if (!driver.can.has(STAGES)) await this.expandHere(driver, { source }, at.target);
  }

  private async mount(
    volume: MachineVolume,
    { staged, target }: PublishedAt,
    readonly: boolean,
  ): Promise<void> {
    const source = sourceOf(volume);
    const { driver: name, volumeHandle, volumeAttributes = {} } = source;
    const driver = this.driverNamed(name);
    const isStaged = !volume.isOfPod && driver.can.has(STAGES);
    await mkdir(dirname(target), { recursive: true, mode: PRIVATE });
    await driver.node('nodePublishVolume', {
      volumeId: volumeHandle,
      publishContext: this.contexts.get(volume.name) ?? {},
      stagingTargetPath: isStaged ? staged : '',
      targetPath: target,
      volumeCapability: capabilityOf(volume),
      readonly,
      secrets: await this.secrets.of(source, 'nodePublishSecretRef'),
      volumeContext: volumeAttributes,
    });
  }

  /** What the driver says of it; undefined when it does not count. */
  async usedBytes(volume: MachineVolume, volumePath: string): Promise<number | undefined> {
    const { driver: name, volumeHandle: volumeId } = sourceOf(volume);
    const driver = this.driverNamed(name);
    if (!driver.can.has('node/GET_VOLUME_STATS')) return undefined;
    const { usage = [] } = await driver.node('nodeGetVolumeStats', { volumeId, volumePath });
    return usage.find(({ unit }: Wire) => unit === 'BYTES')?.used;
  }

  async unpublish(volume: MachineVolume, { target }: { target: string }): Promise<void> {
    const { driver, volumeHandle: volumeId } = sourceOf(volume);
    await this.driverNamed(driver).node('nodeUnpublishVolume', { volumeId, targetPath: target });
    await unbind(target);
  }

  async unstage(volume: MachineVolume, { staged }: { staged: string }): Promise<void> {
    if (volume.isOfPod) return;
    const { driver: name, volumeHandle: volumeId } = sourceOf(volume);
    const driver = this.driverNamed(name);
    if (driver.can.has(STAGES)) {
      await driver.node('nodeUnstageVolume', { volumeId, stagingTargetPath: staged });
      await unbind(staged);
    }
    if (driver.can.has(ATTACHES)) await this.takeFrom([driver.nodeId!], volume);
    this.contexts.delete(volume.name);
  }

  /** Machines in the driver's words; one that does not have it is left as it is. `told`: the Secret, if it is known. */
  async takeFrom(
    machines: readonly string[],
    volume: Pick<MachineVolume, 'source'>,
    told?: Readonly<Record<string, string>>,
  ): Promise<void> {
    if (machines.length === 0) return;
    const source = sourceOf(volume);
    const { driver: name, volumeHandle: volumeId } = source;
    const driver = this.driverNamed(name);
    const secrets = told ?? (await this.secrets.of(source, 'controllerPublishSecretRef').catch(none));
    for (const nodeId of machines) {
      await driver.controller('controllerUnpublishVolume', { volumeId, nodeId, secrets });
    }
  }

  /** False: not while pods use it. */
  private async expandHere(
    driver: CsiDriver,
    { source, capacityRange }: { source: CsiSource; capacityRange?: Wire },
    volumePath: string,
  ): Promise<boolean> {
    if (!driver.can.has('node/EXPAND_VOLUME')) return true;
    const asked = {
      volumeId: source.volumeHandle,
      capacityRange,
      volumePath,
      stagingTargetPath: driver.can.has(STAGES) ? volumePath : '',
      secrets: await this.secrets.of(source, 'nodeExpandSecretRef'),
    };
    try {
      await driver.node('nodeExpandVolume', asked);
      return true;
    } catch (error) {
      if (error instanceof NotWhereItIs) return false;
      throw error;
    }
  }
}

/** A volume that has to be attached is not here without the driver's controller: the driver may not say so. */
function unattached({ name, lacksController }: CsiDriver, error: unknown): unknown {
  if (!lacksController || !(error instanceof VolumeProblem)) return error;
  return new VolumeProblem(`${error.message}; the controller of ${name} has no socket on this machine`);
}

/** Looks beside it, not into it: a server that is away does not answer. */
async function isThere(path: string): Promise<boolean> {
  const beside = await readdir(dirname(path)).catch((): string[] => []);
  return beside.includes(basename(path));
}

/** A Secret that is gone, or its pod with the right to read it, must not keep the volume here: the driver decides. */
function none(error: unknown): Readonly<Record<string, string>> {
  if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
  return {};
}
