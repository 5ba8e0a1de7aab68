// Keeps the images of the private containerd intact through a power cut.
//
// containerd syncs an image's blobs, and its record that a layer is unpacked, but not the layer's files. Only version 2
// can, and only in a pull. A cut then leaves a layer with empty files, which no later pull or import replaces. So the
// agent syncs new layers, and then lists them in a file. After a boot it removes the layers that the file lacks, and
// containerd unpacks them from the blobs again when a container needs them.
//
// containerd 1.6 also records a blob before the name of its file is on disk, and never fetches a recorded blob again.
// So after a boot the agent removes each record that has no file.
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Runtime } from '../../../actors/node/ports/runtime.ts';
import { writeDurably } from '../../../messaging/nats-server/durable-file.ts';
import type { World } from '../../../messaging/ports.ts';
import { runProgram } from '../../../messaging/system/programs.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import type { ContainerdPaths } from './containerd-config.ts';
import { connectSnapshots, type Snapshot, type Snapshots } from './snapshots.ts';

/** It is in containerd's root, so that it moves and disappears with the layers. */
const FILE = 'troupe-synced-layers.json';
const BLOBS = 'io.containerd.content.v1.content/blobs';
const VERSION = 1;
const SYNC_TIMEOUT_MS = 600_000;

interface Options extends Pick<World, 'clock' | 'trace'> {
  readonly paths: ContainerdPaths;
}

/** Removes the layers that may be damaged, and resolves to a runtime that syncs new ones. Never rejects. */
export async function withSyncedLayers(runtime: Runtime, { paths, clock, trace }: Options): Promise<Runtime> {
  const snapshots = connectSnapshots(paths.socket, clock);
  const layers = new SyncedLayers(runtime, snapshots, paths.root);
  const warn = (message: string) => (error: Error) => trace.log('warn', message, { error: error.message });
  const removed = await layers
    .recover()
    .catch(warn('cannot check the image layers for damage by a power cut'));
  if (removed === undefined) {
    // A sync would list the damaged layers too.
    snapshots.close();
    return runtime;
  }
  if (layers.stuck.size > 0)
    trace.log(
      'warn',
      'cannot remove image layers that were not synced: if a container finds empty files, remove its image',
      {
        layers: [...layers.stuck].join(', '),
      },
    );
  if (removed > 0) trace.log('info', 'removed image layers that were not synced', { layers: removed });
  // A layer that is not synced is only unpacked again.
  const sync = () => layers.sync().catch(warn('cannot sync the image layers'));
  return {
    ...runtime,
    async pullImage(...request) {
      const image = await runtime.pullImage(...request);
      await sync();
      return image;
    },
    async importImages(request) {
      await runtime.importImages!(request);
      await sync();
    },
    async runPodSandbox(config) {
      const id = await runtime.runPodSandbox(config);
      // The sandbox image may have just been pulled or generated.
      void sync();
      return id;
    },
    close() {
      layers.stop();
      snapshots.close();
      runtime.close();
    },
  };
}

class SyncedLayers {
  /** The IDs of the layers that the recovery could not remove. They never count as synced. */
  readonly stuck = new Set<string>();
  readonly #runtime: Runtime;
  readonly #snapshots: Snapshots;
  readonly #file: string;
  readonly #blobs: string;
  #synced = new Set<string>();
  #running: Promise<unknown> = Promise.resolve();
  #next: Promise<void> | undefined;
  #isStopped = false;

  constructor(runtime: Runtime, snapshots: Snapshots, root: string) {
    this.#runtime = runtime;
    this.#snapshots = snapshots;
    this.#file = join(root, FILE);
    this.#blobs = join(root, BLOBS);
  }

  /** Call it before the first pod starts. Resolves to the number of layers that it has removed. */
  async recover(): Promise<number> {
    const stored = await readLayerIds(this.#file);
    // The node is new, or its layers are those of an earlier release.
    if (!stored) return this.#syncNew({ mustWrite: true }).then(() => 0);
    this.#synced = new Set(stored);
    // A sandbox that runs was started in this boot, and so after an earlier agent's recovery.
    if ((await this.#runtime.listPodSandbox()).some(({ state }) => state === 'ready')) return 0;
    const { found, left } = await this.#removeUnsynced();
    // A cut during a commit leaves a child that containerd neither lists nor removes while the unpack's lease holds it.
    if (left.length > 0) {
      await this.#snapshots.endTemporaryLeases();
      for (const id of (await this.#removeUnsynced()).left) this.stuck.add(id);
    }
    for (const digest of await this.#snapshots.listBlobs())
      if (!existsSync(join(this.#blobs, ...digest.split(':')))) await this.#snapshots.removeBlob(digest);
    return found - this.stuck.size;
  }

  async #removeUnsynced(): Promise<{ found: number; left: string[] }> {
    const { snapshotter, all } = await this.#read();
    const unsynced = all.filter(({ layerId }) => layerId && !this.#synced.has(layerId));
    const kept = new Set<string>();
    for (const name of withChildrenFirst(unsynced, all))
      if (!(await this.#snapshots.remove(snapshotter, name))) kept.add(name);
    return {
      found: unsynced.length,
      left: unsynced.flatMap(({ name, layerId }) => (kept.has(name) ? layerId! : [])),
    };
  }

  /** Resolves when the layers that exist now are synced. Callers that wait for their turn share one sync. */
  sync(): Promise<void> {
    if (this.#next) return this.#next;
    this.#next = this.#running.then(async () => {
      this.#next = undefined;
      await this.#syncNew({ mustWrite: false }).catch((error: unknown) => {
        if (!this.#isStopped) throw error;
      });
    });
    this.#running = this.#next.catch(() => {});
    return this.#next;
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #syncNew({ mustWrite }: { readonly mustWrite: boolean }): Promise<void> {
    const { mountpoint, all } = await this.#read();
    const layers = all.flatMap(({ layerId }) => (layerId && !this.stuck.has(layerId) ? layerId : []));
    if (layers.some((id) => !this.#synced.has(id))) await syncFileSystem(mountpoint);
    else if (!mustWrite) return;
    if (this.#isStopped) return;
    await writeDurably(this.#file, JSON.stringify({ version: VERSION, layers }));
    this.#synced = new Set(layers);
  }

  async #read(): Promise<{ mountpoint: string; snapshotter: string; all: Snapshot[] }> {
    const [{ mountpoint = '' } = {}] = await this.#runtime.imageFsInfo();
    const snapshotter = /\.snapshotter\.v1\.([^/]+)$/.exec(mountpoint)?.[1];
    if (!snapshotter) throw new TroupeError('RUNTIME', `"${mountpoint}" names no snapshotter of containerd`);
    return { mountpoint, snapshotter, all: await this.#snapshots.list(snapshotter) };
  }
}

/** Undefined if there is no file in this release's format. */
async function readLayerIds(file: string): Promise<string[] | undefined> {
  const text = await readFile(file, 'utf8').catch(() => '');
  const stored = orElse(undefined, () => JSON.parse(text) as { version?: number; layers?: string[] } | null);
  return stored?.version === VERSION ? stored.layers : undefined;
}

async function syncFileSystem(path: string): Promise<void> {
  const { exitCode, stderr } = await runProgram('sync', ['--file-system', path], '', SYNC_TIMEOUT_MS);
  if (exitCode !== 0) throw new TroupeError('RUNTIME', stderr.trim() || `sync ended with ${exitCode}`);
}

/** The names of these snapshots and of all that are based on them, in an order in which they can be removed. */
function withChildrenFirst(roots: readonly Snapshot[], all: readonly Snapshot[]): Set<string> {
  const names = new Set<string>();
  const add = ({ name }: Snapshot): void => {
    if (names.has(name)) return;
    for (const child of all) if (child.parent === name) add(child);
    names.add(name);
  };
  for (const root of roots) add(root);
  return names;
}
