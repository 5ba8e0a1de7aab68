// A node's image manager: pulls images, tracks their use, garbage-collects them and reports them.

import { TroupeError } from '../../../../schemas/errors.ts';
import type { DiskUsage } from '../../ports/computer.ts';
import type { Image } from '../../ports/runtime.ts';
import { type ImageManager, LABEL, type NodeScope } from '../scope.ts';
import { ImageCollector } from './collector.ts';
import { ImagePins, type Pins, pinnedNames, UNPINNED } from './pins.ts';
import { ImagePuller, type ImagePullRequest, type ImagePullResult } from './puller.ts';
import { ImageReporter, type ReportedImages } from './report.ts';
import { IMAGE_THRESHOLDS, type ImageThresholds } from './thresholds.ts';
import { ImageUsageTracker } from './usage-tracker.ts';

export class NodeImages implements ImageManager {
  private readonly runtime: NodeScope['runtime'];
  private readonly pins: ImagePins;
  private readonly puller: ImagePuller;
  private readonly usageTracker: ImageUsageTracker;
  private readonly collector: ImageCollector | undefined;
  private readonly reporter: ImageReporter;
  private readonly waiting = new Set<() => void>();
  /** The imports that run or wait, with their names. */
  private readonly imports = new Map<Promise<void>, readonly string[]>();

  /** Without `disk`, images are never removed. `onChange` is called with the node's images whenever they change. */
  constructor(
    node: Omit<NodeScope, 'images'>,
    disk: DiskUsage | undefined,
    thresholds: ImageThresholds = IMAGE_THRESHOLDS,
    onChange: (images: ReportedImages) => void = () => {},
  ) {
    const { runtime, clock, limits } = node;
    this.runtime = runtime;
    this.pins = new ImagePins(node.files);
    this.usageTracker = new ImageUsageTracker(node.files, clock);
    const onDiskFull = () => this.collector?.reclaimSpace() ?? Promise.resolve(false);
    this.puller = new ImagePuller({ runtime, clock, limits, onDiskFull });
    const pulling = () => this.puller.pulling;
    this.reporter = new ImageReporter(node, onChange, () => this.wakeWaiting());
    const onRemoved = () => this.reporter.scheduleRefresh();
    this.collector =
      disk &&
      new ImageCollector({
        node,
        disk,
        thresholds,
        uses: this.usageTracker,
        pins: this.pins,
        pulling,
        onRemoved,
      });
  }

  /** Starts garbage collection and reporting, which run until the agent stops. */
  start(): void {
    void this.collector?.run();
    void this.reporter.run();
  }

  /** Removes unused images. Returns true if any space was freed. */
  reclaimSpace(): Promise<boolean> {
    return this.collector?.reclaimSpace() ?? Promise.resolve(false);
  }

  async pull(request: ImagePullRequest): Promise<ImagePullResult> {
    const pulled = await this.puller.pull(request);
    this.reporter.scheduleRefresh();
    return pulled;
  }

  inTurn(names: readonly string[], work: () => Promise<void>): Promise<void> {
    const earlier = [...this.imports].filter(([, others]) => others.some((name) => names.includes(name)));
    const done = Promise.allSettled(earlier.map(([one]) => one)).then(work);
    this.imports.set(done, names);
    return done.finally(() => this.imports.delete(done));
  }

  async markImported(name: string, imageId: string): Promise<void> {
    this.markRequested(imageId);
    await this.pins.change((pins) => pins.set(name, imageId));
    this.wakeWaiting();
    this.reporter.scheduleRefresh();
  }

  nextChange(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        this.waiting.delete(wake);
        signal.removeEventListener('abort', wake);
        resolve();
      };
      this.waiting.add(wake);
      signal.addEventListener('abort', wake);
      if (signal.aborted) wake();
    });
  }

  private wakeWaiting(): void {
    for (const wake of this.waiting) wake();
  }

  async findImported(names: readonly string[]): Promise<string[]> {
    const pins = await this.pins.read();
    const present = await this.presentNames();
    return names.filter((name) => (pins.get(name) ?? UNPINNED) !== UNPINNED && present.has(name));
  }

  /** Also forgets the unpinned images that have been collected. */
  unpinImported(names: readonly string[]): Promise<void> {
    return this.pins.change(async (pins) => {
      const present = await this.presentNames();
      for (const name of names) if (pins.has(name)) pins.set(name, UNPINNED);
      for (const [name, id] of pins) if (id === UNPINNED && !present.has(name)) pins.delete(name);
    });
  }

  private async presentNames(): Promise<Set<string>> {
    const all = await this.runtime.call((runtime) => runtime.listImages());
    return new Set(all.flatMap(({ tags, digests }) => [...tags, ...digests]));
  }

  removeImported(names: readonly string[]): Promise<string[]> {
    return this.pins.change(async (pins) => {
      const { found, unpinned } = await this.planRemoval(pins, names);
      for (const { id } of unpinned) await this.runtime.call((runtime) => runtime.removeImage(id));
      this.reporter.scheduleRefresh();
      return found;
    });
  }

  async checkRemoval(names: readonly string[]): Promise<void> {
    await this.planRemoval(await this.pins.read(), names);
  }

  /**
   * Deletes the names from `pins`. CRI removes an image with all of its names, so the image stays until its last pinned
   * name is removed.
   */
  private async planRemoval(
    pins: Pins,
    names: readonly string[],
  ): Promise<{ found: string[]; unpinned: Image[] }> {
    const all = await this.runtime.call((runtime) => runtime.listImages());
    const containers = await this.runtime.call((runtime) => runtime.listContainers());
    const isImportedAs = (name: string, { id, tags, digests }: Image) =>
      [...tags, ...digests].includes(name) && (pins.get(name) === id || pins.get(name) === UNPINNED);
    const imported = all.filter((image) => names.some((name) => isImportedAs(name, image)));
    const found = names.filter((name) => imported.some((image) => isImportedAs(name, image)));
    for (const name of names) pins.delete(name);
    const unpinned = imported.filter((image) => pinnedNames(pins, image).length === 0);
    for (const { id, tags, digests, isPinned } of unpinned) {
      const own = [...tags, ...digests, id];
      const { labels } =
        containers.find((one) => own.includes(one.image) || own.includes(one.imageRef)) ?? {};
      const user = labels ? `pod ${labels[LABEL.podNamespace]}/${labels[LABEL.podName]}` : 'the runtime';
      if (labels || isPinned) throw new TroupeError('CONFLICT', `image "${own[0]}" is used by ${user}`);
    }
    return { found, unpinned };
  }

  markRequested(imageRef: string): void {
    this.usageTracker.markRequested(imageRef);
  }
}
