// Garbage collection for the kinds that services host. An object's owners and dependents can be of any kind, and a
// service follows only a few. So the cluster's hosts apply the rule, and send the resulting write to the actor.
import { idOfKey, shardOf } from '../../../messaging/identity.ts';
import { type Host, type Processed, type SharedRule, WorkQueue } from '../../resources/index.ts';

/** Every host checks again until the write is visible, so a shard can change owner in between. */
const RECHECK_MS = 1_000;

export class HostedCollector {
  /** The garbage collection rule, which also reports the objects of hosted kinds to this collector. */
  readonly rule: SharedRule;
  private host: Host | undefined;
  private queue: WorkQueue | undefined;

  constructor(rule: SharedRule) {
    this.rule = {
      verbFor: rule.verbFor,
      source: (host, notify) =>
        rule.source(host, (key) => {
          notify(key);
          if (this.isHosted(key)) this.queue?.add(key, key);
        }),
    };
  }

  /** Runs until the host stops. */
  start(host: Host): void {
    const { view, registry, world, stopped } = host;
    const queue = new WorkQueue(world.clock, (key) => this.collect(host, key));
    [this.host, this.queue] = [host, queue];
    stopped.addEventListener('abort', () => queue.stop());
    const check = (key: string) => {
      const entry = this.isHosted(key) ? view.get(key) : undefined;
      if (entry && (!view.isSynced || this.rule.verbFor(entry, view))) queue.add(key, key);
    };
    const checkKind = (plural: string) => {
      if (registry.get(plural)?.isHosted) for (const { key } of view.all(plural)) check(key);
    };
    view.afterChange(({ key }) => check(key));
    registry.onChange(checkKind);
    for (const { kind } of registry.all) checkKind(kind.plural);
  }

  private isHosted(key: string): boolean {
    return this.host?.registry.get(key.slice(0, key.indexOf('.')))?.isHosted === true;
  }

  private collect(host: Host, key: string): Promise<Processed> | undefined {
    const { view, router, ownership, limits } = host;
    const again = { requeueMs: RECHECK_MS };
    if (!view.isSynced) return Promise.resolve(again);
    const entry = view.get(key);
    const verb = entry && this.rule.verbFor(entry, view);
    if (!verb) return undefined;
    const id = idOfKey(key);
    if (!ownership.serves(shardOf(id, limits.shards))) return Promise.resolve(again);
    const { type, body, options } = verb;
    const sender = { from: key, options, callerRetries: true, withinMs: limits.attemptTimeoutMs };
    return router.ask(id, { type, body }, sender).then(() => again);
  }
}
