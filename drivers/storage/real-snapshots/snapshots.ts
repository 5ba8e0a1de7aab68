// Snapshots of local-path volumes in a restic repository. The node copies the volume to a local disk, and restic
// uploads that copy after the pods continue, so their pause depends on neither restic nor the network. Only a complete
// copy is uploaded, so every snapshot in the repository is one moment of its volume.

import { constants } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import {
  answerFor,
  answerForHandle,
  checkReadable,
  failedPrune,
  failedVerification,
  matching,
  nameTag,
  selectSnapshot,
  tagsOf,
} from '../../../actors/node/ports/snapshot-rules.ts';
import { LOCAL_PATH, type PausePods } from '../../../actors/node/ports/storage.ts';
import { missingPath } from '../../../actors/node/ports/storage-rules.ts';
import { VolumeProblem } from '../../../actors/node/ports/volumes.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { serialQueue } from '../../../messaging/serial-queue.ts';
import type {
  CheckRepository,
  RemoveSnapshot,
  SnapshotAnswer,
  TakeSnapshot,
} from '../../../schemas/protocols/snapshot.ts';
import { isTag, parseHandle, resticParameters } from '../../../schemas/volume/restic.ts';
import type { Catalogue } from '../../../schemas/volume/snapshot-tags.ts';
import { whileAnswering } from '../../files/real-shares.ts';
import {
  copyFile,
  isPresent,
  lstat,
  mkdir,
  readdir,
  rename,
  stat,
  statfs,
  writeFile,
} from '../../files/real-user-paths.ts';
import {
  cacheOf,
  createCopyFolder,
  dataOf,
  entryOf,
  PRIVATE_MODE,
  removeWorkFolder,
  workOf,
} from '../real-locations.ts';
import { DirectoryCopy, syncFileSystem } from './copy.ts';
import { Restic } from './restic.ts';
import { outputOf, runTool } from './tool.ts';

/** The folder of a snapshot that holds the volume. It keeps the owner and mode of the volume's root. */
const DATA = 'data';
const MAX_LIVE_ROUNDS = 3;
/** So little changes during a round of this length that another would not shorten the pause. */
const SHORT_ROUND_MS = 1_000;
/** The copy leaves this share of the disk free, besides the eviction threshold. */
const MARGIN_SHARE = 0.01;
const REPOSITORY_ID = /^[\da-f]{64}$/;
const MIB = 2 ** 20;

type EvictionBytes = (diskBytes: number) => number;
type Secrets = TakeSnapshot['secrets'];

export class ResticSnapshots {
  private readonly directory: string;
  private readonly clock: Clock;
  private readonly evictionBytes: EvictionBytes;
  private readonly closed = new AbortController();
  /** The disk holds one copy, a pod with two volumes has one pause, and restic's locks do not clash. */
  private readonly inTurn = serialQueue();
  /** At most one deletion waits for a turn, so that many cannot delay a snapshot. */
  private readonly deletions = serialQueue();

  /** `directory` has the entries of the node's volumes. */
  constructor(directory: string, clock: Clock, evictionBytes: EvictionBytes = () => 0) {
    this.evictionBytes = evictionBytes;
    this.directory = directory;
    this.clock = clock;
  }

  async take(request: TakeSnapshot, pausePods: PausePods): Promise<SnapshotAnswer> {
    const { name, source, secrets } = request;
    if ('snapshotHandle' in source) {
      const { repository, selector } = parseHandle(source.snapshotHandle);
      return answerForHandle(repository, await this.read(repository, selector, secrets), selector);
    }
    const { repository } = resticParameters(request.parameters);
    const restic = this.restic(repository, secrets, cacheOf(this.directory));
    // This also fails for an unusable repository, before any pod is paused.
    const catalogue = await restic.list();
    const [earlier] = matching(catalogue, nameTag(name));
    const copyPercent = earlier
      ? undefined
      : await this.inTurn(() => this.upload(source.volumeHandle, request, pausePods));
    const stored = earlier ?? matching(await restic.list(), nameTag(name))[0];
    if (!stored) throw new VolumeProblem(`the repository ${repository} does not list the uploaded snapshot`);
    const answer = { ...answerFor(repository, stored), ...(copyPercent && { copyPercent }) };
    if (!request.verifies) return answer;
    const cause = await this.restic(repository, secrets).readBack(stored.id);
    if (cause === undefined) return { ...answer, isVerified: true };
    // A restore would otherwise choose it as the newest.
    await this.deletions(() => restic.forget(stored.id, this.inTurn));
    throw failedVerification(cause);
  }

  async remove({ handle, secrets }: RemoveSnapshot): Promise<void> {
    const { repository, selector } = parseHandle(handle);
    // A tag was never resolved to a snapshot, and would name another one at each attempt.
    if (isTag(selector)) return;
    const failure = await this.deletions(async () => {
      const catalogue = await this.read(repository, selector, secrets);
      checkReadable(repository, catalogue, selector);
      for (const { id } of matching(catalogue, selector))
        await this.restic(repository, secrets).forget(id, this.inTurn);
      // If the snapshot is already gone, the prune of an earlier attempt may have failed.
      return this.prune(repository, secrets);
    });
    if (failure) throw failedPrune(failure);
  }

  async check({ repository, secrets, prunes }: CheckRepository): Promise<string | undefined> {
    // restic checks with a new cache, which it creates in this directory.
    await mkdir(cacheOf(this.directory), { recursive: true });
    const damage = await this.restic(repository, secrets, cacheOf(this.directory)).check();
    return damage || !prunes ? damage : this.deletions(() => this.prune(repository, secrets));
  }

  /** Creates `path` only once all its data is on the disk. `prepare` gets the directory while it is empty. */
  async restore(handle: string, secrets: Secrets, path: string, prepare: (empty: string) => Promise<void>) {
    if (await isPresent(path)) return;
    const { signal } = this.closed;
    const { repository, selector } = parseHandle(handle);
    const { id } = selectSnapshot(repository, await this.read(repository, selector, secrets), selector);
    await withWorkFolder(path, async (work) => {
      const folder = join(work, 'restored');
      const data = join(folder, DATA);
      await mkdir(data, { recursive: true });
      await prepare(data);
      await this.restic(repository, secrets, join(work, 'cache')).restore(id, folder);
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

  private restic(
    repository: string,
    secrets: Secrets = {},
    cacheDirectory?: string,
    signal = this.closed.signal,
  ): Restic {
    return new Restic({ repository, secrets, cacheDirectory, clock: this.clock, signal });
  }

  /** Uses no cache, which could hide both damage and its repair. */
  private read(repository: string, selector: string, secrets: Secrets): Promise<Catalogue> {
    return this.restic(repository, secrets).list(isTag(selector) ? undefined : selector);
  }

  private async prune(repository: string, secrets: Secrets): Promise<string | undefined> {
    const failure = await this.restic(repository, secrets, cacheOf(this.directory)).prune(this.inTurn);
    if (failure) await this.inTurn(() => this.clearCache());
    return failure;
  }

  /** restic 0.14 also caches a damaged file, and would fail on it after a repair. A running check keeps its cache. */
  private async clearCache(): Promise<void> {
    const cache = cacheOf(this.directory);
    for (const name of await readdir(cache).catch(() => []))
      if (REPOSITORY_ID.test(name))
        await rm(join(cache, name), { recursive: true, force: true, maxRetries: 3 });
  }

  /** Resolves to the percentage of its room that the copy took. */
  private async upload(name: string, request: TakeSnapshot, pausePods: PausePods): Promise<number> {
    const path = dataOf(entryOf(this.directory, { name, provisioner: LOCAL_PATH }));
    if (!(await isPresent(path))) throw missingPath(path);
    const { repository, maxPauseMs, copyDirectory } = resticParameters(request.parameters);
    const uploadFrom = async (folder: string, signal: AbortSignal) => {
      const restic = this.restic(repository, request.secrets, cacheOf(this.directory), signal);
      await checkApparentSize(path, signal);
      const copyPercent = await checkRoom(path, folder, this.evictionBytes, signal);
      const copy = await this.copyLive(path, folder, signal);
      const takenAt = this.clock.now();
      const pausedMs = await pausePods(maxPauseMs, (resumed) => copy.finish(resumed));
      // A pod can have extended a file since the first check.
      await checkApparentSize(join(folder, DATA), signal);
      try {
        await restic.backUp(folder, DATA, { takenAt, tags: tagsOf(request, pausedMs) });
      } catch (error) {
        await this.clearCache();
        throw error;
      }
      return copyPercent;
    };
    return withWorkFolder(path, async (work) => {
      const folder = copyDirectory ? await createCopyFolder(work, copyDirectory) : work;
      // A hung share must not keep the turn from other volumes.
      return whileAnswering(path, (volumeHung) =>
        whileAnswering(folder, (copyHung) =>
          uploadFrom(folder, AbortSignal.any([this.closed.signal, volumeHung, copyHung])),
        ),
      );
    });
  }

  private async copyLive(path: string, folder: string, signal: AbortSignal): Promise<DirectoryCopy> {
    const copy = new DirectoryCopy(path, join(folder, DATA));
    for (let round = 0; round < MAX_LIVE_ROUNDS; round += 1) {
      const startedAt = this.clock.monotonic();
      await copy.approach(signal);
      if (this.clock.monotonic() - startedAt < SHORT_ROUND_MS) break;
    }
    return copy;
  }
}

async function withWorkFolder<T>(volume: string, work: (folder: string) => Promise<T>): Promise<T> {
  const folder = workOf(volume);
  await removeWorkFolder(folder);
  await mkdir(folder, { mode: PRIVATE_MODE });
  return work(folder).finally(() => removeWorkFolder(folder));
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

/** Resolves to the percentage of the spare room that a copy needs. */
async function checkRoom(
  volume: string,
  folder: string,
  evictionBytes: EvictionBytes,
  signal: AbortSignal,
): Promise<number> {
  const isSameDisk = (await stat(volume)).dev === (await stat(folder)).dev;
  if (isSameDisk && (await sharesBlocks(folder))) return 0;
  const neededBytes = await measure(volume, [], signal);
  const { bavail, blocks, bsize } = await statfs(folder);
  const spareBytes = Math.max(0, (bavail - blocks * MARGIN_SHARE) * bsize - evictionBytes(blocks * bsize));
  if (neededBytes <= spareBytes) return Math.floor((100 * neededBytes) / Math.max(1, spareBytes));
  throw new VolumeProblem(
    `a temporary copy of the volume needs ${Math.ceil(neededBytes / MIB)} MiB, ` +
      `but its disk can spare only ${Math.floor(spareBytes / MIB)} MiB: ` +
      'set copyDirectory in the VolumeSnapshotClass to a disk with more room',
  );
}

/** True on a file system such as XFS or Btrfs, where a copy takes no space until one side changes. */
async function sharesBlocks(folder: string): Promise<boolean> {
  const probe = join(folder, 'probe');
  await writeFile(probe, 'x', {});
  return copyFile(probe, `${probe}-copy`, constants.COPYFILE_FICLONE_FORCE).then(
    () => true,
    () => false,
  );
}
