// The selection of kinds that a view follows. It can grow while the view runs.
import { keyOf } from '../../../../messaging/identity.ts';
import type { Bucket } from '../../../../messaging/ports.ts';
import { exponential, keepRunning } from '../../../../messaging/retry.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { RuntimeLimits } from '../../limits.ts';
import { readMark } from '../compaction/compaction-mark.ts';
import { clusterId } from '../compaction/retention.ts';
import { FilteredLog } from './filtered-log.ts';
import type { IdleOptions } from './idle-records.ts';
import { isLargeByHeaders } from './kind-size.ts';
import { KindViews } from './kind-views.ts';
import { type Selection, View, type ViewOptions } from './view.ts';

const RUNTIME_KINDS = ['clusters', 'compactions', 'reserves'];
const RETRY_DELAY = exponential(250, 10_000);

interface FollowedKindsOptions {
  readonly bucket: Bucket;
  readonly cluster: string;
  readonly limits: RuntimeLimits;
  readonly plurals: readonly string[];
  /** The options of the view, and of the temporary views of other kinds. */
  readonly shared: Omit<ViewOptions, 'bucket'> & { readonly idle: IdleOptions };
}

/** @internal */
export class FollowedKinds implements Selection {
  readonly bucket: Bucket;
  readonly plurals: Set<string>;
  readonly view: View;
  private readonly shared: FollowedKindsOptions['shared'];
  private readonly log: FilteredLog;
  private readonly others: KindViews;
  private readonly loads = new Map<string, Promise<void>>();

  constructor({ bucket, cluster, limits, plurals, shared }: FollowedKindsOptions) {
    const { clock } = shared;
    this.bucket = bucket;
    this.shared = shared;
    this.plurals = new Set([...RUNTIME_KINDS, ...plurals]);
    this.log = new FilteredLog({
      bucket,
      clock,
      plurals: this.plurals,
      clusterKey: keyOf(clusterId(cluster)),
    });
    this.view = new View({ ...shared, bucket: this.log, selection: this });
    const largeKinds = new Set<string>();
    const isLarge = (plural: string, signal: AbortSignal) =>
      isLargeByHeaders(bucket, plural, limits.idleRecordBytes, signal);
    this.others = new KindViews({
      ...{ bucket, clock, limits, stopped: this.view.stopped },
      forgottenRevision: async () => (await readMark(bucket)).tombstoneRevision,
      create: (plural) =>
        new View({
          ...shared,
          bucket: new FilteredLog({ bucket, clock, plurals: [plural] }),
          idle: { ...shared.idle, keptKinds: [], onDemand: { plural, largeKinds, isLarge } },
        }),
    });
  }

  viewOf(plural: string, since: number): Promise<View> {
    return this.others.viewOf(plural, since);
  }

  follow(plural: string): Promise<void> {
    const { clock, trace } = this.shared;
    const onError = (error: unknown) =>
      trace.log('warn', 'failed to load the objects of a kind', { kind: plural, message: String(error) });
    const load = () => this.load(plural);
    if (!this.loads.has(plural))
      this.loads.set(plural, keepRunning({ clock, delayMs: RETRY_DELAY, onError }, this.view.stopped, load));
    return this.loads.get(plural)!;
  }

  /** The log has the kind before the scan starts, so it delivers each key that the scan skips or reads too early. */
  private async load(plural: string): Promise<'done'> {
    const { view } = this;
    const changed = new Set<string>();
    let hasReloaded = false;
    const listeners = [
      view.onChange(({ key }) => void changed.add(key), [plural]),
      view.onGap((isReload) => {
        hasReloaded ||= isReload;
      }),
    ];
    try {
      this.log.add(plural);
      await view.freshness.confirm();
      for await (const entry of this.shared.idle.scan(`${plural}.>`, view.stopped)) {
        // A reload reads the kind itself, and does not report the deletion of a key that the view lacked.
        if (hasReloaded) break;
        if (!changed.has(entry.key)) view.addStored(entry);
      }
      await view.freshness.confirm();
      if (hasReloaded) throw new TroupeError('UNAVAILABLE', 'the view was reloaded meanwhile');
    } finally {
      for (const stop of listeners) stop();
    }
    view.backlog.restart(plural, view.revision);
    this.plurals.add(plural);
    return 'done';
  }
}
