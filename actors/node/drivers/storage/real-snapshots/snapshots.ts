// Snapshots of local-path volumes in a restic repository. The node copies the volume on its own disk, and restic
// uploads that copy after the pods continue, so their pause depends on neither restic nor the network. Only a complete
// copy is uploaded, so every snapshot in the repository is one moment of its volume.
import { constants, existsSync } from 'node:fs';
import { copyFile, lstat, mkdir, readdir, rename, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../../../../messaging/ports.ts';
import type {
  RemoveSnapshot,
  SnapshotAnswer,
  TakeSnapshot,
} from '../../../../../schemas/protocols/snapshot.ts';
import { isTag, parseHandle, resticParameters } from '../../../../../schemas/volume/restic.ts';
import {
  answerFor,
  missingSnapshot,
  nameTag,
  type StoredSnapshot,
  tagsOf,
} from '../../../ports/snapshot-rules.ts';
import { LOCAL_PATH, type PausePods } from '../../../ports/storage.ts';
import { missingPath } from '../../../ports/storage-rules.ts';
import { VolumeProblem } from '../../../ports/volumes.ts';
import { removeUnmounted } from '../../runtime/mounts.ts';
import { cacheOf, dataOf, entryOf, PRIVATE_MODE, workOf } from '../real-locations.ts';
import { DirectoryCopy, syncFileSystem } from './copy.ts';
import { Restic } from './restic.ts';
import { outputOf, runTool } from './tool.ts';

/** The folder of a snapshot that holds the volume. It keeps the owner and mode of the volume's root. */
const DATA = 'data';
const MAX_LIVE_ROUNDS = 3;
/** So little changes during a round of this length that another would not shorten the pause. */
const SHORT_ROUND_MS = 1_000;
/** The share of the disk that the copy leaves free. By default, the node evicts pods at 15%. */
const RESERVED_SHARE = 0.16;
const MIB = 2 ** 20;

type Secrets = TakeSnapshot['secrets'];

export class ResticSnapshots {
  private readonly directory: string;
  private readonly clock: Clock;
  private readonly closed = new AbortController();
  private lastTurn: Promise<unknown> = Promise.resolve();

  /** `directory` has the entries of the node's volumes. */
  constructor(directory: string, clock: Clock) {
    this.directory = directory;
    this.clock = clock;
  }

  async take(request: TakeSnapshot, pausePods: PausePods): Promise<SnapshotAnswer> {
    const { name, source, secrets } = request;
    if ('snapshotHandle' in source) {
      const { repository, selector } = parseHandle(source.snapshotHandle);
      return answerFor(repository, await this.require(repository, selector, secrets));
    }
    const { repository, maxPauseMs } = resticParameters(request.parameters);
    const restic = this.restic(repository, secrets);
    // This also fails for an unusable repository, before any pod is paused.
    const earlier = await restic.find(nameTag(name));
    if (earlier) return answerFor(repository, earlier);
    const path = dataOf(entryOf(this.directory, { name: source.volumeHandle, provisioner: LOCAL_PATH }));
    await this.inTurn(async () => {
      if (!existsSync(path)) throw missingPath(path);
      await withWorkFolder(path, async (folder) => {
        const copy = await this.copyLive(path, folder);
        const takenAt = this.clock.now();
        const pausedMs = await pausePods(maxPauseMs, (resumed) => copy.finish(resumed));
        // A pod can have extended a file since the first check.
        await checkApparentSize(join(folder, DATA), this.closed.signal);
        await restic.backUp(folder, DATA, { takenAt, tags: tagsOf(request, pausedMs) });
      });
    });
    return answerFor(repository, await this.require(repository, nameTag(name), secrets));
  }

  async remove({ handle, secrets }: RemoveSnapshot): Promise<void> {
    const { repository, selector } = parseHandle(handle);
    // A tag was never resolved to a snapshot, and would name another one at each attempt.
    if (isTag(selector)) return;
    const restic = this.restic(repository, secrets);
    const stored = await restic.find(selector);
    if (stored) await this.inTurn(() => restic.forget(stored.id));
  }

  /** Creates `path` only once all its data is on the disk. `prepare` gets the directory while it is empty. */
  async restore(handle: string, secrets: Secrets, path: string, prepare: (empty: string) => Promise<void>) {
    if (existsSync(path)) return;
    const { signal } = this.closed;
    const { repository, selector } = parseHandle(handle);
    const { id } = await this.require(repository, selector, secrets);
    await withWorkFolder(path, async (folder) => {
      const data = join(folder, DATA);
      await mkdir(data);
      await prepare(data);
      await this.restic(repository, secrets).restore(id, folder);
      if ((await readdir(folder)).length > 1 || !(await lstat(data)).isDirectory())
        throw new VolumeProblem(`snapshot ${selector} is not that of a volume: it must hold only /${DATA}`);
      await syncFileSystem(data, signal);
      await rename(data, path);
    });
    await syncFileSystem(path, signal);
  }

  close(): void {
    this.closed.abort();
  }

  private restic(repository: string, secrets: Secrets = {}): Restic {
    const { clock, closed, directory } = this;
    return new Restic({
      repository,
      secrets,
      cacheDirectory: cacheOf(directory),
      clock,
      signal: closed.signal,
    });
  }

  private async require(repository: string, selector: string, secrets: Secrets): Promise<StoredSnapshot> {
    const stored = await this.restic(repository, secrets).find(selector);
    if (!stored) throw missingSnapshot(repository, selector);
    return stored;
  }

  /** One at a time: the disk holds one copy, a pod with two volumes has one pause, and restic's locks do not clash. */
  private inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.lastTurn.then(work);
    this.lastTurn = done.catch(() => {});
    return done;
  }

  private async copyLive(path: string, folder: string): Promise<DirectoryCopy> {
    const { signal } = this.closed;
    await checkApparentSize(path, signal);
    await checkRoom(path, folder, signal);
    const copy = new DirectoryCopy(path, join(folder, DATA));
    for (let round = 0; round < MAX_LIVE_ROUNDS; round += 1) {
      const startedAt = this.clock.monotonic();
      await copy.approach(signal);
      if (this.clock.monotonic() - startedAt < SHORT_ROUND_MS) break;
    }
    return copy;
  }
}

async function withWorkFolder(volume: string, work: (folder: string) => Promise<void>): Promise<void> {
  const folder = workOf(volume);
  await removeUnmounted(folder);
  await mkdir(folder, { mode: PRIVATE_MODE });
  await work(folder).finally(() => removeUnmounted(folder));
}

async function measure(path: string, flags: readonly string[], signal: AbortSignal): Promise<number> {
  const usage = await runTool(['du', '--summarize', '--one-file-system', '--block-size=1', ...flags, path], {
    signal,
  });
  // du fails if a file is deleted meanwhile, but still prints the sum. It prints `Infinity` if the sum overflows.
  return Number.parseFloat(usage.stdout || outputOf('measuring the volume', usage));
}

/** restic reads and restores the holes of a sparse file, which take no space here. */
export async function checkApparentSize(path: string, signal: AbortSignal): Promise<void> {
  const sizeBytes = await measure(path, ['--apparent-size'], signal);
  const { blocks, bsize } = await statfs(path);
  if (sizeBytes <= blocks * bsize) return;
  throw new VolumeProblem(
    `the volume has ${Math.ceil(sizeBytes / MIB)} MiB with the holes of its sparse files, ` +
      `but its whole disk has only ${Math.floor((blocks * bsize) / MIB)} MiB`,
  );
}

async function checkRoom(volume: string, folder: string, signal: AbortSignal): Promise<void> {
  if (await sharesBlocks(folder)) return;
  const neededBytes = await measure(volume, [], signal);
  const { bavail, blocks, bsize } = await statfs(folder);
  const spareBytes = Math.max(0, (bavail - blocks * RESERVED_SHARE) * bsize);
  if (neededBytes <= spareBytes) return;
  throw new VolumeProblem(
    `a temporary copy of the volume needs ${Math.ceil(neededBytes / MIB)} MiB, ` +
      `but its disk can spare only ${Math.floor(spareBytes / MIB)} MiB`,
  );
}

/** True on a file system such as XFS or Btrfs, where a copy takes no space until one side changes. */
async function sharesBlocks(folder: string): Promise<boolean> {
  const probe = join(folder, 'probe');
  await writeFile(probe, 'x');
  return copyFile(probe, `${probe}-copy`, constants.COPYFILE_FICLONE_FORCE).then(
    () => true,
    () => false,
  );
}
