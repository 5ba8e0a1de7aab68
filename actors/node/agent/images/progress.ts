// Publishes the progress of an image pull as facts of the waiting pod: always the first and the last, and at most one
// per second in between. The facts are informational; no controller depends on them.
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { PullProgress } from '../../ports/runtime.ts';
import type { NodeScope } from '../scope.ts';

export class PullReport {
  private readonly node: NodeScope;
  private readonly pod: Pod;
  private readonly image: string;
  private newest: PullProgress = { bytes: 0 };
  private told: PullProgress = { bytes: 0 };
  private toldAt: number;

  /** Publishes the first fact immediately. */
  constructor(node: NodeScope, pod: Pod, image: string) {
    this.node = node;
    this.pod = pod;
    this.image = image;
    this.toldAt = node.clock.monotonic();
    this.tell();
  }

  progress(newest: PullProgress): void {
    const now = this.node.clock.monotonic();
    // A second attempt counts from zero, but the reported progress must not decrease.
    if (newest.bytes < this.newest.bytes) return;
    this.newest = newest;
    const isNews = newest.bytes > this.told.bytes || newest.totalBytes !== this.told.totalBytes;
    if (!isNews || now - this.toldAt < this.node.limits.pullProgressMs) return;
    this.toldAt = now;
    this.tell();
  }

  pulled(sizeBytes: number): void {
    this.newest = { bytes: sizeBytes, totalBytes: sizeBytes };
    this.tell('pulled');
  }

  failed(): void {
    this.tell('failed');
  }

  private tell(outcome?: 'pulled' | 'failed'): void {
    this.told = this.newest;
    const last = outcome === undefined ? {} : { outcome };
    this.node.announce(this.pod, 'pulling', { state: 'pulling', image: this.image, ...this.newest, ...last });
  }
}
