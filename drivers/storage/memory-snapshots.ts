// Snapshots of simulated local-path volumes. Every repository exists, is in memory, and accepts any password.

import {
  answerFor,
  answerForHandle,
  checkReadable,
  checkRepositorySecret,
  failedPrune,
  failedVerification,
  matching,
  nameTag,
  selectSnapshot,
  tagsOf,
} from '../../actors/node/ports/snapshot-rules.ts';
import type { PausePods } from '../../actors/node/ports/storage.ts';
import { missingPath } from '../../actors/node/ports/storage-rules.ts';
import { VolumeProblem } from '../../actors/node/ports/volumes.ts';
import { sha256 } from '../../messaging/system/digest.ts';
import type {
  CheckRepository,
  RemoveSnapshot,
  SnapshotAnswer,
  TakeSnapshot,
} from '../../schemas/protocols/snapshot.ts';
import { isTag, PRUNE_FAILED, parseHandle, resticParameters } from '../../schemas/volume/restic.ts';
import type { Catalogue, StoredSnapshot } from '../../schemas/volume/snapshot-tags.ts';
import type { MemoryTree, TreeNode } from '../volumes/memory-tree.ts';

type Entry = readonly [relativePath: string, node: TreeNode];

interface MemorySnapshot extends StoredSnapshot {
  readonly repository: string;
  readonly entries: readonly Entry[];
  /** The part that the repository has lost. */
  lost?: 'file' | 'data';
}

const LOST_DATA = 'a pack does not exist';

/** The snapshots that a computer's file system, or a group of computers, can reach. */
const reachable = new WeakMap<object, Set<MemorySnapshot>>();

function snapshotsOf(owner: object): Set<MemorySnapshot> {
  return reachable.get(owner) ?? reachable.set(owner, new Set()).get(owner)!;
}

/** Gives the computer the same repositories as the others of `group`. Otherwise it has its own. */
export function shareRepositories(tree: MemoryTree, group: object): void {
  reachable.set(tree, snapshotsOf(group));
}

/** Makes the repository lose a part of a snapshot, and returns a function that repairs it. */
export function damageSnapshot(tree: MemoryTree, handle: string, lost: 'file' | 'data'): () => void {
  const stored = [...snapshotsOf(tree)].find(({ id }) => id === parseHandle(handle).selector)!;
  stored.lost = lost;
  return () => {
    stored.lost = undefined;
  };
}

export class MemorySnapshots {
  private readonly tree: MemoryTree;
  private readonly now: () => number;

  constructor(tree: MemoryTree, now: () => number) {
    this.tree = tree;
    this.now = now;
  }

  async take(request: TakeSnapshot, path: string, pausePods: PausePods): Promise<SnapshotAnswer> {
    const { repository, maxPauseMs } = resticParameters(request.parameters);
    checkRepositorySecret(repository, request.secrets);
    const earlier = this.find(repository, nameTag(request.name));
    if (earlier) return answerFor(repository, earlier);
    if (!this.tree.lstat(path)) throw missingPath(path);
    let entries: Entry[] = [];
    const pausedMs = await pausePods(maxPauseMs, async () => {
      entries = this.entriesBelow(path, '');
    });
    // As in restic, a snapshot of the same files refers to the same data.
    const lacksData = this.all(repository).some(
      (one) => one.lost === 'data' && JSON.stringify(one.entries) === JSON.stringify(entries),
    );
    if (lacksData && request.verifies) throw failedVerification(LOST_DATA);
    const stored = { id: sha256(request.name), takenAt: this.now(), tags: tagsOf(request, pausedMs) };
    snapshotsOf(this.tree).add({ ...stored, repository, entries, lost: lacksData ? 'data' : undefined });
    return { ...answerFor(repository, stored), ...(request.verifies && { isVerified: true }) };
  }

  describe(handle: string, secrets: TakeSnapshot['secrets']): SnapshotAnswer {
    const { repository, selector } = parseHandle(handle);
    checkRepositorySecret(repository, secrets);
    return answerForHandle(repository, this.catalogue(repository), selector);
  }

  restore(handle: string, secrets: TakeSnapshot['secrets'], path: string): void {
    const { repository, selector } = parseHandle(handle);
    checkRepositorySecret(repository, secrets);
    const { entries, lost } = selectSnapshot(
      repository,
      this.catalogue(repository),
      selector,
    ) as MemorySnapshot;
    if (lost) throw new VolumeProblem(`restic restore failed: ${LOST_DATA}`);
    for (const [relative, node] of entries) this.tree.put(path + relative, { ...node });
  }

  async remove({ handle }: RemoveSnapshot): Promise<void> {
    const { repository, selector } = parseHandle(handle);
    if (isTag(selector)) return;
    const catalogue = this.catalogue(repository);
    checkReadable(repository, catalogue, selector);
    const stored = this.find(repository, selector);
    if (stored) snapshotsOf(this.tree).delete(stored);
    const damage = this.damageOf(repository);
    if (damage) throw failedPrune(`${PRUNE_FAILED}: ${damage}`);
  }

  check({ repository, secrets }: CheckRepository): string | undefined {
    checkRepositorySecret(repository, secrets);
    return this.damageOf(repository);
  }

  private damageOf(repository: string): string | undefined {
    const lost = this.all(repository).find((one) => one.lost)?.lost;
    return lost && (lost === 'data' ? LOST_DATA : 'a snapshot has invalid data');
  }

  /** Newest first. */
  private all(repository: string): MemorySnapshot[] {
    return [...snapshotsOf(this.tree)].filter((one) => one.repository === repository).reverse();
  }

  private catalogue(repository: string): Catalogue {
    const all = this.all(repository);
    return {
      snapshots: all.filter(({ lost }) => lost !== 'file'),
      unreadable: all.filter(({ lost }) => lost === 'file').map(({ id }) => id.slice(0, 8)),
    };
  }

  private find(repository: string, selector: string): MemorySnapshot | undefined {
    return matching(this.catalogue(repository), selector)[0] as MemorySnapshot | undefined;
  }

  private entriesBelow(root: string, relative: string): Entry[] {
    const node = this.tree.lstat(root + relative)!;
    const names = node.kind === 'directory' ? this.tree.names(root + relative) : [];
    return [
      [relative, { ...node }],
      ...names.flatMap((name) => this.entriesBelow(root, `${relative}/${name}`)),
    ];
  }
}
