// Publishes the progress of an image pull as facts of the waiting pod: always the first and the last, and at most one
// per second in between. The facts are informational; no controller depends on them.
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { PullProgress } from '../../ports/runtime.ts';
import type { NodeScope } from '../scope.ts';

export class PullProgressReporter {
  private readonly node: NodeScope;
  private readonly pod: Pod;
  private readonly image: string;
  private newest: PullProgress = { bytes: 0 };
  private published: PullProgress = { bytes: 0 };
  private publishedAt: number;

  /** Publishes the first fact immediately. */
  constructor(node: NodeScope, pod: Pod, image: string) {
    this.node = node;
    this.pod = pod;
    this.image = image;
    this.publishedAt = node.clock.monotonic();
    this.publish();
  }

  progress(newest: PullProgress): void {
    const now = this.node.clock.monotonic();
    // A second attempt counts from zero, but the reported progress must not decrease.
    if (newest.bytes < this.newest.bytes) return;
    this.newest = newest;
    const hasChanged = newest.bytes > this.published.bytes || newest.totalBytes !== this.published.totalBytes;
    if (!hasChanged || now - this.publishedAt < this.node.limits.pullProgressMs) return;
    this.publishedAt = now;
    this.publish();
  }

  pulled(sizeBytes: number): void {
    this.newest = { bytes: sizeBytes, totalBytes: sizeBytes };
    this.publish('pulled');
  }

  failed(): void {
    this.publish('failed');
  }

  private publish(outcome?: 'pulled' | 'failed'): void {
    this.published = this.newest;
    const last = outcome === undefined ? {} : { outcome };
    this.node.announce(this.pod, 'pulling', { state: 'pulling', image: this.image, ...this.newest, ...last });
  }
}
