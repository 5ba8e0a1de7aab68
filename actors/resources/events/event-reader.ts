// Reads Kubernetes Events. Their bucket lives in memory, so its revisions start again at 1 when NATS restarts. Clients
// see each revision plus an offset taken from the bucket's creation time: resource versions keep growing, every host
// computes the same ones, and one from before the restart is recognised as too old.
import type {
  Bucket,
  Entry,
  ReadOptions,
  WatchEvent,
  WatchOptions,
  World,
} from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { backlogLimits, CompactedLog, View } from '../../runtime/index.ts';
import type { KernelLimits } from '../limits.ts';

/** Higher than any bucket's write rate, so the revisions of one bucket never reach the offset of the next. */
const REVISIONS_PER_MS = 100;
const SWEEP_MS = 60_000;

export type BucketReader = Pick<Bucket, 'name' | 'get' | 'getRevision' | 'lastRevision' | 'watch'>;

export class EventReader implements BucketReader {
  readonly name: string;
  private readonly bucket: Bucket;
  private readonly world: World;
  private readonly limits: KernelLimits;
  private opened: { readonly view: Promise<View>; readonly close: () => void } | undefined;

  constructor(bucket: Bucket, world: World, limits: KernelLimits) {
    this.name = bucket.name;
    this.bucket = bucket;
    this.world = world;
    this.limits = limits;
  }

  /** The view, if one has been started. */
  get startedView(): Promise<View> | undefined {
    return this.opened?.view;
  }

  /** Started on first use, and replaced when it has to reload. */
  view(): Promise<View> {
    if (this.opened) return this.opened.view;
    const { clock, trace } = this.world;
    const view = new View({ bucket: new CompactedLog(this), clock, trace, ...backlogLimits(this.limits) });
    const sweep = () => {
      view.expire(clock.now() - this.limits.eventTtlMs);
      timer = clock.after(SWEEP_MS, sweep);
    };
    let timer = clock.after(SWEEP_MS, sweep);
    const close = () => {
      this.opened = undefined;
      timer.cancel();
      view.stop();
    };
    view.onGap((isReload) => isReload && close());
    this.opened = { view: view.start().then(() => view), close };
    this.opened.view.catch(close);
    return this.opened.view;
  }

  close(): void {
    this.opened?.close();
  }

  async get(key: string, options?: ReadOptions): Promise<Entry | undefined> {
    const offset = await revisionOffset(this.bucket);
    const entry = await this.bucket.get(key, options);
    return entry && shifted(entry, offset);
  }

  async getRevision(key: string, revision: number): Promise<Entry | undefined> {
    const offset = await revisionOffset(this.bucket);
    const entry = await this.bucket.getRevision(key, revision - offset);
    return entry && shifted(entry, offset);
  }

  async lastRevision(): Promise<number> {
    return (await revisionOffset(this.bucket)) + (await this.bucket.lastRevision());
  }

  async *watch(options: WatchOptions = {}): AsyncIterable<WatchEvent> {
    const recreated = new TroupeError('GONE', `bucket "${this.name}" was created again`);
    const offset = await revisionOffset(this.bucket);
    const fromRevision = options.fromRevision === undefined ? undefined : options.fromRevision - offset;
    if (fromRevision !== undefined && fromRevision < 1) throw recreated;
    let isFirst = true;
    for await (const event of this.bucket.watch({ ...options, fromRevision })) {
      if (isFirst && offset !== (await revisionOffset(this.bucket))) throw recreated;
      isFirst = false;
      yield event.type === 'entry'
        ? { ...event, entry: shifted(event.entry, offset) }
        : shifted(event, offset);
    }
  }
}

export async function revisionOffset(bucket: Bucket): Promise<number> {
  return Math.floor((await bucket.createdAt?.()) ?? 0) * REVISIONS_PER_MS;
}

function shifted<T extends { readonly revision: number }>(value: T, offset: number): T {
  return { ...value, revision: value.revision + offset };
}
