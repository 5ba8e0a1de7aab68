// The simulated and the real Storage adapter, with what their conformance spec needs to inspect them.

import { mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LOCAL_PATH, type Storage } from '../../actors/node/ports/storage.ts';
import type { Volumes } from '../../actors/node/ports/volumes.ts';
import { MemoryStorage } from '../../drivers/storage/memory.ts';
import { damageSnapshot } from '../../drivers/storage/memory-snapshots.ts';
import { openStorage } from '../../drivers/storage/real.ts';
import { MemoryVolumes } from '../../drivers/volumes/memory.ts';
import { openVolumes, removeVolumes } from '../../drivers/volumes/real.ts';
import { silentTrace, systemClock } from '../../messaging/system/index.ts';
import { mountsBelow } from '../../messaging/system/mounts.ts';
import { loopDevicesUnder } from './loop-devices.ts';
import { restic } from './restic.ts';

export interface Side {
  readonly storage: Storage;
  readonly volumes: Volumes;
  read(path: string): Promise<string | undefined>;
  /** Writes a file as a container would. */
  write(path: string, text: string): Promise<void>;
  /** Describes a path: `directory 2777 7` with its mode and group, or `device`. */
  describePath(path: string): Promise<string | undefined>;
  /** Lists the mounts and loop devices that are in use. */
  resourcesInUse(): Promise<readonly string[]>;
  /** Resolves to the path of a new restic repository. */
  createRepository(): Promise<string>;
  /** Makes a snapshot's file unreadable, and resolves to a function that repairs it. */
  damage(handle: string): Promise<() => unknown>;
  close(): Promise<void>;
}

export const sides: Record<string, () => Promise<Side>> = {
  memory: async () => {
    const volumes = new MemoryVolumes();
    const all = [{ containerPath: '/', hostPath: '' }];
    return {
      storage: new MemoryStorage(volumes),
      volumes,
      read: async (path) => volumes.read(all, path),
      write: async (path, text) => volumes.write(all, path, text),
      async describePath(path) {
        const node = volumes.tree.stat(path);
        if (node?.kind === 'directory') return `directory ${node.mode.toString(8)} ${node.group}`;
        return node && 'device';
      },
      resourcesInUse: async () => volumes.tree.mountPoints(),
      createRepository: async () => '/repository',
      damage: async (handle) => damageSnapshot(volumes.tree, handle, 'file'),
      close: async () => {},
    };
  },
  real: async () => {
    const root = await mkdtemp(join(tmpdir(), 'troupe-storage-'));
    const volumes = await openVolumes(join(root, 'volumes'));
    const before = await mountsBelow(root);
    const resourcesInUse = async () => {
      const mounts = (await mountsBelow(root)).filter((point) => !before.includes(point));
      return [...mounts, ...(await loopDevicesUnder(root))];
    };
    const storage = await openStorage({
      evictionBytes: (diskBytes) => diskBytes * 0.15,
      directory: join(root, 'persistent'),
      registry: join(root, 'registry'),
      volumes,
      clock: systemClock(),
      trace: silentTrace,
    });
    return {
      storage,
      volumes,
      read: (path) => readFile(path, 'utf8').catch(() => undefined),
      write: (path, text) => writeFile(path, text),
      async describePath(path) {
        const found = await stat(path).catch(() => undefined);
        if (!found?.isDirectory()) return found?.isBlockDevice() ? 'device' : undefined;
        return `directory ${(found.mode & 0o7777).toString(8)} ${found.gid}`;
      },
      resourcesInUse,
      createRepository: () => restic(join(root, 'repository'), ['init']).then(() => join(root, 'repository')),
      async damage(handle) {
        const path = handle.replace('#', '/snapshots/');
        const bytes = await readFile(path);
        await writeFile(path, bytes.subarray(0, 100));
        return () => writeFile(path, bytes);
      },
      async close() {
        storage.close();
        expect(await resourcesInUse()).toEqual([]);
        await removeVolumes(join(root, 'volumes'));
        await rm(root, { recursive: true });
      },
    };
  },
};

/** Resolves to the path of a new local-path volume. */
export async function provision({ storage }: Side, name: string, more: object = {}): Promise<string> {
  const request = {
    name,
    provisioner: LOCAL_PATH,
    parameters: {},
    sizeBytes: 2 ** 20,
    accessModes: [],
    volumeMode: 'Filesystem' as const,
  };
  return ((await storage.provision({ ...request, ...more })) as any).source.local.path;
}
