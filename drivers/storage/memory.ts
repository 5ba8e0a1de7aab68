// In-memory Storage adapter for the simulation and embedded clusters. Its volumes are stored next to the node's pod
// volumes and, like a disk, outlive the agent and its pods. It requires the same order of steps as the real adapter. It
// has no CSI drivers, so `follow` (watch the drivers), `nameFor` (CSI node ID) and `takeFrom` (force-detach) do
// nothing.

import { pauseNothing } from '../../actors/node/ports/snapshot-rules.ts';
import type { NodeVolume, Storage, VolumeStats, VolumeUse } from '../../actors/node/ports/storage.ts';
import { BUILT_IN_TOPOLOGY_KEYS, LOCAL_PATH, LOOP } from '../../actors/node/ports/storage.ts';
import {
  checkProvisionRequest,
  missingPath,
  unknownDriver,
  unknownProvisioner,
} from '../../actors/node/ports/storage-rules.ts';
import { directoryMode } from '../../actors/node/ports/volume-ownership.ts';
import { type HostPathType, VolumeProblem } from '../../actors/node/ports/volumes.ts';
import type { CheckRepository } from '../../schemas/protocols/snapshot.ts';
import { checkPath } from '../files/paths.ts';
import type { MemoryVolumes } from '../volumes/memory.ts';
import { MemorySnapshots } from './memory-snapshots.ts';

const ROOT = '/memory/persistent';

export class MemoryStorage implements Storage {
  readonly provisioners = [LOCAL_PATH, LOOP];
  readonly topology = {};
  readonly topologyKeys = BUILT_IN_TOPOLOGY_KEYS;
  private readonly volumes: MemoryVolumes;
  private readonly recreatesVolumes: boolean;
  private readonly snapshots: MemorySnapshots;

  /**
   * With `recreatesVolumes`, a volume that an earlier process provisioned is created again, empty, when it is used.
   * `now` gives snapshots their time.
   */
  constructor(volumes: MemoryVolumes, { recreatesVolumes = false, now = (): number => 0 } = {}) {
    this.volumes = volumes;
    this.snapshots = new MemorySnapshots(volumes.tree, now);
    this.recreatesVolumes = recreatesVolumes;
  }

  follow(): () => void {
    return () => {};
  }

  readSecretsFrom(): void {}

  async provision(request: Parameters<Storage['provision']>[0]) {
    const { provisioner, sizeBytes, volumeMode } = request;
    this.checkProvisioner(provisioner);
    checkProvisionRequest(request);
    const path = pathOf(request);
    const isSized = provisioner === LOOP;
    if (!this.tree.lstat(path) && request.from && 'snapshotHandle' in request.from)
      this.snapshots.restore(request.from.snapshotHandle, request.secrets, path);
    if (!this.tree.lstat(path)) {
      const directory = { kind: 'directory', mode: isSized ? 0o755 : 0o777, group: 0 } as const;
      const limitBytes = isSized ? sizeBytes : undefined;
      this.tree.put(path, volumeMode === 'Block' ? { kind: 'blockDevice' } : { ...directory, limitBytes });
    }
    return { done: true as const, capacityBytes: sizeBytes, source: { local: { path } }, isOnNode: true };
  }

  async unprovision(request: Parameters<Storage['unprovision']>[0]): Promise<void> {
    this.checkProvisioner(request.provisioner);
    this.tree.remove(pathOf(request));
  }

  async expand(request: Parameters<Storage['expand']>[0]) {
    this.checkProvisioner(request.provisioner);
    const path = pathOf(request);
    const found = this.tree.lstat(path);
    if (this.isMissing(path)) throw missingPath(path);
    if (found?.kind === 'directory' && found.limitBytes !== undefined) {
      this.tree.put(path, { ...found, limitBytes: Math.max(found.limitBytes, request.sizeBytes) });
    }
    return { done: true as const, capacityBytes: request.sizeBytes };
  }

  async snapshot(request: Parameters<Storage['snapshot']>[0], pausePods = pauseNothing) {
    const { driver, source, secrets } = request;
    if (driver !== LOCAL_PATH) throw unknownDriver(driver);
    if ('snapshotHandle' in source) return this.snapshots.describe(source.snapshotHandle, secrets);
    const path = pathOf({ name: source.volumeHandle, provisioner: driver });
    this.recreate(path, false);
    return this.snapshots.take(request, path, pausePods);
  }

  async unsnapshot(request: Parameters<Storage['unsnapshot']>[0]): Promise<void> {
    if (request.driver !== LOCAL_PATH) throw unknownDriver(request.driver);
    await this.snapshots.remove(request);
  }

  async checkRepository(request: CheckRepository): Promise<string | undefined> {
    return this.snapshots.check(request);
  }

  isMissing(path: string): boolean {
    return !this.recreatesVolumes && !this.tree.lstat(path);
  }

  nameFor(): string | undefined {
    return undefined;
  }

  async takeFrom(): Promise<void> {}

  async stage({ name, source, isBlock }: NodeVolume): Promise<void> {
    const path = this.sourcePathOf(source);
    this.recreate(path, isBlock);
    const type = source.hostPath && ((source.hostPath.type || 'DirectoryOrCreate') as HostPathType);
    if (type && !(type === 'DirectoryOrCreate' && this.tree.stat(path)))
      await this.volumes.checkHostPath(path, type);
    if (!this.tree.stat(path)) throw missingPath(path);
    this.tree.mount(this.stagedAt(name), path);
  }

  async publish({ name, source }: NodeVolume, path: string, { group, isReadOnly }: VolumeUse): Promise<void> {
    if (!this.isStaged(name)) throw new Error(`volume ${name} is not staged`);
    const sourcePath = this.sourcePathOf(source);
    const found = this.tree.stat(sourcePath);
    if (!found) throw missingPath(sourcePath);
    if (found.kind === 'directory' && group !== undefined && !isReadOnly) {
      this.tree.put(sourcePath, { ...found, group, mode: directoryMode(found.mode, group) });
    }
    this.tree.mount(this.volumes.absolute(path), sourcePath);
  }

  async isPublished(path: string): Promise<boolean> {
    return this.tree.mountPoints().includes(this.volumes.absolute(path));
  }

  async usedBytes({ isBlock }: NodeVolume, path: string): Promise<number | undefined> {
    return isBlock ? undefined : this.volumes.usageBytes(path);
  }

  /** Only a volume of a fixed size has a capacity, and none has inodes. */
  async stats(volume: NodeVolume, path: string): Promise<VolumeStats | undefined> {
    const usedBytes = await this.usedBytes(volume, path);
    if (usedBytes === undefined) return undefined;
    const capacityBytes = this.tree.enclosingLimit(this.sourcePathOf(volume.source))?.limitBytes;
    if (capacityBytes === undefined) return { usedBytes };
    return { capacityBytes, availableBytes: capacityBytes - usedBytes, usedBytes };
  }

  async unpublish(_volume: NodeVolume, path: string): Promise<void> {
    this.tree.unmount(this.volumes.absolute(path));
  }

  async unstage({ name, source }: NodeVolume): Promise<void> {
    if (!this.isStaged(name)) return;
    const sourcePath = this.sourcePathOf(source);
    const user = this.tree.mountsOf(sourcePath).find((point) => point !== this.stagedAt(name));
    if (user !== undefined) {
      throw new Error(`volume ${name} is still in use at ${user}`);
    }
    this.tree.unmount(this.stagedAt(name));
  }

  close(): void {}

  private get tree() {
    return this.volumes.tree;
  }

  private recreate(path: string, isBlock: boolean | undefined): void {
    if (this.recreatesVolumes && path.startsWith(`${ROOT}/`) && !this.tree.lstat(path))
      this.tree.put(path, isBlock ? { kind: 'blockDevice' } : { kind: 'directory', mode: 0o777, group: 0 });
  }

  private stagedAt(name: string): string {
    return this.volumes.absolute(`staged/${name}`);
  }

  private isStaged(name: string): boolean {
    return this.tree.mountPoints().includes(this.stagedAt(name));
  }

  private checkProvisioner(provisioner: string): void {
    if (!this.provisioners.includes(provisioner)) throw unknownProvisioner(provisioner);
  }

  private sourcePathOf({ local, hostPath }: NodeVolume['source']): string {
    const path = (local ?? hostPath)?.path;
    if (typeof path === 'string') return path;
    throw new VolumeProblem('this node simulates volumes and supports only the types local and hostPath');
  }
}

function pathOf({ name, provisioner }: { name: string; provisioner: string }): string {
  return `${ROOT}/${provisioner === LOOP ? 'loop' : 'local-path'}/${checkPath(name)}`;
}
