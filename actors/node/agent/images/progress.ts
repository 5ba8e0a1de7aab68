// Tells the world how far a pull has come, as facts of the pod that waits for it: the first and the last always, those
// between at most one a second. News only: nobody decides anything by it.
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

  /** Tells at once that the pull begins. */
  constructor(node: NodeScope, pod: Pod, image: string) {
    this.node = node;
    this.pod = pod;
    this.image = image;
    this.toldAt = node.clock.monotonic();
    this.tell();
  }

  progress(newest: PullProgress): void {
    const now = this.node.clock.monotonic();
    // What is counted anew, by a second attempt, must not look like going back.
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
