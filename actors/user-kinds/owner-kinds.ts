// Makes a replica's view follow the kinds that garbage collection needs: those with an object that has owners, that is
// an owner, or whose deletion waits for its dependents. The index names these objects.
//
// A dependent that is found late is only collected late. But an owner that is released early would have its orphans
// deleted, so it waits until a look-up in the index shows that the view has every kind with dependents.
import { exponential, keepRunning } from '../../messaging/retry.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { ObjectMeta } from '../../schemas/object.ts';
import { groupKindOf, policyOf } from '../cluster/garbage-collector.ts';
import { type Host, isCollected, type Notify, type SharedRule } from '../resources/index.ts';
import { GC_TERM, pluralOf, recordIn, type ViewEntry } from '../runtime/index.ts';

const RETRY_DELAY = exponential(100, 5_000);

export class OwnerKinds {
  /** The garbage collection rule, which holds back an owner until its dependents are known. */
  readonly rule: SharedRule;
  /** By the key of a waiting owner. */
  private readonly lookups = new Map<string, { readonly uid: string | undefined; isDone: boolean }>();
  private readonly waiting = new Map<{ isDone: boolean }, string>();
  private host: Host | undefined;
  private notify: Notify = () => {};

  constructor(rule: SharedRule) {
    this.rule = {
      source: (host, notify) => {
        this.notify = notify;
        return rule.source(host, notify);
      },
      verbFor: (entry, view) => {
        const verb = rule.verbFor(entry, view);
        return verb && view.isSelective && !this.knowsDependentsOf(entry) ? undefined : verb;
      },
    };
  }

  /** Runs until the host stops. */
  start(host: Host): void {
    const { view, registry, index, stopped } = host;
    this.host = host;
    if (!view.isSelective) return;
    const readAll = () => {
      for (const entry of view.everything()) {
        this.followOwners(entry.record.object.metadata);
        entry.compact();
      }
    };
    readAll();
    registry.onChange(readAll);
    view.onWork(({ key, now }) => {
      if (now) this.followOwners(now.record.object.metadata);
      else this.lookups.delete(key);
    });
    this.observe(host);
    this.keepTrying(() =>
      index.follow(GC_TERM, stopped, (key, entry) => entry && view.follow(pluralOf(key))),
    );
    for (const key of this.lookups.keys()) this.lookUp(key);
  }

  /** The commits of this process need not wait for the index. */
  observe({ storedListeners, view }: Host): void {
    storedListeners.add((key, record) => {
      if (record && isCollected(record.object.metadata)) void view.follow(pluralOf(key));
    });
  }

  private followOwners({ ownerReferences }: ObjectMeta): void {
    if (!ownerReferences?.length) return;
    const { view, registry } = this.host!;
    const owners = ownerReferences.map(groupKindOf);
    for (const { kind } of registry.all)
      if (!view.follows(kind.plural) && owners.includes(groupKindOf(kind))) void view.follow(kind.plural);
  }

  /** True also for an object that does not wait for any. Otherwise it starts the look-up. */
  private knowsDependentsOf({ key, record: { object } }: ViewEntry): boolean {
    if (!policyOf(object.metadata)) return true;
    const { uid } = object.metadata;
    const lookup = this.lookups.get(key);
    if (lookup && lookup.uid === uid) return lookup.isDone;
    this.lookups.set(key, { uid, isDone: false });
    if (this.host) this.lookUp(key);
    return false;
  }

  private lookUp(owner: string): void {
    const lookup = this.lookups.get(owner)!;
    this.waiting.set(lookup, owner);
    if (this.waiting.size > 1) return;
    // The owners that arrive during a look-up share the next one.
    this.keepTrying(async () => {
      while (this.waiting.size > 0) {
        const round = [...this.waiting];
        await this.followDependents();
        for (const [one, key] of round) {
          one.isDone = true;
          this.notify(key);
        }
        for (const [one] of round) this.waiting.delete(one);
      }
      return 'done';
    });
  }

  private async followDependents(): Promise<void> {
    const { view, index, bucket, stopped: signal } = this.host!;
    for (const key of (await index.lookUp(GC_TERM, { signal })).keys.keys()) {
      const entry = view.follows(pluralOf(key)) ? undefined : await bucket.get(key, { confirmed: true });
      const record = entry && recordIn(entry);
      if (record && isCollected(record.object.metadata)) await view.follow(pluralOf(key));
    }
    await view.freshness.confirm();
  }

  private keepTrying(work: Parameters<typeof keepRunning>[2]): void {
    const { world, stopped } = this.host!;
    const onError = (error: unknown) => {
      const level = hasCode(error, 'GONE', 'UNAVAILABLE', 'TIMEOUT') ? 'info' : 'warn';
      world.trace.log(level, 'cannot read the index of owners', { message: String(error) });
    };
    void keepRunning({ clock: world.clock, delayMs: RETRY_DELAY, onError }, stopped, work);
  }
}
