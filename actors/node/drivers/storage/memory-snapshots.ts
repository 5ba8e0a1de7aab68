// Snapshots of simulated local-path volumes. Every repository exists, is in memory, and accepts any password.
import { sha256 } from '../../../../messaging/system/digest.ts';
import type { SnapshotAnswer, TakeSnapshot } from '../../../../schemas/protocols/snapshot.ts';
import { isTag, parseHandle, resticParameters } from '../../../../schemas/volume/restic.ts';
import {
  answerFor,
  checkRepositorySecret,
  missingSnapshot,
  nameTag,
  type StoredSnapshot,
  tagsOf,
} from '../../ports/snapshot-rules.ts';
import type { PausePods } from '../../ports/storage.ts';
import { missingPath } from '../../ports/storage-rules.ts';
import type { MemoryTree, TreeNode } from '../volumes/memory-tree.ts';

type Entry = readonly [relativePath: string, node: TreeNode];

interface MemorySnapshot extends StoredSnapshot {
  readonly repository: string;
  readonly entries: readonly Entry[];
}

/** The snapshots that a computer's file system, or a group of computers, can reach. */
const reachable = new WeakMap<object, Set<MemorySnapshot>>();

function snapshotsOf(owner: object): Set<MemorySnapshot> {
  return reachable.get(owner) ?? reachable.set(owner, new Set()).get(owner)!;
}

/** Gives the computer the same repositories as the others of `group`. Otherwise it has its own. */
export function shareRepositories(tree: MemoryTree, group: object): void {
  reachable.set(tree, snapshotsOf(group));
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
    const stored = { id: sha256(request.name), takenAt: this.now(), tags: tagsOf(request, pausedMs) };
    snapshotsOf(this.tree).add({ ...stored, repository, entries });
    return answerFor(repository, stored);
  }

  describe(handle: string, secrets: TakeSnapshot['secrets']): SnapshotAnswer {
    const stored = this.require(handle, secrets);
    return answerFor(stored.repository, stored);
  }

  restore(handle: string, secrets: TakeSnapshot['secrets'], path: string): void {
    for (const [relative, node] of this.require(handle, secrets).entries)
      this.tree.put(path + relative, { ...node });
  }

  remove(handle: string): void {
    const { repository, selector } = parseHandle(handle);
    const stored = !isTag(selector) && this.find(repository, selector);
    if (stored) snapshotsOf(this.tree).delete(stored);
  }

  private require(handle: string, secrets: TakeSnapshot['secrets']): MemorySnapshot {
    const { repository, selector } = parseHandle(handle);
    checkRepositorySecret(repository, secrets);
    const stored = this.find(repository, selector);
    if (!stored) throw missingSnapshot(repository, selector);
    return stored;
  }

  private find(repository: string, selector: string): MemorySnapshot | undefined {
    return [...snapshotsOf(this.tree)].findLast(
      (one) => one.repository === repository && (one.id.startsWith(selector) || one.tags.includes(selector)),
    );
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
